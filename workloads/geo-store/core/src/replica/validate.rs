//! The checks of a request that need no stored data: size limits, types that fit their operation, and client timestamps.

use super::entry::Kind;
use super::value::{is_register, is_set};
use crate::api::{
    DataType, Error, MAX_DEPTH, MAX_NAME_BYTES, MAX_REQUEST_BYTES, MAX_VALUE_BYTES, Operation, Step,
};

/// The most siblings in a context. Merges can leave more siblings than one write may.
const MAX_CONTEXT_SIBLINGS: usize = 4096;

/// Checks the steps on a key. `latest_ms` is the latest acceptable client timestamp.
pub fn validate(key: &[u8], steps: &[Step], latest_ms: u64) -> Result<(), Error> {
    let mut bytes = names([key])?;
    for Step { path, operation } in steps {
        at_most(path.len(), MAX_DEPTH, "the depth of nested maps")?;
        bytes += names(path)?;
        bytes += match operation {
            Operation::Describe | Operation::Require { .. } | Operation::Delete => 0,
            Operation::Expire(_) if path.is_empty() => 0,
            Operation::Expire(_) => {
                return Err(Error::Invalid(
                    "only a key can expire, not a field".to_owned(),
                ));
            }
            Operation::Get { after, .. } => names(after)?,
            Operation::Contains(elements) | Operation::Remove(elements) => names(elements)?,
            Operation::Count(data_type) => {
                expect(
                    Some(*data_type),
                    |it| is_set(it) || it == DataType::OrMap,
                    "set or map",
                )?;
                0
            }
            Operation::Increment {
                data_type,
                idempotency_key,
                ..
            } => {
                expect(*data_type, |it| Kind::Value(it).is_counter(), "counter")?;
                names(idempotency_key)?
            }
            Operation::Add {
                data_type,
                elements,
            } => {
                expect(*data_type, is_set, "set")?;
                names(elements)?
            }
            Operation::Set {
                data_type,
                value,
                context,
                timestamp_ms,
            } => {
                expect(*data_type, is_register, "register")?;
                let siblings = context.as_ref().map_or(0, |context| context.0.len());
                at_most(
                    siblings,
                    MAX_CONTEXT_SIBLINGS,
                    "the number of siblings in a context",
                )?;
                if let Some(timestamp_ms) = timestamp_ms.filter(|time| *time > latest_ms) {
                    return Err(Error::Invalid(format!(
                        "the timestamp {timestamp_ms} is too far in the future; this member accepts up to {latest_ms}"
                    )));
                }
                check_value(value)?
            }
        };
    }
    at_most(bytes, MAX_REQUEST_BYTES, "the size of a request in bytes").map(drop)
}

/// The length of a value.
pub fn check_value(value: &[u8]) -> Result<usize, Error> {
    at_most(value.len(), MAX_VALUE_BYTES, "the size of a value in bytes")
}

/// The total length of some names.
pub fn names<N: AsRef<[u8]>>(names: impl IntoIterator<Item = N>) -> Result<usize, Error> {
    let length = |name: N| {
        at_most(
            name.as_ref().len(),
            MAX_NAME_BYTES,
            "the size of a key, field or element in bytes",
        )
    };
    names.into_iter().map(length).sum()
}

fn at_most(size: usize, limit: usize, what: &str) -> Result<usize, Error> {
    if size > limit {
        return Err(Error::TooLarge(format!(
            "{what} is {size}; the limit is {limit}"
        )));
    }
    Ok(size)
}

fn expect(
    data_type: Option<DataType>,
    fits: impl Fn(DataType) -> bool,
    what: &str,
) -> Result<(), Error> {
    match data_type {
        Some(data_type) if !fits(data_type) => Err(Error::Invalid(format!(
            "this operation needs a {what} type, not {data_type}"
        ))),
        _ => Ok(()),
    }
}
