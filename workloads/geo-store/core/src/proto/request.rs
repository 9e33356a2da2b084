//! Converts requests to and from their protobuf messages.

use bytes::Bytes;

use super::scalars::{
    decode_optional_type, decode_session, decode_type, encode_optional_type, encode_type, invalid,
};
use super::v1::{self, operation, operation::Kind};
use crate::api::{
    Command, DEFAULT_PAGE_LIMIT, Error, Operation, ReadLevel, Request, Step, WriteLevel,
};
use crate::token::Tokens;

pub(super) fn execute(tokens: &Tokens, message: v1::ExecuteRequest) -> Result<Request, Error> {
    Ok(Request {
        command: key_command(tokens, message.key, message.operations)?,
        write: write_level(message.write)?,
        read: read_level(message.read)?,
        session: decode_session(tokens, &message.session)?,
        reply_room: None,
    })
}

pub(super) fn scan(tokens: &Tokens, message: v1::ScanRequest) -> Result<Request, Error> {
    let (cursor, limit) = scan_page(&message);
    Ok(Request {
        command: Command::Scan { cursor, limit },
        write: WriteLevel::default(),
        read: read_level(message.read)?,
        session: decode_session(tokens, &message.session)?,
        reply_room: None,
    })
}

/// Decodes the cursor and the limit of a scan.
#[must_use]
pub fn scan_page(message: &v1::ScanRequest) -> (u32, usize) {
    (message.cursor, limit(message.limit))
}

/// Decodes the operations on one key.
pub fn key_command(
    tokens: &Tokens,
    key: Bytes,
    operations: Vec<v1::Operation>,
) -> Result<Command, Error> {
    let steps = operations
        .into_iter()
        .map(|it| decode_step(tokens, &key, it));
    Ok(Command::Key {
        steps: steps.collect::<Result<_, _>>()?,
        key,
    })
}

/// Decodes a write level.
pub fn write_level(number: i32) -> Result<WriteLevel, Error> {
    match number.try_into() {
        Ok(v1::WriteLevel::One) => Ok(WriteLevel::One),
        Ok(v1::WriteLevel::Quorum) => Ok(WriteLevel::Quorum),
        Ok(v1::WriteLevel::All) => Ok(WriteLevel::All),
        Ok(v1::WriteLevel::MajorityRegions) => Ok(WriteLevel::MajorityRegions),
        Ok(v1::WriteLevel::AllRegions) => Ok(WriteLevel::AllRegions),
        Err(_) => Err(invalid("the write level is unknown")),
    }
}

/// Decodes a read level.
pub fn read_level(number: i32) -> Result<ReadLevel, Error> {
    match number.try_into() {
        Ok(v1::ReadLevel::One) => Ok(ReadLevel::One),
        Ok(v1::ReadLevel::Quorum) => Ok(ReadLevel::Quorum),
        Ok(v1::ReadLevel::MajorityRegions) => Ok(ReadLevel::MajorityRegions),
        Ok(v1::ReadLevel::AllRegions) => Ok(ReadLevel::AllRegions),
        Err(_) => Err(invalid("the read level is unknown")),
    }
}

pub(super) fn encode_write_level(level: WriteLevel) -> i32 {
    match level {
        WriteLevel::One => v1::WriteLevel::One.into(),
        WriteLevel::Quorum => v1::WriteLevel::Quorum.into(),
        WriteLevel::All => v1::WriteLevel::All.into(),
        WriteLevel::MajorityRegions => v1::WriteLevel::MajorityRegions.into(),
        WriteLevel::AllRegions => v1::WriteLevel::AllRegions.into(),
    }
}

pub(super) fn encode_read_level(level: ReadLevel) -> i32 {
    match level {
        ReadLevel::One | ReadLevel::First => v1::ReadLevel::One.into(),
        ReadLevel::Quorum => v1::ReadLevel::Quorum.into(),
        ReadLevel::MajorityRegions => v1::ReadLevel::MajorityRegions.into(),
        ReadLevel::AllRegions => v1::ReadLevel::AllRegions.into(),
    }
}

fn limit(limit: Option<u64>) -> usize {
    limit.map_or(DEFAULT_PAGE_LIMIT, |limit| {
        limit.try_into().unwrap_or(usize::MAX)
    })
}

fn decode_step(tokens: &Tokens, key: &[u8], message: v1::Operation) -> Result<Step, Error> {
    let v1::Operation { path, kind } = message;
    let operation = match kind.ok_or_else(|| invalid("an operation is empty or unknown"))? {
        Kind::Get(get) => Operation::Get {
            data_type: decode_optional_type(get.r#type)?,
            after: get.after,
            limit: limit(get.limit),
        },
        Kind::Describe(_) => Operation::Describe,
        Kind::Count(count) => Operation::Count(decode_type(count.r#type)?),
        Kind::Contains(list) => Operation::Contains(list.elements),
        Kind::RequireExists(exists) => Operation::Require { exists },
        Kind::Increment(increment) => Operation::Increment {
            data_type: decode_optional_type(increment.r#type)?,
            by: increment.by,
            idempotency_key: increment.idempotency_key,
        },
        Kind::Add(add) => Operation::Add {
            data_type: decode_optional_type(add.r#type)?,
            elements: add.elements,
        },
        Kind::Remove(list) => Operation::Remove(list.elements),
        Kind::Set(set) => Operation::Set {
            data_type: decode_optional_type(set.r#type)?,
            value: set.value,
            context: match set.context.as_str() {
                "" => None,
                token => Some(tokens.decode_context(key, &path, token)?),
            },
            timestamp_ms: set.timestamp_ms,
        },
        Kind::Delete(_) => Operation::Delete,
        Kind::Expire(expire) => Operation::Expire(expire.at_ms),
    };
    Ok(Step { path, operation })
}

pub(super) fn encode_step(tokens: &Tokens, key: &[u8], step: &Step) -> v1::Operation {
    let Step { path, operation } = step.clone();
    let kind = match operation {
        Operation::Get {
            data_type,
            after,
            limit,
        } => Kind::Get(operation::Get {
            r#type: encode_optional_type(data_type),
            after,
            limit: Some(limit as u64),
        }),
        Operation::Describe => Kind::Describe(v1::Empty {}),
        Operation::Count(data_type) => Kind::Count(operation::Count {
            r#type: encode_type(data_type),
        }),
        Operation::Contains(elements) => Kind::Contains(v1::Elements { elements }),
        Operation::Require { exists } => Kind::RequireExists(exists),
        Operation::Increment {
            data_type,
            by,
            idempotency_key,
        } => Kind::Increment(operation::Increment {
            r#type: encode_optional_type(data_type),
            by,
            idempotency_key,
        }),
        Operation::Add {
            data_type,
            elements,
        } => Kind::Add(operation::Add {
            r#type: encode_optional_type(data_type),
            elements,
        }),
        Operation::Remove(elements) => Kind::Remove(v1::Elements { elements }),
        Operation::Set {
            data_type,
            value,
            context,
            timestamp_ms,
        } => Kind::Set(operation::Set {
            r#type: encode_optional_type(data_type),
            value,
            context: context.map_or_else(String::new, |it| tokens.encode_context(key, &path, &it)),
            timestamp_ms,
        }),
        Operation::Delete => Kind::Delete(v1::Empty {}),
        Operation::Expire(at_ms) => Kind::Expire(operation::Expire { at_ms }),
    };
    v1::Operation {
        path,
        kind: Some(kind),
    }
}
