//! The translation of a Redis command into requests for the state machine, and helpers that several commands share.

use bytes::Bytes;
use quorate_geo_store_core::api::{
    Command, DataType, Error, Item, MAX_NAME_BYTES, Operation, Outcome, Step,
};
use quorate_resp::Args;
use quorate_server_base::fault_hooks::unix_time;

use super::reply::{ErrorReply, Frame, NOT_AN_INTEGER, Response, UNEXPECTED, string};

/// The result of each of a plan's commands.
pub type Results = Vec<Result<Vec<Outcome>, Error>>;
/// A plan, or the error for invalid arguments.
pub type Planned = Result<Plan, ErrorReply>;

/// How to execute one Redis command.
pub struct Plan {
    /// One command per key. Each is atomic, but they are not atomic together.
    pub commands: Vec<Command>,
    /// Tried in turn in place of the only command, while the last attempt has found another type or failed its precondition.
    pub fallbacks: Vec<Command>,
    /// Builds the reply.
    pub reply: fn(Results) -> Response,
}

impl Plan {
    /// A plan for one key.
    pub fn new(key: &[u8], steps: Vec<Step>, reply: fn(Results) -> Response) -> Self {
        Self {
            commands: vec![command(key, steps)],
            fallbacks: Vec::new(),
            reply,
        }
    }

    /// A plan that applies the operation to each key. It checks all keys first, so that an invalid one changes nothing.
    pub fn for_each(
        keys: Args<'_>,
        operation: &Operation,
        reply: fn(Results) -> Response,
    ) -> Planned {
        keys.iter().try_for_each(check_key)?;
        let of = |key| command(key, vec![step(operation.clone())]);
        Ok(Self {
            commands: keys.iter().map(of).collect(),
            fallbacks: Vec::new(),
            reply,
        })
    }
}

/// A command for one key.
pub fn command(key: &[u8], steps: Vec<Step>) -> Command {
    let key = Bytes::copy_from_slice(key);
    Command::Key { key, steps }
}

/// An operation on the key itself.
pub fn step(operation: Operation) -> Step {
    let path = Vec::new();
    Step { path, operation }
}

/// Reads a string. A collection in its place is not read beyond its first element.
pub fn get(data_type: Option<DataType>) -> Operation {
    get_page(data_type, None, 1)
}

/// Reads a page of a collection.
pub fn get_page(data_type: Option<DataType>, after: Option<Bytes>, limit: usize) -> Operation {
    Operation::Get {
        data_type,
        after,
        limit,
    }
}

/// Writes a string.
pub fn set(value: &[u8]) -> Operation {
    Operation::Set {
        data_type: Some(DataType::LwwRegister),
        value: Bytes::copy_from_slice(value),
        context: None,
        timestamp_ms: None,
    }
}

/// Adds to a counter, or to a string that holds an integer.
pub fn increment(by: i64) -> Operation {
    Operation::Increment {
        data_type: None,
        by,
        idempotency_key: None,
    }
}

/// Refuses a key that the state machine would refuse.
pub fn check_key(key: &[u8]) -> Result<(), ErrorReply> {
    match key.len() <= MAX_NAME_BYTES {
        true => Ok(()),
        false => Err(format!("ERR a key may have at most {MAX_NAME_BYTES} bytes").into()),
    }
}

/// Copies the arguments.
pub fn owned(args: Args<'_>) -> Vec<Bytes> {
    args.iter().map(Bytes::copy_from_slice).collect()
}

/// Parses an integer argument.
pub fn integer(argument: &[u8]) -> Result<i64, ErrorReply> {
    quorate_resp::integer(argument).ok_or(NOT_AN_INTEGER)
}

/// The wall clock in Unix milliseconds.
pub fn now_ms() -> i64 {
    unix_time().as_millis() as i64
}

/// The outcomes of all steps of all commands, or the first error.
pub fn outcomes(results: Results) -> Result<Vec<Outcome>, Error> {
    let mut results = results.into_iter();
    let mut all = results.next().transpose()?.unwrap_or_default();
    for result in results {
        all.extend(result?);
    }
    Ok(all)
}

/// The sum of all counts.
pub fn count(results: Results) -> Result<i64, Error> {
    let counts = outcomes(results)?.into_iter().map(|outcome| match outcome {
        Outcome::Count(count) => count as i64,
        _ => 0,
    });
    Ok(counts.sum())
}

/// The items that the steps read, in order.
pub fn items(results: Results) -> Result<impl Iterator<Item = Option<Item>>, Error> {
    let items = outcomes(results)?
        .into_iter()
        .filter_map(|outcome| match outcome {
            Outcome::Value(item) => Some(item),
            _ => None,
        });
    Ok(items)
}

/// The whole collection that the plan read. `command` is the one that reads it in pages.
pub fn whole(results: Results, command: &str) -> Result<Option<Item>, ErrorReply> {
    match items(results)?.next().flatten() {
        Some(item) if item.next.is_some() => {
            Err(format!("ERR the collection is too large for one reply; use {command}").into())
        }
        item => Ok(item),
    }
}

/// Replies with the sum of all counts.
pub fn reply_count(results: Results) -> Response {
    Ok(Frame::Integer(count(results)?))
}

/// Replies with the number of described keys or fields that exist.
pub fn reply_existing(results: Results) -> Response {
    let exists = |outcome: &Outcome| matches!(outcome, Outcome::Description(Some(_)));
    let existing = outcomes(results)?.into_iter().filter(exists);
    Ok(Frame::Integer(existing.count() as i64))
}

/// Replies with the first string that was read, or null.
pub fn reply_string(results: Results) -> Response {
    let item = items(results)?.next().flatten();
    item.map_or(Ok(Frame::Null), |item| string(item).map(Frame::Bulk))
}

/// Replies with 1 if the conditional write took place, else 0.
pub fn reply_written(results: Results) -> Response {
    match outcomes(results) {
        Ok(_) => Ok(Frame::Integer(1)),
        Err(Error::PreconditionFailed) => Ok(Frame::Integer(0)),
        Err(error) => Err(error.into()),
    }
}

/// Replies with a counter's new value.
pub fn reply_counter(results: Results) -> Response {
    let Some(Outcome::Counter(value)) = outcomes(results)?.pop() else {
        return Err(UNEXPECTED);
    };
    // Concurrent increments can merge to more than 64 bits, which a RESP integer cannot hold.
    let as_text = |_| Frame::Bulk(value.to_string().into());
    Ok(i64::try_from(value).map_or_else(as_text, Frame::Integer))
}
