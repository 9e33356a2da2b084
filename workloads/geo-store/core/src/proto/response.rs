//! Converts outcomes and errors to and from their protobuf messages. Only forwarded responses are decoded.

use bytes::Bytes;

use super::scalars::{decode_type, encode_type, invalid};
use super::v1::{self, counter, error::Code, item, outcome, outcome::Kind};
use crate::api::{Command, DataType, Description, Error, Item, Outcome, Value};
use crate::token::Tokens;

/// Encodes the outcomes of a command. MV register contexts are bound to its key and paths.
#[must_use]
pub fn outcomes(tokens: &Tokens, command: &Command, outcomes: &[Outcome]) -> Vec<v1::Outcome> {
    let (key, steps) = match command {
        Command::Key { key, steps } => (&key[..], &steps[..]),
        Command::Scan { .. } | Command::Redis(_) => (&[][..], &[][..]),
    };
    let path = |index: usize| steps.get(index).map_or(&[][..], |step| &step.path);
    let outcomes = outcomes.iter().enumerate();
    outcomes
        .map(|(index, it)| encode_outcome(tokens, key, path(index), it))
        .collect()
}

pub(super) fn encode_outcome(
    tokens: &Tokens,
    key: &[u8],
    path: &[Bytes],
    outcome: &Outcome,
) -> v1::Outcome {
    let kind = match outcome {
        Outcome::Redis(_) => unreachable!("Redis replies have their own message"),
        Outcome::Done => Kind::Done(v1::Empty {}),
        Outcome::Count(count) => Kind::Count(*count),
        Outcome::Counter(value) => Kind::Counter(encode_counter(*value)),
        Outcome::Flags(flags) => Kind::Flags(outcome::Flags {
            flags: flags.clone(),
        }),
        Outcome::Description(Some(it)) => Kind::Description(encode_description(it)),
        Outcome::Description(None) => Kind::NotDescribed(v1::Empty {}),
        Outcome::Value(Some(it)) => Kind::Item(item(tokens, key, path, it)),
        Outcome::Value(None) => Kind::NotFound(v1::Empty {}),
        Outcome::Keys { keys, cursor } => Kind::Scan(scan(keys, *cursor, String::new())),
    };
    v1::Outcome { kind: Some(kind) }
}

/// Encodes a page of keys.
#[must_use]
pub fn scan(keys: &[(Bytes, DataType)], cursor: u32, session: String) -> v1::ScanResponse {
    let keys = keys.iter().map(|(key, data_type)| v1::scan_response::Key {
        key: key.clone(),
        r#type: encode_type(*data_type),
    });
    v1::ScanResponse {
        keys: keys.collect(),
        cursor,
        session,
    }
}

/// Encodes the item that was read from this key and path.
#[must_use]
pub fn item(tokens: &Tokens, key: &[u8], path: &[Bytes], source: &Item) -> v1::Item {
    let value = match &source.value {
        Value::Counter(value) => item::Value::Counter(encode_counter(*value)),
        Value::Register(value) => item::Value::Register(value.clone()),
        Value::Siblings(values, context) => item::Value::Siblings(item::Siblings {
            values: values.clone(),
            context: tokens.encode_context(key, path, context),
        }),
        Value::Set(elements) => item::Value::Set(v1::Elements {
            elements: elements.clone(),
        }),
        Value::Map(fields) => {
            let fields = fields.iter().map(|(name, field)| {
                let path = [path, std::slice::from_ref(name)].concat();
                item::Field {
                    name: name.clone(),
                    item: Some(item(tokens, key, &path, field)),
                }
            });
            item::Value::Map(item::Map {
                fields: fields.collect(),
            })
        }
    };
    v1::Item {
        description: Some(encode_description(&source.description)),
        next: source.next.clone(),
        value: Some(value),
    }
}

/// Encodes an error.
#[must_use]
pub fn error(error: &Error) -> v1::Error {
    let code = match error {
        Error::WrongType(_) => Code::WrongType,
        Error::Overflow => Code::Overflow,
        Error::NotAnInteger => Code::NotAnInteger,
        Error::TooLarge(_) => Code::TooLarge,
        Error::Invalid(_) => Code::Invalid,
        Error::PreconditionFailed => Code::PreconditionFailed,
        Error::SessionTimeout => Code::SessionTimeout,
        Error::Unavailable(_) | Error::Loading | Error::NeedsReplyRoom(_) => Code::Unavailable,
        Error::Timeout(_) => Code::Timeout,
    };
    v1::Error {
        code: code.into(),
        message: error.to_string(),
    }
}

