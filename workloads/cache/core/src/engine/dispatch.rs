//! The path of a request through the engine: validation, execution, and what follows each command.

use quorate_resp::{Args, Reply, Request, Version};
use quorate_wire::RefusalCause;

use super::reply::PendingReply;
use super::{Engine, Outcome};
use crate::command::{self, Command, CommandError, Done, Flags, Handler, Stop};
use crate::session::{IoMode, ReplyMode};
use crate::{Millis, Session};

impl Engine {
    /// Executes one request and appends the reply to `out`. Its changes form one journal frame.
    pub fn execute(
        &mut self,
        session: &mut Session,
        args: Args<'_>,
        now: Millis,
        out: &mut Vec<u8>,
    ) -> Outcome {
        let Some(name) = args.get(0) else {
            return Outcome::Done;
        };
        self.keyspace.now = now;
        self.scripting.deadline = None;
        self.last_command = command::find(name);
        let start = out.len();
        self.pending_reply = PendingReply {
            start,
            end: start.saturating_add(self.max_reply_bytes),
        };
        let outcome = match self.admit_and_run(session, args, out) {
            Ok(()) if self.pending_reply.is_abandoned() => {
                out.truncate(start);
                Outcome::Overflow
            }
            Ok(()) => Outcome::Done,
            Err(Stop::Error(error)) => {
                self.refusal = error.cause();
                out.truncate(start);
                Reply::new(out, session.version).error(error);
                Outcome::Done
            }
            Err(Stop::Close) => Outcome::Close,
            Err(Stop::Redirect(slot)) => Outcome::Redirect { slot },
            Err(Stop::Server(command)) => Outcome::Server(command),
            Err(Stop::Wait(wait)) => Outcome::Wait(wait),
            Err(Stop::NeedsIo) => {
                self.last_command = None;
                return Outcome::NeedsIo;
            }
            Err(Stop::Block(block)) => {
                let keys = args
                    .from(block.first_key as usize)
                    .iter()
                    .take(block.keys as usize);
                self.services.blocked.add(
                    session.id,
                    block.kind,
                    keys.map(|key| (session.database, key.to_vec())).collect(),
                    &session.read_positions,
                );
                Outcome::Blocked(block)
            }
        };
        self.keyspace.statistics.commands += u64::from(!session.is_blocked);
        self.count_error(&out[start..]);
        self.keyspace.finish_request();
        self.update_event_recording();
        if let Outcome::Blocked(_) = outcome {
            session.is_blocked = true;
            return outcome;
        }
        // CLIENT CACHING applies to the next command, or to the whole next transaction.
        if session.has_opted && !session.is_in_transaction() && session.last_command != "client" {
            session.has_opted = false;
        }
        if session.reply_mode != ReplyMode::On {
            // The confirmation of a subscription is a push, and not a reply.
            if session.is_silent() && !session.last_command.ends_with("subscribe") {
                out.truncate(start);
            }
            session.advance_reply_mode();
        }
        outcome
    }

    /// The cause of the error that [`Self::execute`] has just replied with, if it knows more than the error's code.
    #[inline]
    pub fn take_refusal(&mut self) -> Option<RefusalCause> {
        self.refusal.take()
    }

    /// Whether a client's write of this size would be refused for lack of memory. As for a write, garbage is freed first.
    pub fn lacks_memory_for(&mut self, bytes: usize) -> bool {
        self.keyspace.lacks_memory_for(bytes)
    }

    #[inline]
    pub(super) fn count_error(&mut self, reply: &[u8]) {
        if reply.first() == Some(&b'-') {
            self.keyspace.statistics.errors += 1;
            self.services.stats.record_error(reply);
        }
    }

    fn admit_and_run(&mut self, session: &mut Session, args: Args<'_>, out: &mut Vec<u8>) -> Done {
        let Some(command) = self.last_command else {
            session.abort_transaction();
            return Err(CommandError::unknown(args).into());
        };
        session.last_command = command.name;
        if let Err(stop) = self.check(command, session, args) {
            self.services.stats.of(command.index()).rejected += 1;
            self.last_command = None;
            // The client considers the transaction finished whatever EXEC replies.
            match command.flags.has(Flags::RUNS_QUEUE) {
                true => session.discard(),
                false => session.abort_transaction(),
            }
            return Err(stop);
        }
        if self.keyspace.tier.keys() > 0 || !self.origins.is_empty() || session.io == IoMode::Probe
        {
            self.defer(command, session, args)?;
        }
        if self.hot_keys.should_sample() && !command.flags.has(Flags::PUBSUB) {
            for name in command.keys(args) {
                let hash = self.keyspace.key(session.database, name).hash;
                self.hot_keys
                    .count(session.database, name, hash, command.is_write());
            }
        }
        if session.is_in_transaction() && !command.flags.has(Flags::NOT_QUEUED) {
            self.last_command = None;
            return self.queue(command, session, args, out);
        }
        if session.io == IoMode::Completed
            && command.name == "set"
            && let Some(expiry) = self.write_through_expiry(session, &args[1])
        {
            let request = Request::of([
                &args[0],
                &args[1],
                &args[2],
                b"PXAT",
                expiry.to_string().as_bytes(),
            ]);
            return self.run(command, session, request.args(), out);
        }
        self.run(command, session, args, out)
    }

