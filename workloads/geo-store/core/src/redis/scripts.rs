//! `EVAL`. The listener replaces the SHA-1 of an `EVALSHA` with the script's source.

use std::cell::OnceCell;
use std::time::Duration;

use quorate_lua::{Abort, Host, Interpreter, key_count};
use quorate_resp::{Args, Version};

use super::Shared;
use super::call::Call;
use super::executor::{Executor, Mode, Run, Spec, reply_on_error};
use super::failure::{Failure, Result};

/// The Redis version whose replies are imitated. Clients choose their commands by it.
pub const REDIS_VERSION: &str = "7.0.15";
const MAX_HEAP_BYTES: usize = 16 << 20;
/// A local script stops its member's replication, so it must end before peers take that for a failure.
const LOCAL_TIME_LIMIT: Duration = Duration::from_secs(1);
const REMOTE_TIME_LIMIT: Duration = Duration::from_secs(30);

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
        MAX_HEAP_BYTES,
        shared.stopwatch,
        seed,
        REDIS_VERSION,
    )?)
}

/// `EVAL script numkeys [key ...] [arg ...]` and `EVAL_RO`
pub fn eval(executor: &mut Executor<'_>, call: &mut Call<'_>) -> Result {
    executor.require_upgrade()?;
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
    let (limit, writes) = match executor.keyspace.mode() {
        Mode::Local => (LOCAL_TIME_LIMIT, "were undone"),
        _ => (REMOTE_TIME_LIMIT, "remain, because they span members"),
    };
    let deadline = *executor
        .scripts_since
        .get_or_insert_with(call.shared.stopwatch)
        + limit;
    let mut host = ScriptHost {
        executor,
        may_write: call.name == "eval" && !script.flags.no_writes,
        has_read: false,
        failure: None,
    };
    let result = interpreter.run(
        &script,
        (keys, call.args.from(3)),
        deadline,
        &mut host,
        &mut call.reply,
    );
    // A script's SELECT does not outlast it.
    host.executor.database = call.database;
    result.map_err(|abort| match (host.failure, abort) {
        (Some(failure), _) => failure,
        (None, Abort::Time) => {
            format!("ERR Script ran for more than {limit:?}. Its writes {writes}.").into()
        }
        (None, abort) => {
            let limit = match abort {
                Abort::Reply => "a reply (8 MiB)",
                Abort::Writes => "its writes (16 MiB)",
                _ => "its heap (16 MiB)",
            };
            format!("OOM Script exceeded the memory limit of {limit}. Its writes {writes}.").into()
        }
    })
}

struct ScriptHost<'a, 'e> {
    executor: &'a mut Executor<'e>,
    may_write: bool,
    /// Whether it has read stored data, which makes its later writes conditional.
    has_read: bool,
    /// What aborted the script, unless that was a limit.
    failure: Option<Failure>,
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
            Some(Ok(spec)) if spec.writes && self.executor.keyspace.is_full() => {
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
                self.executor.run(&spec, args, version, out)
            }),
        };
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
