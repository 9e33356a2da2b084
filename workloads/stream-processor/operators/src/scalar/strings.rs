//! String functions. Positions and lengths count characters.

use std::collections::BTreeMap;

use quorate_stream_sql::{Function as F, Value};
use serde_json::value::RawValue;

use super::{EvalError, Result, int, string, text};

/// Bounds the functions whose result can be far longer than their arguments.
const MAX_RESULT_BYTES: usize = 16 << 20;

pub(super) fn call(function: F, values: &[&Value]) -> Result {
    let (subject, second) = (text(values[0]), || text(values[1]));
    let number = |index: usize| int(values[index]);
    let length = || subject.chars().count() as i64;
    let is_trimmed = |character| second().contains::<char>(character);
    Ok(match function {
        F::Concat => {
            check_size(values.iter().map(|value| text(value).len()).sum())?;
            string(values.iter().map(|value| text(value)).collect())
        }
        F::Upper => string(subject.to_uppercase()),
        F::Lower => string(subject.to_lowercase()),
        F::InitCap => string(capitalize_words(subject)),
        F::Reverse => string(subject.chars().rev().collect()),
        F::CharLength => Value::Int(length()),
        F::Trim => subject.trim_matches(is_trimmed).into(),
        F::LTrim => subject.trim_start_matches(is_trimmed).into(),
        F::RTrim => subject.trim_end_matches(is_trimmed).into(),
        F::Substring => {
            let start = if number(1) < 0 {
                length() + number(1)
            } else {
                number(1).max(1) - 1
            };
            match values.get(2).map_or(i64::MAX, |count| int(count)) {
                ..0 => Value::Null,
                _ if start < 0 => "".into(),
                count => split(split(subject, start).1, count).0.into(),
            }
        }
        F::Left => split(subject, number(1)).0.into(),
        F::Right => split(subject, length().saturating_sub(number(1))).1.into(),
        F::LPad | F::RPad if number(1) < 0 || text(values[2]).is_empty() => Value::Null,
        F::LPad | F::RPad => {
            let missing = (number(1) - length()).max(0) as usize;
            check_size(missing)?;
            let padding: String = text(values[2]).chars().cycle().take(missing).collect();
            let kept = split(subject, number(1)).0;
            string(if function == F::LPad {
                padding + kept
            } else {
                kept.to_owned() + &padding
            })
        }
        F::Repeat => {
            let count = number(1).max(0) as usize;
            check_size(subject.len().saturating_mul(count))?;
            string(subject.repeat(count))
        }
        F::Replace => {
            check_size(subject.matches(second()).count() * text(values[2]).len())?;
            string(subject.replace(second(), text(values[2])))
        }
        F::Position => {
            let skipped = values.get(2).map_or(1, |start| int(start)).max(1) - 1;
            let (before, rest) = split(second(), skipped);
            let found = rest
                .find(subject)
                .map(|offset| &second()[..before.len() + offset]);
            Value::Int(found.map_or(0, |before| before.chars().count() as i64 + 1))
        }
        F::SplitIndex => {
            let index = usize::try_from(number(2))
                .ok()
                .filter(|_| !subject.is_empty());
            index
                .and_then(|index| subject.split(second()).nth(index))
                .map_or(Value::Null, Value::from)
        }
        F::Split => {
            let parts = subject
                .split(second())
                .filter(|part| !part.is_empty() || !second().is_empty());
            Value::List(parts.map(Value::from).collect())
        }
        F::StartsWith => Value::Bool(subject.starts_with(second())),
        F::EndsWith => Value::Bool(subject.ends_with(second())),
        F::Md5 => hexadecimal(&<md5::Md5 as md5::Digest>::digest(subject)),
        F::Sha256 => hexadecimal(&<sha2::Sha256 as sha2::Digest>::digest(subject)),
        F::JsonValue => json_value(subject, &values[1..]).map_or(Value::Null, string),
        _ => unreachable!("{function:?} is not a string function"),
    })
}

pub(super) fn concat_with_separator(values: &[Value]) -> Value {
    let parts: Vec<_> = values[1..].iter().filter_map(Value::as_str).collect();
    values[0]
        .as_str()
        .map_or(Value::Null, |separator| string(parts.join(separator)))
}

pub(super) fn check_size(bytes: usize) -> Result<()> {
    if bytes > MAX_RESULT_BYTES {
        return Err(EvalError(format!(
            "a string function's result would exceed {} MiB",
            MAX_RESULT_BYTES >> 20
        )));
    }
    Ok(())
}

/// Splits after a number of characters, which is clamped to the text.
fn split(text: &str, characters: i64) -> (&str, &str) {
    let boundary = text.char_indices().nth(characters.max(0) as usize);
    text.split_at(boundary.map_or(text.len(), |(offset, _)| offset))
}

fn capitalize_words(text: &str) -> String {
    let mut in_word = false;
    let convert = |character: char| {
        if std::mem::replace(&mut in_word, character.is_ascii_alphanumeric()) {
            character.to_ascii_lowercase()
        } else {
            character.to_ascii_uppercase()
        }
    };
    text.chars().map(convert).collect()
}

fn hexadecimal(bytes: &[u8]) -> Value {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    string(
        digits
            .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
            .collect(),
    )
}

/// Works on the JSON text, so that a number keeps all of its digits.
fn json_value(document: &str, path: &[&Value]) -> Option<String> {
    let mut current: &RawValue = serde_json::from_str(document).ok()?;
    for step in path {
        current = match step.as_str() {
            Some(name) => serde_json::from_str::<BTreeMap<String, &RawValue>>(current.get())
                .ok()?
                .get(name)?,
            None => serde_json::from_str::<Vec<&RawValue>>(current.get())
                .ok()?
                .get(int(step) as usize)?,
        };
    }
    match current.get().bytes().next()? {
        b'{' | b'[' | b'n' => None,
        b'"' => serde_json::from_str(current.get()).ok(),
        _ => Some(current.get().to_owned()),
    }
}