    fn check(&mut self, command: &'static Command, session: &Session, args: Args<'_>) -> Done {
        if !command.accepts_arity(args.len()) {
            return Err(CommandError::Arity(command.name).into());
        }
        if !self.needs_auth(session) || command.flags.has(Flags::NO_AUTH) {
            self.check_access(command, session, args)?;
        } else if !(self.services.is_discovery_open && command.is_discovery(args)) {
            return Err(CommandError::NoAuth.into());
        }
        if session.is_subscribed()
            && session.version == Version::Resp2
            && !command.name.ends_with("subscribe")
            && !matches!(command.name, "ping" | "quit" | "reset")
        {
            return Err(CommandError::Subscribed(command.name).into());
        }
        if self.in_cluster {
            self.route(session, command, args)?;
        }
        Ok(())
    }

    /// Runs a validated command of a client, a transaction or a script.
    pub(super) fn run(
        &mut self,
        command: &'static Command,
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Done {
        if command.writes(args) && !command.is_script() {
            self.keyspace.check_disk(false)?;
        }
        // A transaction or script that has started to write may finish.
        if command.flags.has(Flags::DENY_OOM) && !self.keyspace.has_written {
            let room = self.keyspace.check_room(|| command::memory_estimate(args));
            room.inspect_err(|_| self.services.stats.of(command.index()).rejected += 1)?;
        }
        if !self.services.monitors.is_empty()
            && !session.is_blocked
            && !command.flags.has(Flags::RUNS_QUEUE)
        {
            self.feed_monitors(command, session, args);
        }
        let start = out.len();
        let done = match command.handler {
            Handler::Engine(run) if command.flags.has(Flags::WRITE.and(Flags::PUBSUB)) => {
                self.run_write((command, run), session, args, out)
            }
            Handler::Engine(run) => self.run_read((command, run), session, args, out),
            Handler::Server => Err(Stop::Server(command)),
            Handler::Exec => self.exec(session, out).inspect(|()| {
                if !self.services.monitors.is_empty() {
                    self.feed_monitors(command, session, args)
                }
            }),
            Handler::Eval => self.eval(command, session, args, out),
            Handler::Function => self.function(
                args,
                Reply::new(out, session.version).with_limit(self.pending_reply.end),
            ),
            Handler::Script => self.script(args, Reply::new(out, session.version)),
        };
        let counters = self.services.stats.of(command.index());
        counters.calls += u64::from(!session.is_blocked);
        counters.failed +=
            u64::from(matches!(done, Err(Stop::Error(_))) || out.get(start) == Some(&b'-'));
        self.keyspace.events.name = None;
        match self.keyspace.events.is_enabled {
            true => self.publish_events(Some((command, session.id))),
            false => self.keyspace.events.was_flushed = false,
        }
        if session.is_tracking {
            self.track_reads(command, session, args);
        }
        if !self.origins.is_empty() && self.services.tracking.count_clients() > 0 {
            self.track_freshness(command, session, args);
        }
        done
    }

    /// Writes the reply of a command that stopped inside a transaction or script, where nothing can wait.
    pub(super) fn reply_nested(
        &self,
        stop: Stop,
        session: &Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
        start: usize,
    ) {
        out.truncate(start);
        let mut reply = Reply::new(out, session.version);
        match stop {
            Stop::Error(error) => reply.error(error),
            Stop::Wait(_) => reply.integer(session.replicas as i64),
            // The replies below ignore the size limit, so a long transaction would keep growing.
            Stop::Server(_) if self.pending_reply.is_abandoned() => {}
            Stop::Server(command) if command.name == "info" => {
                let mut sections = self.info();
                sections.extend_from_slice(&self.services.server_info);
                let requested = super::requested_sections(args);
                reply.verbatim(&super::render_info(sections, &requested));
            }
            Stop::Server(command) if command.name == "memory" => {
                self.write_memory_stats(None, &mut reply);
            }
            _ => reply.error(CommandError::NotInTransaction),
        }
    }
}
