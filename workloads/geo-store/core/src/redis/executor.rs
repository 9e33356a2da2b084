//! Runs pipelines and transactions on a key space.

use std::time::Duration;

use quorate_resp::{Args, Reply, Request, Version};
use quorate_store::StateError;

use super::call::Call;
use super::failure::{Failure, Result, check_reply_size, check_room};
use super::{Pipeline, Replies, Shared};
use crate::api::{Command, Error, Item, MAX_RESPONSE_BYTES, Outcome, Value};
use crate::pipeline::Publication;
use crate::replica::KeyAccess;

/// A pipeline stops early at this size of replies, or once its scripts have run for this long.
const MAX_OUTPUT_BYTES: usize = 256 << 10;
const MAX_SCRIPT_SHARE: Duration = Duration::from_millis(20);
/// A pipeline also stops with less room than this, so that no short reply undoes its command.
const MIN_REPLY_ROOM: usize = 64;
/// What a removal may write without counting against the limit of its transaction.
const SMALL_REMOVAL_BYTES: usize = 4 << 10;

/// A length that no command name exceeds.
pub const MAX_NAME_BYTES: usize = 16;

pub type KeyCommand = fn(&mut dyn KeyAccess, &mut Call<'_>) -> Result;
type GeneralCommand = fn(&mut Executor<'_>, &mut Call<'_>) -> Result;

/// A command's implementation, by where its keys are.
#[derive(Clone, Copy)]
pub(super) enum Run {
    Key(KeyCommand),
    Keys(GeneralCommand),
    NoKey(GeneralCommand),
    Script(GeneralCommand),
}

/// What is known about a command before it runs.
#[derive(Clone, Copy)]
pub struct Spec {
    pub(super) run: Run,
    pub(super) writes: bool,
    pub(super) name: [u8; MAX_NAME_BYTES],
    pub(super) name_bytes: usize,
}

/// Where a key space's commands run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// On this replica, isolated.
    Local,
    /// By one request per key.
    Remote,
}

