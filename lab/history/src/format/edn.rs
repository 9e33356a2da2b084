//! Parses EDN into JSON values.

use anyhow::{Result, anyhow, bail};
use clojure_reader::edn::{self, Edn};
use serde_json::Value;

use super::events::text_of;
use super::numbers;

const MAX_DEPTH: usize = 100;

/// Takes one value from the beginning of `rest`.
pub(super) fn next_value(rest: &mut &str) -> Result<Value> {
    let (form, after) =
        edn::read(rest).map_err(|error| anyhow!("malformed EDN: {:?}", error.code))?;
    *rest = after;
    to_json(&form, 0)
}

/// Keywords become strings and sets become arrays. Tags, such as a record's type, are dropped.
fn to_json(form: &Edn<'_>, depth: usize) -> Result<Value> {
    if depth > MAX_DEPTH {
        bail!("a value is nested more than {MAX_DEPTH} levels deep");
    }
    let inner = |form: &Edn<'_>| to_json(form, depth + 1);
    Ok(match form {
        Edn::Nil => Value::Null,
        Edn::Bool(value) => (*value).into(),
        Edn::Int(value) => (*value).into(),
        Edn::Double(value) => numbers::canonical(value.0),
        Edn::Key(text) | Edn::Symbol(text) | Edn::Str(text) => text.to_string().into(),
        Edn::Vector(items) | Edn::List(items) => items.iter().map(inner).collect::<Result<_>>()?,
        Edn::Set(items) => items.iter().map(inner).collect::<Result<_>>()?,
        Edn::Map(entries) => {
            let entries = entries
                .iter()
                .map(|(key, value)| Ok((text_of(inner(key)?), inner(value)?)));
            Value::Object(entries.collect::<Result<_>>()?)
        }
        Edn::Tagged(_, form) => inner(form)?,
        other => other.to_string().into(),
    })
}
