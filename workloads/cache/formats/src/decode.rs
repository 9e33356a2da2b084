//! Decodes a value of any type.

use quorate_parser_guard::guard;

use crate::error::{RdbError, Result, check};
use crate::input::{Input, check_distinct, decimal, parse};
use crate::types::*;
use crate::value::Value;
use crate::{decode_stream, listpack, ziplist, zipmap};

/// Valkey's own RDB versions start here. Until 9.0 it wrote Redis's version 11.
pub(crate) const FIRST_VALKEY_VERSION: u16 = 80;

type Field = (Vec<u8>, Vec<u8>);

pub(crate) fn value(input: &mut Input<'_>, type_byte: u8, version: u16) -> Result<Value> {
    guard(|| unguarded_value(input, type_byte, version))?
}

fn unguarded_value(input: &mut Input<'_>, type_byte: u8, version: u16) -> Result<Value> {
    let is_valkey = version >= FIRST_VALKEY_VERSION;
    let value = match type_byte {
        STRING => Value::String(input.string()?),
        LIST => Value::List(input.sequence(Input::string)?),
        LIST_ZIPLIST => Value::List(ziplist::read(input)?),
        LIST_QUICKLIST => list(input.sequence(ziplist::read)?),
        LIST_QUICKLIST_2 => list(input.sequence(quicklist_node)?),
        SET => Value::Set(input.sequence(Input::string)?),
        SET_INTSET => Value::Set(intset(input)?),
        SET_LISTPACK => Value::Set(listpack::read(input)?),
        ZSET => Value::SortedSet(input.sequence(|it| Ok((it.string()?, text_score(it)?)))?),
        ZSET_2 => Value::SortedSet(
            input.sequence(|it| Ok((it.string()?, f64::from_le_bytes(it.array()?))))?,
        ),
        ZSET_ZIPLIST => sorted_set(ziplist::read(input)?)?,
        ZSET_LISTPACK => sorted_set(listpack::read(input)?)?,
        HASH => Value::Hash(input.sequence(field)?),
        HASH_ZIPMAP => Value::Hash(zipmap::read(input)?),
        HASH_ZIPLIST => Value::Hash(pairs(ziplist::read(input)?)?),
        HASH_LISTPACK => Value::Hash(pairs(listpack::read(input)?)?),
        STREAM | STREAM_2 | STREAM_3 => decode_stream::stream(input, type_byte)?,
        MODULE_2 => Value::Unsupported(format!("module type {}", skip_module_data(input)?)),
        VALKEY_HASH_2 if is_valkey => {
            volatile_hash(input.sequence(|it| Ok((field(it)?, it.millis()?)))?)
        }
        _ if is_valkey => return Err(RdbError::UnknownType(type_byte)),
        HASH_METADATA => {
            let earliest = input.millis()?;
            volatile_hash(input.sequence(|it| {
                // One more than the distance from the earliest expiry, or 0 for none.
                let distance = it.length()?.checked_sub(1);
                let expiry = distance.map_or(0, |distance| earliest.saturating_add(distance));
                Ok((field(it)?, expiry))
            })?)
        }
        HASH_LISTPACK_EX => {
            let _earliest_expiry = input.millis()?;
            volatile_hash(triples(listpack::read(input)?)?)
        }
        STREAM_4 | STREAM_5 => decode_stream::stream(input, type_byte)?,
        ARRAY => skip_array(input).map(|()| Value::Unsupported("arrays".into()))?,
        _ => return Err(RdbError::UnknownType(type_byte)),
    };
    match &value {
        Value::Set(members) => check_distinct(members.iter())?,
        Value::Hash(fields) => check_distinct(fields.iter().map(|(name, _)| name))?,
        Value::VolatileHash(_) => check_distinct(value.strings().step_by(2))?,
        Value::SortedSet(members) => {
            check(members.iter().all(|(_, score)| !score.is_nan()), "score")?;
            check_distinct(value.strings())?;
        }
        _ => {}
    }
    Ok(value)
}