fn encode_counter(value: i128) -> v1::Counter {
    let kind = match value.try_into() {
        Ok(value) => counter::Kind::Value(value),
        Err(_) => counter::Kind::Decimal(value.to_string()),
    };
    v1::Counter { kind: Some(kind) }
}

fn encode_description(description: &Description) -> v1::Description {
    v1::Description {
        r#type: encode_type(description.data_type),
        conflicting_types: description
            .conflicting_types
            .iter()
            .copied()
            .map(encode_type)
            .collect(),
        expires_at_ms: description.expires_at_ms,
    }
}

/// An unknown code, from a newer member, becomes [`Error::Timeout`], which promises nothing about the outcome.
pub(super) fn decode_error(error: v1::Error) -> Error {
    match error.code() {
        Code::WrongType => Error::WrongType(error.message),
        Code::Overflow => Error::Overflow,
        Code::NotAnInteger => Error::NotAnInteger,
        Code::TooLarge => Error::TooLarge(error.message),
        Code::Invalid => Error::Invalid(error.message),
        Code::PreconditionFailed => Error::PreconditionFailed,
        Code::SessionTimeout => Error::SessionTimeout,
        Code::Unavailable => Error::Unavailable(error.message),
        Code::Timeout | Code::Unspecified => Error::Timeout(error.message),
    }
}

pub(super) fn decode_outcome(outcome: v1::Outcome) -> Result<Outcome, Error> {
    Ok(match required(outcome.kind)? {
        Kind::Done(_) => Outcome::Done,
        Kind::Count(count) => Outcome::Count(count),
        Kind::Counter(counter) => Outcome::Counter(decode_counter(counter)?),
        Kind::Flags(list) => Outcome::Flags(list.flags),
        Kind::Description(it) => Outcome::Description(Some(decode_description(it)?)),
        Kind::NotDescribed(_) => Outcome::Description(None),
        Kind::Item(it) => Outcome::Value(Some(decode_item(it)?)),
        Kind::NotFound(_) => Outcome::Value(None),
        Kind::Scan(page) => {
            let keys = page
                .keys
                .into_iter()
                .map(|it| Ok((it.key, decode_type(it.r#type)?)));
            Outcome::Keys {
                keys: keys.collect::<Result<_, Error>>()?,
                cursor: page.cursor,
            }
        }
    })
}

/// prost's recursion limit bounds the depth.
fn decode_item(message: v1::Item) -> Result<Item, Error> {
    let value = match required(message.value)? {
        item::Value::Counter(counter) => Value::Counter(decode_counter(counter)?),
        item::Value::Register(value) => Value::Register(value),
        item::Value::Siblings(it) => Value::Siblings(
            it.values,
            Tokens::UNSIGNED.decode_context(&[], &[], &it.context)?,
        ),
        item::Value::Set(list) => Value::Set(list.elements),
        item::Value::Map(map) => {
            let fields = map
                .fields
                .into_iter()
                .map(|it| Ok((it.name, decode_item(required(it.item)?)?)));
            Value::Map(fields.collect::<Result<_, Error>>()?)
        }
    };
    Ok(Item {
        description: decode_description(required(message.description)?)?,
        value,
        next: message.next,
    })
}

fn decode_counter(counter: v1::Counter) -> Result<i128, Error> {
    match required(counter.kind)? {
        counter::Kind::Value(value) => Ok(value.into()),
        counter::Kind::Decimal(text) => text
            .parse()
            .map_err(|_| invalid("a counter is not a number")),
    }
}

fn decode_description(message: v1::Description) -> Result<Description, Error> {
    let conflicting_types = message.conflicting_types.into_iter().map(decode_type);
    Ok(Description {
        data_type: decode_type(message.r#type)?,
        conflicting_types: conflicting_types.collect::<Result<_, _>>()?,
        expires_at_ms: message.expires_at_ms,
    })
}

fn required<T>(field: Option<T>) -> Result<T, Error> {
    field.ok_or_else(|| invalid("a required field is missing"))
}
