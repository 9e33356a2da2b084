//! String functions. Positions and lengths count characters.

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use quorate_stream_sql::{Function as F, Value};

use super::size::check_size;
use super::{EvalError, Result, int, string, text, url};

/// Bounds the parts of a split text, each of which takes about 64 bytes even if it is empty.
const MAX_PARTS: usize = 500_000;

/// Like Java's decoder, this accepts input without padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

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
            Value::List(collect_parts(parts)?.into_iter().map(Value::from).collect())
        }
        F::StartsWith => Value::Bool(subject.starts_with(second())),
        F::EndsWith => Value::Bool(subject.ends_with(second())),
        F::Ascii => Value::Int(
            subject
                .bytes()
                .next()
                .map_or(0, |byte| byte.cast_signed().into()),
        ),
        F::Hex => {
            check_size(subject.len() * 2)?;
            string(text(&hexadecimal(subject.as_bytes())).to_ascii_uppercase())
        }
        F::Sha1 => hexadecimal(&sha1_smol::Sha1::from(subject).digest().bytes()),
        F::Md5 => hexadecimal(&<md5::Md5 as md5::Digest>::digest(subject)),
        F::Sha256 => hexadecimal(&<sha2::Sha256 as sha2::Digest>::digest(subject)),
        F::Sha2 => match number(1) {
            224 => hexadecimal(&<sha2::Sha224 as sha2::Digest>::digest(subject)),
            256 => hexadecimal(&<sha2::Sha256 as sha2::Digest>::digest(subject)),
            384 => hexadecimal(&<sha2::Sha384 as sha2::Digest>::digest(subject)),
            512 => hexadecimal(&<sha2::Sha512 as sha2::Digest>::digest(subject)),
            _ => unreachable!("the planner checked the length"),
        },
        F::ToBase64 => {
            check_size(subject.len().div_ceil(3) * 4)?;
            string(BASE64.encode(subject))
        }
        F::FromBase64 => BASE64
            .decode(subject)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .map(string)
            .ok_or_else(|| EvalError("FROM_BASE64 needs UTF-8 text in Base64".to_owned()))?,
        F::ParseUrl => url::part(subject, second(), values.get(2).copied().map(text))
            .map_or(Value::Null, Value::from),
        F::UrlDecode => url::decode(subject).map_or(Value::Null, string),
        F::UrlEncode => string(url::encode(subject)?),
        _ => unreachable!("{function:?} is not a string function"),
    })
}

pub(super) fn from_integer(function: F, number: i64) -> Value {
    string(match function {
        F::Hex => format!("{number:X}"),
        F::Bin => format!("{number:b}"),
        _ if number < 0 => String::new(),
        _ => char::from(number as u8).to_string(),
    })
}

pub(super) fn concat_with_separator(values: &[Value]) -> Result {
    values[0].as_str().map_or(Ok(Value::Null), |separator| {
        join(&values[1..], separator, None)
    })
}

pub(super) fn join(elements: &[Value], separator: &str, for_null: Option<&str>) -> Result {
    let parts: Vec<_> = elements
        .iter()
        .filter_map(|element| element.as_str().or(for_null))
        .collect();
    let separators = parts.len().saturating_sub(1) * separator.len();
    check_size(separators + parts.iter().map(|part| part.len()).sum::<usize>())?;
    Ok(string(parts.join(separator)))
}

pub(super) fn collect_parts<'a>(parts: impl Iterator<Item = &'a str>) -> Result<Vec<&'a str>> {
    let parts: Vec<_> = parts.take(MAX_PARTS + 1).collect();
    if parts.len() > MAX_PARTS {
        return Err(EvalError(format!(
            "a string would be split into more than {MAX_PARTS} parts"
        )));
    }
    Ok(parts)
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
