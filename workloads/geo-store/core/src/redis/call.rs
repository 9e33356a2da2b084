//! A running command, and the operations and replies that several commands share.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use quorate_resp::{Args, Reply};

use super::Shared;
use super::failure::{
    Failure, NOT_AN_INTEGER, Result, UNEXPECTED, WRONG_TYPE, check_reply_within, check_room,
};
use super::script_limits::MAX_IDLE_TIME;
use crate::api::{Command, DataType, Description, Error, Item, Operation, Outcome, Step, Value};
use crate::database::stored_key;
use crate::replica::{Collections, KeyAccess, ReplicaError, batches};

/// A command with its context. A partial reply is discarded if the command fails.
pub struct Call<'a> {
    /// In lower case.
    pub name: &'a str,
    pub args: Args<'a>,
    pub reply: Reply<'a>,
    pub database: u32,
    pub now_ms: i64,
    pub shared: &'a Shared,
    pub max_reply_bytes: usize,
    /// The memory that is reserved for the reply.
    pub reply_room: usize,
}

impl Call<'_> {
    /// Checks the reply that begins at `start`. The caller undoes the command if it fails.
    pub fn check_reply(&self, start: usize) -> Result {
        let bytes = self.reply.out.len() - start;
        check_reply_within(bytes, self.max_reply_bytes)?;
        check_room(bytes, self.reply_room)
    }

    pub fn ok(&mut self) -> Result {
        self.reply.ok();
        Ok(())
    }

    pub fn count(&mut self, count: usize) -> Result {
        self.reply.integer(count as i64);
        Ok(())
    }

    pub fn optional(&mut self, value: Option<&[u8]>) -> Result {
        match value {
            Some(value) => self.reply.bulk(value),
            None => self.reply.null(),
        }
        Ok(())
    }

    pub fn strings(&mut self, values: &[Bytes]) -> Result {
        self.reply.array(values.len());
        values.iter().for_each(|value| self.reply.bulk(value));
        Ok(())
    }

    /// Removes a range of a sorted set or list, unless its tombstones would not fit in memory.
    pub fn remove_ranks(
        &self,
        collection: &mut dyn Collections,
        data_type: DataType,
        ranks: Range<usize>,
    ) -> Result {
        let since = (self.shared.stopwatch)();
        // From the high end, so that the remaining ranks stay the same.
        for batch in batches(ranks).rev() {
            collection.remove_ranks(data_type, batch)?;
            self.check_removal(collection, since)?;
        }
        Ok(())
    }

    /// Ends one batch of a removal that began at `since`. It fails, which undoes the command, once
    /// the tombstones would not fit in memory.
    pub fn check_removal(&self, collection: &dyn Collections, since: Duration) -> Result {
        let (shared, bytes) = (self.shared, collection.saved_bytes());
        let max_bytes = shared.script_limits.write_bytes;
        if bytes > max_bytes {
            return Err(Failure::RemovalTooLarge(max_bytes));
        }
        shared.note_progress(since, (shared.stopwatch)() + MAX_IDLE_TIME, bytes);
        Ok(())
    }

    /// Replies with a counter's new value.
    pub fn counter(&mut self, outcome: Option<Outcome>) -> Result {
        let Some(Outcome::Counter(value)) = outcome else {
            return Err(UNEXPECTED.into());
        };
        match i64::try_from(value) {
            Ok(value) => self.reply.integer(value),
            // Concurrent increments can merge to more than 64 bits.
            Err(_) => self.reply.text(value),
        }
        Ok(())
    }

    /// A command for a key of the selected database.
    pub fn command(&self, key: &[u8], steps: Vec<Step>) -> Command {
        Command::Key {
            key: stored_key(self.database, key).into_owned().into(),
            steps,
        }
    }

    /// The operation for each argument as a key.
    pub fn for_each_key(&self, operation: &Operation) -> Vec<Command> {
        self.args
            .from(1)
            .iter()
            .map(|key| self.command(key, vec![step(operation.clone())]))
            .collect()
    }

    /// The optional count of a pop.
    pub fn pop_count(&self) -> Result<usize> {
        let count = self.args.get(2).map_or(Some(1), quorate_resp::integer);
        Ok(count
            .and_then(|it| it.try_into().ok())
            .ok_or("ERR value is out of range, must be positive")?)
    }
}

