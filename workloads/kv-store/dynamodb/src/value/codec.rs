//! The stored form of an item: a format version, then tagged values with varint lengths.

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};

use super::{Item, MAX_DEPTH, Number, Value};
use crate::error::{Error, Result};

const FORMAT: u8 = 1;

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const STRING: u8 = 3;
const NUMBER: u8 = 4;
const BINARY: u8 = 5;
const SET: u8 = 6;
const LIST: u8 = 7;
const MAP: u8 = 8;

pub fn encode(item: &Item) -> Bytes {
    let mut out = vec![FORMAT];
    put_map(item.iter(), &mut out);
    out.into()
}

/// Encodes an item with a label that [`decode`] ignores. The label is written as
/// an earlier value of the first attribute, which the real value replaces.
pub fn encode_labeled(item: &Item, label: &[u8]) -> Bytes {
    let label = Value::Binary(label.to_vec());
    let replaced = item.keys().next().map(|name| (name, &label));
    let members = Vec::from_iter(replaced.into_iter().chain(item));
    let mut out = vec![FORMAT];
    put_map(members.into_iter(), &mut out);
    out.into()
}

pub fn decode(bytes: &[u8]) -> Result<Item> {
    if let Some(mut rest) = bytes.strip_prefix(&[FORMAT])
        && let Some(item) = take_map(&mut rest, 0)
        && rest.is_empty()
    {
        return Ok(item);
    }
    Err(Error::internal(
        "A stored item is corrupt, or has a newer format than this member reads",
    ))
}

fn put_map<'a>(members: impl ExactSizeIterator<Item = (&'a String, &'a Value)>, out: &mut Vec<u8>) {
    encode_varint(members.len() as u64, out);
    for (name, value) in members {
        encode_varint(name.len() as u64, out);
        out.extend_from_slice(name.as_bytes());
        put_value(value, out);
    }
}

fn put_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(NULL),
        Value::Bool(false) => out.push(FALSE),
        Value::Bool(true) => out.push(TRUE),
        Value::String(text) => put_scalar(STRING, text.as_bytes(), out),
        Value::Number(number) => put_scalar(NUMBER, number.as_bytes(), out),
        Value::Binary(bytes) => put_scalar(BINARY, bytes, out),
        Value::Set(_, elements) => put_elements(SET, elements.iter(), out),
        Value::List(elements) => put_elements(LIST, elements.iter(), out),
        Value::Map(members) => {
            out.push(MAP);
            put_map(members.iter(), out);
        }
    }
}

fn put_scalar(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn put_elements<'a>(
    tag: u8,
    elements: impl ExactSizeIterator<Item = &'a Value>,
    out: &mut Vec<u8>,
) {
    out.push(tag);
    encode_varint(elements.len() as u64, out);
    elements.for_each(|element| put_value(element, out));
}

fn take_map(input: &mut &[u8], depth: usize) -> Option<Item> {
    (0..decode_varint(input).ok()?)
        .map(|_| Some((take_string(input)?, take_value(input, depth)?)))
        .collect()
}

fn take_elements(input: &mut &[u8], depth: usize) -> Option<Vec<Value>> {
    (0..decode_varint(input).ok()?)
        .map(|_| take_value(input, depth))
        .collect()
}

fn take_value(input: &mut &[u8], depth: usize) -> Option<Value> {
    // The elements of a set are one level below the deepest document.
    if depth > MAX_DEPTH + 1 {
        return None;
    }
    Some(match *input.split_off_first()? {
        NULL => Value::Null,
        FALSE => Value::Bool(false),
        TRUE => Value::Bool(true),
        STRING => Value::String(take_string(input)?),
        NUMBER => Value::Number(Number::from_bytes(take_bytes(input)?)?),
        BINARY => Value::Binary(take_bytes(input)?.to_vec()),
        SET => {
            let elements = take_elements(input, depth + 1)?;
            Value::Set(
                elements.first()?.scalar()?.0,
                elements.into_iter().collect(),
            )
        }
        LIST => Value::List(take_elements(input, depth + 1)?),
        MAP => Value::Map(take_map(input, depth + 1)?),
        _ => return None,
    })
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(decode_varint(input).ok()?).ok()?;
    input.split_off(..length)
}

fn take_string(input: &mut &[u8]) -> Option<String> {
    str::from_utf8(take_bytes(input)?).ok().map(str::to_owned)
}
