//! `EVAL`, `FCALL` and `SCRIPT`. A script's writes form one journal frame, so replicas apply its effects atomically and never run it.

use std::rc::Rc;
use std::time::Duration;

use quorate_lua::{Abort, Host, Interpreter, NO_SCRIPT, Script, Stopwatch, key_count};
use quorate_resp::{Args, Reply, Version};

use super::Engine;
use super::functions::Functions;
use super::reply::PendingReply;
use crate::command::{self, Command, CommandError, Done, Flags, Stop};
use crate::keyspace::WriteError;
use crate::push::Push;
use crate::{Session, Settings, slot};

/// The Lua heap may take 1/N of the memory even in a full cache. Beyond that it needs free memory.
const HEAP_DIVISOR: u64 = 16;
/// The most that this share can be.
const MAX_HEAP_BYTES: u64 = 64 << 20;
/// The most free memory that the heap may take between two commands. One Lua instruction can copy half of it, so more would let a
/// script overrun its time limit by many seconds.
const MAX_SPARE_BYTES: usize = 256 << 20;
/// The limit for all scripts of a transaction together. It is below the time after which a member counts as hung.
const MAX_REQUEST_TIME: Duration = Duration::from_secs(20);
/// A script gets its time limit once more for each multiple of this size in the largest reply that it reads. A retry would only
/// repeat such work, while a loop gains no time by reading again.
const BYTES_PER_TIME_LIMIT: usize = 2 << 20;

#[derive(Debug)]
pub(super) struct Scripting {
    /// Started by the first script.
    pub interpreter: Option<Rc<Interpreter>>,
    /// The libraries that this interpreter has compiled.
    pub functions: Functions,
    /// When the scripts of the current request must end.
    pub deadline: Option<Duration>,
    pub is_running: bool,
    stopwatch: Stopwatch,
    max_bytes: usize,
}

impl Scripting {
    pub fn new(settings: &Settings) -> Self {
        Self {
            interpreter: None,
            functions: Functions::default(),
            deadline: None,
            is_running: false,
            stopwatch: settings.stopwatch,
            max_bytes: (settings.memory / HEAP_DIVISOR).min(MAX_HEAP_BYTES) as usize,
        }
    }

    pub fn bytes(&self) -> usize {
        self.interpreter
            .as_ref()
            .map_or(0, |interpreter| interpreter.bytes())
    }
}

impl Engine {
    pub(super) fn interpreter(&mut self) -> Result<Rc<Interpreter>, CommandError> {
        let Scripting {
            interpreter,
            stopwatch,
            max_bytes,
            ..
        } = &mut self.scripting;
        Ok(Rc::clone(match interpreter {
            Some(interpreter) => interpreter,
            None => interpreter.insert(
                Interpreter::new(
                    *max_bytes,
                    *stopwatch,
                    self.random.u64(..),
                    command::REDIS_VERSION,
                )
                .map_err(CommandError::Coded)?
                .into(),
            ),
        }))
    }

    pub(super) fn script(&mut self, args: Args<'_>, mut reply: Reply<'_>) -> Done {
        self.interpreter()?
            .script_command(args, &mut reply)
            .map_err(CommandError::Coded)?;
        if args[1].eq_ignore_ascii_case(b"flush") {
            self.scripting.functions = Functions::default();
            self.scripting.interpreter = None;
        }
        Ok(())
    }

