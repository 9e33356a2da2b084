//! Converts between Lua values and RESP, by the rules of Redis's Lua API.

use mlua::{Error, IntoLua, Lua, Result, Table, Value};
use quorate_resp::{Decimal, Reply, Request, double, integer};

use super::limits::{Abort, Limits};

/// How deep tables may nest in a reply, JSON or MessagePack.
pub(super) const MAX_DEPTH: usize = 128;
/// The most values that a library function returns.
pub(super) const MAX_VALUES: usize = 4000;

pub(super) fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}

/// The number of a table's entries, and its highest key if all keys are positive integers.
pub(super) fn shape(table: &Table) -> Result<(usize, Option<usize>)> {
    let (mut count, mut highest) = (0, Some(0));
    table.for_each(|key: Value, _: Value| {
        let index = number(&key).filter(|index| *index >= 1.0 && index.fract() == 0.0);
        highest = highest
            .zip(index)
            .map(|(highest, index)| (index as usize).max(highest));
        count += 1;
        Ok(())
    })?;
    Ok((count, highest))
}

/// Returns false if a value is neither a string nor a number.
pub(super) fn read_request(
    values: &[Value],
    request: &mut Request,
    limits: &Limits,
) -> Result<bool> {
    for value in values {
        match value {
            Value::String(text) => request.push(&text.as_bytes()),
            Value::Integer(number) => request.push(Decimal::of(*number).bytes()),
            Value::Number(number) => request.push(double::format(*number).as_bytes()),
            _ => return Ok(false),
        }
        limits.check_size(request.size() / 2)?;
    }
    Ok(true)
}

fn tagged(lua: &Lua, tag: &str, value: impl IntoLua) -> Result<Value> {
    lua.create_table_from([(tag, value)]).map(Value::Table)
}

/// Consumes one reply of the engine.
pub(super) fn read_reply(lua: &Lua, input: &mut &[u8]) -> Result<Value> {
    let end = input
        .iter()
        .position(|byte| *byte == b'\r')
        .ok_or_else(|| Error::runtime("the command gave no reply"))?;
    let (kind, line) = (input[0], &input[1..end]);
    *input = &input[end + 2..];
    let count = integer(line).unwrap_or(0);
    match kind {
        b':' => Ok(Value::Number(count as f64)),
        b'+' => tagged(lua, "ok", lua.create_string(line)?),
        b'-' => tagged(lua, "err", lua.create_string(line)?),
        b',' => tagged(
            lua,
            "double",
            String::from_utf8_lossy(line).parse::<f64>().ok(),
        ),
        b'_' => Ok(Value::Nil),
        _ if count < 0 => Ok(Value::Boolean(false)),
        b'$' | b'=' => {
            let (text, rest) = input.split_at(count as usize);
            *input = &rest[2..];
            lua.create_string(text).map(Value::String)
        }
        _ => {
            let table = lua.create_table()?;
            for index in 1..=count {
                let item = read_reply(lua, input)?;
                match kind {
                    b'%' => table.raw_set(item, read_reply(lua, input)?)?,
                    b'~' => table.raw_set(item, true)?,
                    _ => table.raw_set(index, item)?,
                }
            }
            match kind {
                b'%' => tagged(lua, "map", table),
                b'~' => tagged(lua, "set", table),
                _ => Ok(Value::Table(table)),
            }
        }
    }
}

/// The Redis error for a value that a script raised.
pub(super) fn error_text(error: &Value) -> String {
    match error {
        Value::String(text) => format!("ERR {}", text.to_string_lossy()),
        Value::Table(table) if let Ok(Value::String(text)) = table.raw_get("err") => {
            text.to_string_lossy()
        }
        _ => "ERR unknown error".into(),
    }
}

/// Writes a script's result. It calls no metamethods.
pub(super) fn write_reply(
    value: &Value,
    reply: &mut Reply<'_>,
    limits: &Limits,
    depth: usize,
) -> Result<()> {
    match value {
        Value::String(text) => reply.bulk(&text.as_bytes()),
        Value::Integer(number) => reply.integer(*number),
        Value::Number(number) => reply.integer(*number as i64),
        Value::Boolean(true) => reply.integer(1),
        Value::Table(_) if depth >= MAX_DEPTH => reply.error("ERR reached lua stack limit"),
        Value::Table(table) => write_table(table, reply, limits, depth + 1)?,
        _ => reply.null(),
    }
    if reply.omitted() > 0 {
        Err(limits.abort(Abort::Memory))
    } else {
        Ok(())
    }
}

fn write_table(table: &Table, reply: &mut Reply<'_>, limits: &Limits, depth: usize) -> Result<()> {
    limits.check()?;
    if let Value::String(text) = table.raw_get("err")? {
        reply.error(text.to_string_lossy());
    } else if let Value::String(text) = table.raw_get("ok")? {
        reply.simple(&text.to_string_lossy());
    } else if let Some(number) = number(&table.raw_get("double")?) {
        double::reply(reply, Some(number));
    } else if let Value::Table(map) = table.raw_get("map")? {
        reply.map(shape(&map)?.0);
        map.for_each(|key: Value, value: Value| {
            [key, value]
                .iter()
                .try_for_each(|it| write_reply(it, reply, limits, depth))
        })?;
    } else if let Value::Table(set) = table.raw_get("set")? {
        reply.set(shape(&set)?.0);
        set.for_each(|member: Value, _: Value| write_reply(&member, reply, limits, depth))?;
    } else {
        reply.array(table.sequence_values::<Value>().count());
        for item in table.sequence_values() {
            write_reply(&item?, reply, limits, depth)?;
        }
    }
    Ok(())
}