/// The keys of all databases.
pub trait Keyspace {
    fn mode(&self) -> Mode;
    /// Whether the step has written so much that it should end.
    fn is_full(&self) -> bool;
    /// What the step's writes count against the limit of a script.
    fn written_bytes(&self) -> usize;
    /// Whether the commands that promise one winner must fail.
    fn refuses_conditional_writes(&self) -> bool;
    /// Runs a command on its one key, atomically.
    fn run_on_key(&mut self, run: KeyCommand, call: &mut Call<'_>) -> Result;
    /// Runs commands, and returns the last outcome of each.
    fn run_all(&mut self, commands: Vec<Command>) -> Result<Vec<Outcome>>;
    /// Runs `KEYVERSION`.
    fn key_version(&mut self, call: &mut Call<'_>) -> Result;
    /// Runs `PUBLISH`.
    fn publish(&mut self, publication: Publication, call: &mut Call<'_>) -> Result;
    /// Runs `body`. If it fails, a local key space undoes its writes.
    fn atomically(&mut self, body: &mut dyn FnMut(&mut dyn Keyspace) -> Result) -> Result;
}

/// The state of a running pipeline.
pub struct Executor<'a> {
    pub keyspace: &'a mut dyn Keyspace,
    pub database: u32,
    /// The scripts of a transaction share their time limits.
    pub script_time: Option<ScriptTime>,
    /// The limit on a command's reply, which is higher within a script.
    pub max_reply_bytes: usize,
    /// See [`Pipeline::max_reply_bytes`].
    pub max_relayed_bytes: usize,
    shared: &'a Shared,
    now_ms: i64,
}

/// When a pipeline's first script started, and by when the next command must be called.
#[derive(Clone, Copy)]
pub struct ScriptTime {
    pub since: Duration,
    pub deadline: Duration,
}

/// Runs a pipeline. A remote key space runs only the transaction or command that needed it.
///
/// It stops before the first command whose reply does not fit `reply_room`, and fails with
/// [`Error::NeedsReplyRoom`] if none has run.
pub fn execute(
    keyspace: &mut dyn Keyspace,
    pipeline: &Pipeline,
    shared: &Shared,
    now_ms: u64,
    reply_room: usize,
) -> std::result::Result<std::result::Result<Replies, Error>, StateError> {
    let mut executor = Executor {
        keyspace,
        database: pipeline.database,
        script_time: None,
        max_reply_bytes: MAX_RESPONSE_BYTES,
        max_relayed_bytes: MAX_RESPONSE_BYTES.max(pipeline.max_reply_bytes as usize),
        shared,
        now_ms: now_ms as i64,
    };
    let mut replies = Replies::default();
    let result = if pipeline.is_transaction {
        let result = executor.atomically(&mut |executor| {
            executor.transaction(pipeline, &mut replies.output)?;
            check_room(replies.output.len(), reply_room)
        });
        reply_on_error(refusal_as_reply(result), &mut replies.output, 0)
            .map(|()| replies.count = pipeline.count())
    } else {
        executor.pipeline(pipeline, &mut replies, reply_room)
    };
    match result {
        Err(Failure::Store(error)) => return Err(error),
        Err(Failure::NeedsRoom(bytes)) if replies.count == 0 => {
            return Ok(Err(Error::NeedsReplyRoom(bytes)));
        }
        Ok(()) | Err(Failure::NeedsRoom(_) | Failure::Unindexed) => {}
        Err(_) => replies.is_remote = true,
    }
    replies.output.shrink_to(reply_room);
    Ok(Ok(replies))
}

/// Replaces the partial reply of a failed command with its error, if that is one for the client.
pub fn reply_on_error(result: Result, out: &mut Vec<u8>, start: usize) -> Result {
    let Err(failure) = result else { return Ok(()) };
    out.truncate(start);
    let (Failure::Reply(_) | Failure::ReplyTooLarge(_) | Failure::RemovalTooLarge(_)) = failure
    else {
        return Err(failure);
    };
    Reply::new(out, Version::Resp2).error(failure);
    Ok(())
}

/// Turns a refusal into a reply, once it has ended the transaction or script that caused it.
fn refusal_as_reply(result: Result) -> Result {
    match result {
        Err(refusal @ Failure::MultipleWinners) => Err(refusal.to_string().into()),
        result => result,
    }
}

impl Executor<'_> {
    fn pipeline(&mut self, pipeline: &Pipeline, replies: &mut Replies, room: usize) -> Result {
        let mut reader = pipeline.reader();
        // Room for short values and for numbers.
        replies.output.reserve(
            (pipeline.reads as usize * 96 + pipeline.writes as usize * 8).min(MAX_OUTPUT_BYTES),
        );
        while let Some(args) = reader.read() {
            let start = replies.output.len();
            let result = self.reply_to(args, pipeline.version(), &mut replies.output, room - start);
            reply_on_error(refusal_as_reply(result), &mut replies.output, start)?;
            replies.count += 1;
            let is_slow = self
                .script_time
                .is_some_and(|it| (self.shared.stopwatch)() > it.since + MAX_SCRIPT_SHARE);
            if is_slow
                || self.keyspace.is_full()
                || replies.output.len() >= MAX_OUTPUT_BYTES
                || replies.output.len() + MIN_REPLY_ROOM > room
                || self.keyspace.mode() == Mode::Remote
            {
                break;
            }
        }
        Ok(())
    }

    fn transaction(&mut self, pipeline: &Pipeline, out: &mut Vec<u8>) -> Result {
        // A remote key space could not undo the commands before the refused one.
        if self.keyspace.refuses_conditional_writes() && pipeline.is_conditional() {
            return Err(Failure::MultipleWinners);
        }
        // Watches name stored keys.
        self.database = 0;
        for watch in &pipeline.watches {
            if self.invoke(&Request::of([b"keyversion", &watch.key[..]]))? != watch.version {
                Reply::new(out, pipeline.version()).null_array();
                return Ok(());
            }
        }
        self.database = pipeline.database;
        Reply::new(out, pipeline.version()).array(pipeline.count() as usize);
        let mut reader = pipeline.reader();
        let max_removed_bytes = self.shared.script_limits.write_bytes;
        let mut removed_bytes = 0;
        while let Some(args) = reader.read() {
            let before = self.keyspace.written_bytes();
            self.reply_to(args, pipeline.version(), out, usize::MAX)?;
            check_reply_size(out.len())?;
            // The size of a transaction bounds its other writes, but a short command can remove much.
            let bytes = self.keyspace.written_bytes() - before;
            if bytes > SMALL_REMOVAL_BYTES && Spec::of(args).is_ok_and(|it| it.only_removes()) {
                removed_bytes += bytes;
            }
            if removed_bytes > max_removed_bytes {
                return Err(Failure::RemovalTooLarge(max_removed_bytes));
            }
        }
        Ok(())
    }

    fn reply_to(
        &mut self,
        args: Args<'_>,
        version: Version,
        out: &mut Vec<u8>,
        room: usize,
    ) -> Result {
        let start = out.len();
        let result = Spec::of(args).and_then(|spec| self.run(&spec, args, version, out, room));
        reply_on_error(result, out, start)
    }

    pub fn run(
        &mut self,
        spec: &Spec,
        args: Args<'_>,
        version: Version,
        out: &mut Vec<u8>,
        reply_room: usize,
    ) -> Result {
        if self.keyspace.refuses_conditional_writes() && spec.is_conditional(args) {
            return Err(Failure::MultipleWinners);
        }
        let name = str::from_utf8(spec.name()).expect("the table's names are ASCII");
        let start = out.len();
        let mut call = Call {
            name,
            args,
            reply: Reply::new(out, version),
            database: self.database,
            now_ms: self.now_ms,
            shared: self.shared,
            max_reply_bytes: self.max_reply_bytes,
            reply_room,
        };
        match spec.run {
            Run::Key(run) => self.keyspace.run_on_key(run, &mut call),
            Run::Keys(run) | Run::NoKey(run) | Run::Script(run) => {
                self.atomically(&mut |executor| {
                    run(executor, &mut call)?;
                    call.check_reply(start)
                })
            }
        }
    }

    /// Runs a command as a part of another one, and returns its reply unless that is an error.
    pub fn invoke(&mut self, request: &Request) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        self.run(
            &Spec::of(request.args())?,
            request.args(),
            Version::Resp2,
            &mut out,
            usize::MAX,
        )?;
        Failure::check(out)
    }