    /// EVAL, EVALSHA, FCALL and their read-only forms.
    pub(super) fn eval(
        &mut self,
        command: &Command,
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Done {
        let function = match command.name {
            "fcall" | "fcall_ro" => Some(self.find_function(args)?),
            _ => None,
        };
        let keys = key_count(args)?;
        let interpreter = self.interpreter()?;
        let script = match function {
            Some(function) => function,
            None if command.name.starts_with("evalsha") => {
                interpreter.find(&args[1]).ok_or(NO_SCRIPT)?
            }
            None => interpreter
                .load(&args[1], false)
                .map_err(CommandError::Coded)?,
        };
        self.check_script_flags(command, &script)?;
        // A script cannot evict, so make room for storing its arguments first.
        self.keyspace
            .reserve_transient(args.from(3).iter().map(<[u8]>::len).sum())?;
        self.keyspace.release_transient();
        self.keyspace.evict_for_script();
        self.publish_events(None);
        let started = (self.scripting.stopwatch)();
        let request_deadline = *self
            .scripting
            .deadline
            .get_or_insert(started + MAX_REQUEST_TIME);
        let deadline = request_deadline.min(started + self.config.script_time_limit);
        let sent = (
            self.services.outbox.pushes.len(),
            self.services.outbox.publications.len(),
        );
        let saved = (
            self.pending_reply,
            self.is_nested,
            session.version,
            session.database,
        );
        let end = self
            .pending_reply
            .end
            .min(out.len() + self.keyspace.max_script_reply_bytes());
        let mut reply = Reply::new(out, session.version).with_limit(end);
        (self.is_nested, self.scripting.is_running) = (true, true);
        self.keyspace.begin_undo();
        let mut host = ScriptHost {
            engine: self,
            interpreter: &interpreter,
            session,
            has_read: false,
            started,
            largest_reply: 0,
            may_write: command.is_write() && !script.flags.no_writes,
        };
        interpreter.set_spare_bytes(host.spare_bytes(0));
        let ran = interpreter.run(
            &script,
            (keys, args.from(3)),
            deadline,
            &mut host,
            &mut reply,
        );
        // Clients cache the result under the declared keys.
        if host.has_read && session.is_tracking {
            self.services
                .tracking
                .on_read(session.id, session.has_opted, command.keys(args));
        }
        (
            self.pending_reply,
            self.is_nested,
            session.version,
            session.database,
        ) = saved;
        self.scripting.is_running = false;
        if ran == Err(Abort::Time) {
            // A transaction of endless scripts must not take the time limit once for each.
            self.scripting.deadline = Some(deadline);
        }
        match ran {
            Ok(()) => self.keyspace.commit(),
            Err(_) => self.undo_script(sent),
        }
        if reply.omitted() > 0 && ran.is_ok() {
            self.pending_reply.abandon();
        }
        self.keyspace.enforce_budget();
        Ok(ran?)
    }

    fn check_script_flags(&mut self, command: &Command, Script { flags, .. }: &Script) -> Done {
        if flags.no_cluster && self.is_sharded {
            return Err(CommandError::other(
                "Can not run script on cluster, 'no-cluster' flag is set.",
            )
            .into());
        }
        if flags.is_declared && !flags.no_writes {
            if !command.is_write() {
                return Err(CommandError::other(
                    "Can not execute a script with write flag using *_ro command.",
                )
                .into());
            }
            if !flags.allow_oom {
                // With 0 bytes, an empty cache would pass however low its limit is.
                self.keyspace.check_room(|| 1)?;
            }
            self.keyspace.has_written = true;
        }
        Ok(())
    }

    /// Takes back an aborted script's writes and messages. Its invalidations stay, because their keys are no longer tracked.
    fn undo_script(&mut self, (pushes, publications): (usize, usize)) {
        self.keyspace.roll_back();
        self.keyspace.statistics.aborted_scripts += 1;
        let outbox = &mut self.services.outbox;
        outbox
            .pushes
            .extract_if(pushes.., |(_, push)| matches!(push, Push::Message(..)))
            .for_each(drop);
        outbox.publications.truncate(publications);
    }
}

fn is_keyslot(command: &Command, args: Args<'_>) -> bool {
    command.name == "cluster" && args.len() == 3 && args[1].eq_ignore_ascii_case(b"keyslot")
}

struct ScriptHost<'a> {
    engine: &'a mut Engine,
    interpreter: &'a Interpreter,
    session: &'a mut Session,
    may_write: bool,
    has_read: bool,
    started: Duration,
    largest_reply: usize,
}

