//! JSON functions. They work on the text, so that a number keeps all of its digits.

use std::collections::BTreeMap;

use quorate_stream_sql::{DataType, Function as F, JsonOptions, Value};
use serde_json::value::RawValue;

use super::size::check_size;
use super::{Result, int, string, text};
use crate::json_writer::write_value;

/// Bounds the recursion of `JSON_QUERY`.
const MAX_DEPTH: usize = 100;

pub(super) fn call(function: F, document: &str, path: &[&Value]) -> Result {
    let found = find(document, path).filter(|json| *json != "null");
    if function == F::JsonExists {
        return Ok(Value::Bool(found.is_some()));
    }
    let result = found.and_then(|json| match (function, json.as_bytes()[0]) {
        (F::JsonQuery, b'{' | b'[') => normalize(json, 0),
        (F::JsonQuery, _) | (_, b'{' | b'[') => None,
        (_, b'"') => serde_json::from_str(json).ok(),
        _ => Some(json.to_owned()),
    });
    check_size(result.as_ref().map_or(0, String::len))?;
    Ok(result.map_or(Value::Null, string))
}

pub(super) fn object(values: &[Value]) -> Result {
    let (mut members, mut size) = (BTreeMap::new(), 0);
    for member in values[1..].as_chunks::<3>().0 {
        let json = match member[1].as_str() {
            None if values[0] == Value::Bool(true) => continue,
            None => "null".to_owned(),
            Some(value @ ("NaN" | "Infinity" | "-Infinity")) => quote(value),
            Some(value) if member[2] == Value::Bool(true) => quote(value),
            Some(json) => json.to_owned(),
        };
        let name = text(&member[0]);
        let entry = format!("{}:{json}", quote(name));
        size += entry.len() + 1;
        check_size(size + 1)?;
        members.insert(name, entry);
    }
    Ok(string(format!(
        "{{{}}}",
        Vec::from_iter(members.into_values()).join(",")
    )))
}

pub(super) fn array(values: &[Value]) -> Result {
    let for_null = (values[0] != Value::Bool(true)).then_some("null");
    let elements = super::strings::join(&values[1..], ",", for_null)?;
    Ok(string(format!("[{}]", text(&elements))))
}

pub(super) fn serialize(value: &Value, data_type: &DataType) -> Result {
    let options = JsonOptions {
        iso_8601: true,
        ..JsonOptions::default()
    };
    let mut json = Vec::new();
    write_value(value, data_type, &options, &mut json);
    check_size(json.len())?;
    Ok(normalize(&String::from_utf8_lossy(&json), 0).map_or(Value::Null, string))
}

fn find<'a>(document: &'a str, path: &[&Value]) -> Option<&'a str> {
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
    Some(current.get())
}

/// Removes white space and sorts members by name, as Flink does.
fn normalize(json: &str, depth: usize) -> Option<String> {
    let child = |value: &RawValue| normalize(value.get(), depth + 1);
    Some(match json.as_bytes()[0] {
        _ if depth > MAX_DEPTH => return None,
        b'{' => {
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
            let parts: Option<Vec<_>> = members
                .into_iter()
                .map(|(name, value)| Some(format!("{}:{}", quote(&name), child(value)?)))
                .collect();
            format!("{{{}}}", parts?.join(","))
        }
        b'[' => {
            let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
            let parts: Option<Vec<_>> = elements.into_iter().map(child).collect();
            format!("[{}]", parts?.join(","))
        }
        b'"' => quote(&serde_json::from_str::<String>(json).ok()?),
        _ => json.to_owned(),
    })
}

fn quote(text: &str) -> String {
    serde_json::to_string(text).expect("a string is serializable")
}