fn list(nodes: Vec<Vec<Vec<u8>>>) -> Value {
    Value::List(nodes.into_iter().flatten().collect())
}

fn quicklist_node(input: &mut Input<'_>) -> Result<Vec<Vec<u8>>> {
    match input.length()? {
        1 => Ok(vec![input.string()?]),
        2 => listpack::read(input),
        _ => Err(RdbError::Invalid("quicklist node")),
    }
}

fn intset(input: &mut Input<'_>) -> Result<Vec<Vec<u8>>> {
    let bytes = input.string()?;
    let [width @ (2 | 4 | 8), 0, 0, 0, a, b, c, d, ref members @ ..] = bytes[..] else {
        return Err(RdbError::Invalid("intset"));
    };
    let count = u64::from(u32::from_le_bytes([a, b, c, d]));
    check(members.len() as u64 == count * u64::from(width), "intset")?;
    let members = members.chunks(width.into());
    members
        .map(|it| input.charge(0).map(|()| decimal(it)))
        .collect()
}

fn text_score(input: &mut Input<'_>) -> Result<f64> {
    match input.byte()? {
        253 => Ok(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => parse(&input.bytes(length.into())?),
    }
}

fn sorted_set(elements: Vec<Vec<u8>>) -> Result<Value> {
    let members = pairs(elements)?.into_iter();
    let members = members.map(|(member, score)| Ok((member, parse(&score)?)));
    members.collect::<Result<_>>().map(Value::SortedSet)
}

fn field(input: &mut Input<'_>) -> Result<Field> {
    Ok((input.string()?, input.string()?))
}

fn pairs(elements: Vec<Vec<u8>>) -> Result<Vec<Field>> {
    check(elements.len().is_multiple_of(2), "number of elements")?;
    let mut elements = elements.into_iter();
    Ok(std::iter::from_fn(|| elements.next().zip(elements.next())).collect())
}

fn triples(elements: Vec<Vec<u8>>) -> Result<Vec<(Field, u64)>> {
    check(elements.len().is_multiple_of(3), "number of elements")?;
    let mut elements = elements.into_iter();
    std::iter::from_fn(|| elements.next().zip(elements.next()).zip(elements.next()))
        .map(|(field, expiry)| Ok((field, parse(&expiry)?)))
        .collect()
}

/// A hash keeps its encoding after its last expiry is gone. An expiry of 0 means none.
fn volatile_hash(fields: Vec<(Field, u64)>) -> Value {
    if fields.iter().any(|(_, expiry)| *expiry != 0) {
        let fields = fields.into_iter().map(|((name, value), expiry)| {
            (
                name,
                value,
                (expiry != 0).then_some(expiry.min(i64::MAX as u64)),
            )
        });
        return Value::VolatileHash(fields.collect());
    }
    Value::Hash(fields.into_iter().map(|(field, _)| field).collect())
}

fn skip_array(input: &mut Input<'_>) -> Result<()> {
    let count = input.length()?;
    let has_insert_index = input.length()? != 0;
    input.skip_lengths(has_insert_index.into())?;
    for _ in 0..count {
        let _index = input.length()?;
        match input.length()? {
            0 | 3 => _ = input.string()?,
            1 | 2 => _ = input.array::<8>()?,
            _ => return Err(RdbError::Invalid("array element")),
        }
    }
    Ok(())
}

/// Skips what a module has saved, and returns the name of its type.
pub(crate) fn skip_module_data(input: &mut Input<'_>) -> Result<String> {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    // Nine characters of six bits, and a version.
    let id = input.length()?;
    let name = (1..=9).map(|at| char::from(ALPHABET[(id >> (64 - 6 * at)) as usize % 64]));
    loop {
        match input.length()? {
            0 => return Ok(name.collect()),
            1 | 2 => _ = input.length()?,
            3 => _ = input.array::<4>()?,
            4 => _ = input.array::<8>()?,
            5 => _ = input.string()?,
            _ => return Err(RdbError::Invalid("module data")),
        }
    }
}
