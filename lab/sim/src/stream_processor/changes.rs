//! A table whose changes arrive as Debezium's events, including truncates and placeholders.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::input::{Class, Record};

const PLACEHOLDER: &str = "__debezium_unavailable_value";
/// The number of different values in the column `tag`.
const TAGS: i64 = 5;

/// The `tag` and the `id` of each key's row after these events.
pub fn table(events: &[Record]) -> BTreeMap<i64, (i64, i64)> {
    let mut rows = BTreeMap::<i64, (i64, i64)>::new();
    for event in events {
        match event.class {
            Class::Truncate => rows.clear(),
            Class::Delete => {
                rows.remove(&event.key);
            }
            Class::Placeholder => {
                rows.get_mut(&event.key).expect("the row exists").1 = event.id;
            }
            _ => {
                rows.insert(event.key, (event.id % TAGS, event.id));
            }
        }
    }
    rows
}

/// Draws the type of the event that follows `events`.
pub fn draw_class(events: &[Record], key: i64, rng: &mut Rng) -> Class {
    match rng.u8(..12) {
        0 => Class::Truncate,
        1..3 => Class::Delete,
        3..6 if table(events).contains_key(&key) => Class::Placeholder,
        _ => Class::OnTime,
    }
}

/// The value of an event's record.
pub fn encode(event: &Record) -> String {
    let Record { id, key, .. } = event;
    let update =
        |tag: &str| format!(r#"{{"op":"u","after":{{"id":{id},"k":{key},"tag":"{tag}"}}}}"#);
    match event.class {
        Class::Truncate => r#"{"op":"t"}"#.into(),
        Class::Delete => format!(r#"{{"op":"d","before":{{"k":{key}}}}}"#),
        Class::Placeholder => update(PLACEHOLDER),
        _ => update(&(id % TAGS).to_string()),
    }
}
