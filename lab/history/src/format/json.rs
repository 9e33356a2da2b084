//! Parses Jepsen's events from JSON objects, as elle-cli reads them.

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Deserializer, Value};

use super::numbers::normalize_numbers;

/// Whether a text begins with a JSON object. The keys of an event in EDN are keywords.
pub(super) fn opens_object(text: &str) -> bool {
    let fields = text.trim_start().strip_prefix('{');
    fields.is_some_and(|fields| fields.trim_start().starts_with('"'))
}

/// Whether a file's first line is in the lab's JSON Lines, and not an event or a part of one.
pub(super) fn is_lab_line(line: &str) -> bool {
    opens_object(line)
        && match serde_json::from_str::<Value>(line) {
            Ok(object) => object["type"].is_null() || !object["outcome"].is_null(),
            Err(error) => !error.is_eof() && !line.contains("\"type\""),
        }
}

/// Takes one event from the beginning of `rest`.
pub(super) fn next_value(rest: &mut &str) -> Result<Value> {
    let text = *rest;
    let mut values = Deserializer::from_str(text).into_iter::<Value>();
    let mut event = values
        .next()
        .context("expected an event")?
        .map_err(|error| {
            // The parser counts from the event, and the caller names the line in the file.
            let place = format!(" at line {} column {}", error.line(), error.column());
            anyhow!("malformed JSON: {}", error.to_string().replace(&place, ""))
        })?;
    *rest = &text[values.byte_offset()..];
    ensure!(
        !event["type"].is_null() || event["outcome"].is_null(),
        "the lab's own format has one operation on each line; convert the file with `jq -c`"
    );
    for field in ["process", "key", "value", "time"] {
        if let Some(value) = event.get_mut(field) {
            normalize_numbers(value).context(field)?;
        }
    }
    Ok(event)
}
