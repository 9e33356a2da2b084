//! Reads Jepsen's events from a sequence of maps, in EDN or in JSON.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::events::{Event, Pairing, text_of};
use crate::history::History;

/// Reads a sequence of maps, which may be inside one vector or list.
pub(super) fn read(text: &str, next_value: fn(&mut &str) -> Result<Value>) -> Result<History> {
    let place = |rest: &str| {
        let before = &text[..text.len() - rest.len()];
        format!("line {}", before.matches('\n').count() + 1)
    };
    let mut rest = skip_blanks(text);
    let closing = match rest.chars().next() {
        Some('[') => Some(']'),
        Some('(') => Some(')'),
        _ => None,
    };
    if closing.is_some() {
        rest = skip_blanks(&rest[1..]);
    }
    let mut pairing = Pairing::default();
    while !rest.is_empty() && rest.chars().next() != closing {
        let start = rest;
        let added = next_value(&mut rest)
            .and_then(to_event)
            .and_then(|event| pairing.add(event));
        added.with_context(|| place(start))?;
        rest = skip_blanks(rest);
    }
    if let Some(closing) = closing {
        ensure!(
            !rest.is_empty(),
            "{}: the final `{closing}` is missing",
            place(rest)
        );
        rest = skip_blanks(&rest[1..]);
        ensure!(
            rest.is_empty(),
            "{}: text after the final `{closing}`",
            place(rest)
        );
    }
    Ok(pairing.finish())
}

fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if !text.starts_with(';') {
            return text;
        }
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }
}

fn to_event(mut value: Value) -> Result<Event> {
    ensure!(
        value.is_object(),
        "expected an operation; the formats are JSON Lines, Elle's JSON, and Jepsen's \
         history.edn, history.txt and log lines"
    );
    // Elle does not require a function.
    if value["f"].is_null() && value["value"][0].is_array() {
        value["f"] = "txn".into();
    }
    if value["process"] == "nemesis" {
        value["f"] = text_of(value["f"].take()).into();
    }
    Ok(serde_json::from_value(value)?)
}