    fn atomically(&mut self, body: &mut dyn FnMut(&mut Executor<'_>) -> Result) -> Result {
        self.keyspace.atomically(&mut |keyspace| {
            let mut inner = Executor {
                keyspace,
                database: self.database,
                script_time: self.script_time,
                max_reply_bytes: self.max_reply_bytes,
                max_relayed_bytes: self.max_relayed_bytes,
                shared: self.shared,
                now_ms: self.now_ms,
            };
            let result = body(&mut inner);
            (self.database, self.script_time) = (inner.database, inner.script_time);
            result
        })
    }
}

/// Checks the sizes in all commands first, so that an invalid one changes nothing.
pub fn validate_all(commands: &[Command]) -> Result {
    for command in commands {
        if let Command::Key { key, steps } = command {
            crate::replica::validate_steps(key, steps, 0)?;
        }
    }
    Ok(())
}

/// The approximate size of what a command has read.
pub fn outcome_bytes(outcome: &Outcome) -> usize {
    fn item_bytes(item: &Item) -> usize {
        match &item.value {
            Value::Counter(_) => 0,
            Value::Register(value) => value.len(),
            Value::Siblings(values, _) | Value::Set(values) => {
                values.iter().map(|it| it.len()).sum()
            }
            Value::Map(fields) => fields
                .iter()
                .map(|(field, item)| field.len() + item_bytes(item))
                .sum(),
        }
    }
    match outcome {
        Outcome::Value(Some(item)) => item_bytes(item),
        _ => 0,
    }
}