impl dyn KeyAccess + '_ {
    pub fn describe(&mut self) -> Result<Option<Description>> {
        match self.steps(&[step(Operation::Describe)])?.pop() {
            Some(Outcome::Description(it)) => Ok(it),
            _ => Err(UNEXPECTED.into()),
        }
    }

    pub fn page(&mut self, after: Option<Bytes>, limit: usize) -> Result<Option<Item>> {
        item(self.steps(&[step(get_page(after, limit))])?.pop())
    }

    /// Runs one operation, and returns its count.
    pub fn count(&mut self, operation: Operation) -> Result<usize> {
        Ok(total(&self.steps(&[step(operation)])?))
    }

    /// Runs steps of which the first may be a precondition. Returns `None` if that does not hold.
    pub fn steps_if(&mut self, steps: &[Step]) -> Result<Option<Vec<Outcome>>> {
        match self.steps(steps) {
            Err(ReplicaError::Request(Error::PreconditionFailed)) => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}

/// An operation on the key itself.
pub fn step(operation: Operation) -> Step {
    Step {
        path: Vec::new(),
        operation,
    }
}

/// Reads a string. A collection in its place is not read beyond its first element.
pub fn get_string() -> Operation {
    get_page(None, 1)
}

pub fn get_page(after: Option<Bytes>, limit: usize) -> Operation {
    Operation::Get {
        data_type: None,
        after,
        limit,
    }
}

pub fn set_string(value: &[u8]) -> Operation {
    Operation::Set {
        data_type: Some(DataType::LwwRegister),
        value: Bytes::copy_from_slice(value),
        context: None,
        timestamp_ms: None,
    }
}

pub fn increment_by(by: i64) -> Operation {
    Operation::Increment {
        data_type: None,
        by,
        idempotency_key: None,
    }
}

pub fn integer(argument: &[u8]) -> Result<i64> {
    Ok(quorate_resp::integer(argument).ok_or(NOT_AN_INTEGER)?)
}

/// The sum of all counts, and of the described keys or fields that exist.
pub fn total(outcomes: &[Outcome]) -> usize {
    let count = |outcome: &Outcome| match outcome {
        Outcome::Count(count) => *count as usize,
        Outcome::Description(Some(_)) => 1,
        _ => 0,
    };
    outcomes.iter().map(count).sum()
}

pub fn item(outcome: Option<Outcome>) -> Result<Option<Item>> {
    match outcome {
        Some(Outcome::Value(item)) => Ok(item),
        _ => Err(UNEXPECTED.into()),
    }
}

/// The string that a step has read.
pub fn string(outcome: Option<Outcome>) -> Result<Option<Bytes>> {
    item(outcome)?.map(text).transpose()
}

/// The value of a register or counter as a Redis string.
pub fn text(item: Item) -> Result<Bytes> {
    match item.value {
        Value::Register(value) => Ok(value),
        Value::Counter(value) => Ok(value.to_string().into()),
        _ => Err(WRONG_TYPE.into()),
    }
}

/// The names and values in a collection of this type. A map with a nested collection is not a hash.
pub fn pairs(item: Option<Item>, data_type: DataType) -> Result<Vec<(Bytes, Bytes)>> {
    match item.map(|it| (it.description.data_type == data_type, it.value)) {
        None => Ok(Vec::new()),
        Some((true, Value::Map(fields))) => fields
            .into_iter()
            .map(|(name, it)| Ok((name, text(it)?)))
            .collect(),
        _ => Err(WRONG_TYPE.into()),
    }
}

/// The members of a set that was read. A missing key has none.
pub fn members(page: Option<Item>) -> Result<Vec<Bytes>> {
    match page.map(|it| it.value) {
        None => Ok(Vec::new()),
        Some(Value::Set(members)) => Ok(members),
        Some(_) => Err(WRONG_TYPE.into()),
    }
}
