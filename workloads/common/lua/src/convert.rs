//! What the libraries need to know about Lua values.

use mlua::{Result, Table, Value};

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