impl ScriptHost<'_> {
    /// The free memory that the heap has taken.
    fn heap_excess(&self) -> usize {
        let max_bytes = self.engine.scripting.max_bytes;
        self.interpreter.bytes().saturating_sub(max_bytes)
    }

    /// The free memory for the heap, and again for one buffer, while the reply of a command takes `reply_bytes`.
    fn spare_bytes(&self, reply_bytes: usize) -> usize {
        let held = self.heap_excess() + reply_bytes;
        (self.engine.keyspace.free_bytes_in_script(held) / 2).min(MAX_SPARE_BYTES)
    }

    fn extend_deadline(&mut self, reply_bytes: usize) {
        if reply_bytes < BYTES_PER_TIME_LIMIT.max(self.largest_reply) {
            return;
        }
        self.largest_reply = reply_bytes;
        let limits = 1 + (reply_bytes / BYTES_PER_TIME_LIMIT) as u32;
        let deadline = self.started + self.engine.config.script_time_limit * limits;
        let request_deadline = self.engine.scripting.deadline.expect("a script is running");
        self.interpreter
            .set_deadline(deadline.min(request_deadline));
    }

    fn run(&mut self, args: Args<'_>, out: &mut Vec<u8>) -> Done {
        let name = args.get(0).ok_or_else(|| {
            CommandError::other("Please specify at least one argument for this redis lib call")
        })?;
        let command = command::find(name)
            .ok_or_else(|| CommandError::other("Unknown Redis command called from script"))?;
        self.check(command, args)
            .inspect_err(|_| self.engine.services.stats.of(command.index()).rejected += 1)?;
        if is_keyslot(command, args) {
            if !self.engine.is_sharded {
                return Err("ERR This instance has cluster support disabled".into());
            }
            Reply::new(out, self.session.version).integer(slot::of(&args[2]).into());
            return Ok(());
        }
        self.has_read |= command.flags.has(Flags::READ);
        self.engine.run(command, self.session, args, out)
    }

    fn check(&mut self, command: &Command, args: Args<'_>) -> Done {
        let engine = &mut *self.engine;
        let refusal = match () {
            () if !command.accepts_arity(args.len()) => {
                "Wrong number of args calling Redis command from script"
            }
            () if command.flags.has(Flags::NO_SCRIPT)
                || command.is_handled_by_server()
                    && command.name != "info"
                    && !is_keyslot(command, args) =>
            {
                "This Redis command is not allowed from script"
            }
            () if command.is_write() && !self.may_write => {
                "Write commands are not allowed from read-only scripts."
            }
            () if engine.in_cluster && engine.route(self.session, command, args).is_err() => {
                "Script attempted to access a non local key in a cluster node"
            }
            () => return engine.check_access(command, self.session, args),
        };
        Err(CommandError::other(refusal).into())
    }
}

impl Host for ScriptHost<'_> {
    fn call(&mut self, args: Args<'_>, version: Version, out: &mut Vec<u8>) -> Result<(), Abort> {
        let max_bytes = self.engine.scripting.max_bytes;
        let max_reply = self.engine.keyspace.max_script_reply_bytes();
        let end = max_reply.min(max_bytes + self.spare_bytes(0));
        self.session.version = version;
        self.engine.pending_reply = PendingReply { start: 0, end };
        match self.run(args, out) {
            Ok(()) => {}
            // Redis has no such limits, so no script expects to stop halfway at them.
            Err(Stop::Error(CommandError::Write(
                WriteError::FrameTooLarge
                | WriteError::ResultTooLarge
                | WriteError::NoRoomForResult,
            ))) => return Err(Abort::Writes),
            Err(stop) => self.engine.reply_nested(stop, self.session, args, out, 0),
        }
        self.engine.keyspace.release_transient();
        if self.engine.pending_reply.is_abandoned() {
            return Err(if end == max_reply {
                Abort::Reply
            } else {
                Abort::Memory
            });
        }
        let heap_excess = self.heap_excess();
        if self.engine.keyspace.is_script_over_budget(heap_excess) {
            return Err(Abort::Writes);
        }
        if self.engine.services.outbox.bytes() > max_bytes {
            return Err(Abort::Messages);
        }
        self.interpreter
            .set_spare_bytes(self.spare_bytes(out.len()));
        self.extend_deadline(out.len());
        Ok(())
    }

    fn is_permitted(&self, args: Args<'_>) -> Option<bool> {
        Some(
            command::find(args.get(0)?)?
                .authorize(args, &self.engine.services.acl, self.session.user())
                .is_ok(),
        )
    }
}
