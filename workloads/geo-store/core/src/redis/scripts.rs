//! `EVAL`. The listener replaces the SHA-1 of an `EVALSHA` with the script's source.

use std::cell::OnceCell;

use quorate_lua::{Abort, Host, Interpreter, key_count};
use quorate_resp::{Args, Version};

use super::Shared;
use super::call::Call;
use super::executor::{Executor, Mode, Run, ScriptTime, Spec, reply_on_error};
use super::failure::{Failure, Result};
use super::script_limits::{MAX_IDLE_TIME, MAX_TIME, ScriptLimits, idle_time};

/// The Redis version whose replies are imitated. Clients choose their commands by it.
pub const REDIS_VERSION: &str = "7.0.15";

thread_local! {
    /// An interpreter cannot move between threads. It only caches compiled scripts.
    static INTERPRETER: OnceCell<Interpreter> = const { OnceCell::new() };
}

/// The name of a script in `EVALSHA`.
pub fn script_sha(source: &[u8]) -> String {
    sha1_smol::Sha1::from(source).digest().to_string()
}

/// Checks that a script compiles.
pub fn check_script(source: &[u8], shared: &Shared) -> Result {
    start(shared)?.load(source, false)?;
    Ok(())
}

fn start(shared: &Shared) -> Result<Interpreter> {
    let seed = (shared.stopwatch)().as_nanos() as u64;
    Ok(Interpreter::new(
        ScriptLimits::MIN.heap_bytes,
        shared.stopwatch,
        seed,
        REDIS_VERSION,
    )?)
}

/// `EVAL script numkeys [key ...] [arg ...]` and `EVAL_RO`
pub fn eval(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    INTERPRETER.with(|cell| {
        if cell.get().is_none() {
            _ = cell.set(start(call.shared)?);
        }
        run(cell.get().expect("it was just set"), executor, call)
    })
}

fn run(interpreter: &Interpreter, executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    let keys = key_count(call.args)?;
    let script = interpreter.load(&call.args[1], false)?;
    let shared = call.shared;
    let is_isolated = executor.keyspace.mode() == Mode::Local;
    let (mut limits, idle_time) = if is_isolated {
        (shared.script_limits, MAX_IDLE_TIME)
    } else {
        (ScriptLimits::MIN, MAX_TIME)
    };
    limits.reply_bytes = limits.reply_bytes.min(executor.max_relayed_bytes);
    (executor.max_reply_bytes, call.max_reply_bytes) = (limits.reply_bytes, limits.reply_bytes);
    let time = *executor.script_time.get_or_insert_with(|| {
        let since = (shared.stopwatch)();
        let deadline = since + idle_time;
        ScriptTime { since, deadline }
    });
    let mut host = ScriptHost {
        executor,
        interpreter,
        shared,
        limits,
        may_write: call.name == "eval" && !script.flags.no_writes,
        has_read: false,
        failure: None,
    };
    let start = call.reply.out.len();
    interpreter.set_spare_bytes(limits.heap_bytes - ScriptLimits::MIN.heap_bytes);
    let mut result = interpreter.run(
        &script,
        (keys, call.args.from(3)),
        time.deadline,
        &mut host,
        &mut call.reply,
    );
    if call.reply.out.len() - start > limits.reply_bytes {
        result = result.and(Err(Abort::Reply));
    }
    // A script's SELECT does not outlast it.
    host.executor.database = call.database;
    result.map_err(|abort| {
        host.failure.unwrap_or_else(|| {
            let error = limits.describe(abort, is_isolated);
            (shared.on_abort)(&error);
            error.into()
        })
    })
}

struct ScriptHost<'a, 'e> {
    executor: &'a mut Executor<'e>,
    interpreter: &'a Interpreter,
    shared: &'a Shared,
    limits: ScriptLimits,
    may_write: bool,
    /// Whether it has read stored data, which makes its later writes conditional.
    has_read: bool,
    /// What aborted the script, unless that was a limit.
    failure: Option<Failure>,
}

impl ScriptHost<'_, '_> {
    /// Every member allows the writes of a full step, however many commands made them.
    fn is_over_write_limit(&self) -> bool {
        let keyspace = &self.executor.keyspace;
        keyspace.is_full() && keyspace.written_bytes() > self.limits.write_bytes
    }

    /// Gives an isolated script time until its next command, after a reply of this size.
    fn extend_deadline(&mut self, reply_bytes: usize) {
        let heap_bytes = self.interpreter.bytes() + reply_bytes;
        let held_bytes = heap_bytes + self.executor.keyspace.written_bytes();
        let time = self.executor.script_time.as_mut();
        let time = time.expect("a script is running");
        let deadline = (self.shared.stopwatch)() + idle_time(heap_bytes);
        time.deadline = deadline.min(time.since + MAX_TIME);
        self.interpreter.set_deadline(time.deadline);
        self.shared
            .note_progress(time.since, time.deadline, held_bytes);
    }
}

impl Host for ScriptHost<'_, '_> {
    fn call(
        &mut self,
        args: Args<'_>,
        version: Version,
        out: &mut Vec<u8>,
    ) -> std::result::Result<(), Abort> {
        let start = out.len();
        let result = match args.get(0).map(|_| Spec::lookup(args)) {
            None => Err("ERR Please specify at least one argument for this redis lib call".into()),
            Some(Ok(spec)) if matches!(spec.run, Run::Script(_)) || spec.name() == b"unwatch" => {
                Err("ERR This Redis command is not allowed from script".into())
            }
            Some(Ok(spec)) if spec.writes && !self.may_write => {
                Err("ERR Write commands are not allowed from read-only scripts.".into())
            }
            Some(Ok(spec)) if spec.writes && self.is_over_write_limit() => {
                return Err(Abort::Writes);
            }
            Some(Ok(spec))
                if self.has_read
                    && spec.writes_data()
                    && self.executor.keyspace.refuses_conditional_writes() =>
            {
                Err(Failure::MultipleWinners)
            }
            Some(spec) => spec.and_then(|spec| {
                self.has_read |= spec.reads_data();
                self.executor.run(&spec, args, version, out, usize::MAX)
            }),
        };
        match result {
            Err(Failure::ReplyTooLarge(limit)) if limit == self.limits.reply_bytes => {
                return Err(Abort::Reply);
            }
            Err(Failure::RemovalTooLarge(_)) => return Err(Abort::Writes),
            _ => {}
        }
        if self.executor.keyspace.mode() == Mode::Local {
            self.extend_deadline(out.len() - start);
        }
        self.failure = reply_on_error(result, out, start).err();
        // Any abort ends the script in a way that `pcall` cannot catch.
        if self.failure.is_some() {
            Err(Abort::Memory)
        } else {
            Ok(())
        }
    }

    fn is_permitted(&self, args: Args<'_>) -> Option<bool> {
        args.get(0)
            .and_then(|_| Spec::lookup(args).ok())
            .map(|_| true)
    }
}
