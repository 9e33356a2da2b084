//! Describes the differences between two JSON values, one line each.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::sql::statements;

/// Longer text is truncated.
const MAX_TEXT_CHARS: usize = 60;
/// How much of a truncated text is shown before the first difference.
const CONTEXT_CHARS: usize = 20;
/// Lists whose items mean nothing alone.
const WHOLE_LISTS: [&str; 2] = ["args", "command"];

pub(super) struct Lines {
    /// Whether the values are secret.
    pub hides_values: bool,
    pub lines: Vec<String>,
}

impl Lines {
    pub fn compare(&mut self, path: &str, before: &Value, after: &Value) {
        if before == after {
            return;
        }
        let count = self.lines.len();
        let both = |is: fn(&Value) -> bool| [before, after].iter().all(|it| is(it) || it.is_null());
        if both(Value::is_object) {
            for name in keys(before, after) {
                self.compare(&child(path, name), &before[name], &after[name]);
            }
            // In a list item, an empty map can mean something else than none.
            if !path.contains('[') {
                return;
            }
        } else if self.hides_values {
            self.lines.push(format!("{path} changed"));
        } else if both(Value::is_array) && !WHOLE_LISTS.iter().any(|it| path.ends_with(it)) {
            self.compare_lists(path, items(before), items(after));
        } else if both(Value::is_string) && path == "sql" {
            let [old, new] = [before, after].map(|it| statements(it.as_str().unwrap_or_default()));
            self.compare_items(path, old, new);
            if self.lines.len() == count {
                self.lines
                    .push(format!("{path} changed only in comments or white space"));
            }
        }
        if self.lines.len() == count {
            let [old, new] = excerpts(before, after);
            self.lines.push(format!("{path} {old} -> {new}"));
        }
    }

    fn compare_lists(&mut self, path: &str, before: &[Value], after: &[Value]) {
        // An inner list, such as a user's ACLs, has small items that a name does not identify.
        let named = by_name(before).zip(by_name(after));
        let Some((old, new)) = named.filter(|_| !path.contains('[')) else {
            let [old, new] = [before, after].map(|it| it.iter().map(inline).collect());
            return self.compare_items(path, old, new);
        };
        for name in old.keys().filter(|it| !new.contains_key(*it)) {
            self.lines.push(format!("{path}[{name}] removed"));
        }
        for (name, item) in &new {
            let path = format!("{path}[{name}]");
            match old.get(name) {
                Some(earlier) => self.compare(&path, earlier, item),
                None => self.add_item(&path, item),
            }
        }
        let [old_order, new_order] = [before, after].map(|list| {
            let names = list.iter().filter_map(|it| it["name"].as_str());
            Vec::from_iter(names.filter(|it| old.contains_key(it) && new.contains_key(it)))
        });
        if old_order != new_order {
            self.lines.push(format!("{path} reordered"));
        }
    }

    /// One line with the item's plain fields, then the lines of its maps and lists.
    fn add_item(&mut self, path: &str, item: &Value) {
        let fields = item.as_object().into_iter().flatten();
        let (nested, plain): (Vec<_>, Vec<_>) = fields
            .filter(|(name, _)| *name != "name")
            .partition(|(_, it)| it.is_object() || items(it).iter().any(Value::is_object));
        self.lines.push(if plain.is_empty() {
            format!("{path} added")
        } else {
            format!("{path} added: {}", inline_fields(plain))
        });
        for (name, value) in nested {
            self.compare(&child(path, name), &Value::Null, value);
        }
    }

    fn compare_items(&mut self, path: &str, before: Vec<String>, after: Vec<String>) {
        let (kept_before, removed) = split_common(&before, &after);
        let (kept_after, added) = split_common(&after, &before);
        self.lines
            .extend(removed.iter().map(|it| format!("{path} removed: {it}")));
        self.lines
            .extend(added.iter().map(|it| format!("{path} added: {it}")));
        if kept_before != kept_after {
            self.lines.push(format!("{path} reordered"));
        }
    }
}

/// The items that `other` has too, and the rest. Each repetition counts.
fn split_common<'a>(list: &'a [String], other: &[String]) -> (Vec<&'a String>, Vec<&'a String>) {
    let mut unmatched: Vec<_> = other.iter().collect();
    list.iter().partition(|item| {
        let found = unmatched.iter().position(|it| it == item);
        found.map(|index| unmatched.swap_remove(index)).is_some()
    })
}

/// `None` unless every item has a name of its own.
fn by_name(list: &[Value]) -> Option<BTreeMap<&str, &Value>> {
    let named = list.iter().map(|it| Some((it["name"].as_str()?, it)));
    let named: BTreeMap<_, _> = named.collect::<Option<_>>()?;
    (named.len() == list.len()).then_some(named)
}

/// The field names of both objects.
pub(super) fn keys<'a>(before: &'a Value, after: &'a Value) -> BTreeSet<&'a String> {
    let objects = [before, after].into_iter().filter_map(Value::as_object);
    objects.flat_map(|fields| fields.keys()).collect()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn child(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    }
}

/// A value on one line, in the flow style of YAML.
fn inline(value: &Value) -> String {
    match value {
        Value::Null => "unset".to_owned(),
        Value::String(text) => text.replace('\n', "\\n"),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Object(fields) => inline_fields(fields.iter().collect()),
        other => other.to_string(),
    }
}

fn inline_fields(mut fields: Vec<(&String, &Value)>) -> String {
    fields.sort_by_key(|it| it.0);
    let fields = fields
        .iter()
        .map(|(name, value)| format!("{name}: {}", inline(value)));
    format!("{{{}}}", Vec::from_iter(fields).join(", "))
}

/// Both values, truncated around their first difference.
fn excerpts(before: &Value, after: &Value) -> [String; 2] {
    let [old, new] = [before, after].map(|it| Vec::from_iter(inline(it).chars()));
    let common = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let start = if old.len().max(new.len()) > MAX_TEXT_CHARS {
        common.saturating_sub(CONTEXT_CHARS)
    } else {
        0
    };
    [old, new].map(|text| {
        let end = text.len().min(start + MAX_TEXT_CHARS);
        let mark = |is_cut: bool| if is_cut { "..." } else { "" };
        let shown = String::from_iter(&text[start..end]);
        format!("{}{shown}{}", mark(start > 0), mark(end < text.len()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn between(before: Value, after: Value) -> Vec<String> {
        let mut lines = Lines {
            hides_values: false,
            lines: Vec::new(),
        };
        lines.compare("", &before, &after);
        lines.lines
    }

    #[test]
    fn each_topic_config_user_and_acl_has_a_line() {
        let acl = |name: &str| json!({ "resource": "Topic", "name": name, "operations": ["Read"] });
        let before = json!({
            "declaredTopics": [
                { "name": "a", "partitions": 1, "configs": { "retention.ms": "2", "segment.ms": "3" } },
                { "name": "b" },
                { "name": "c" },
            ],
            "users": [{ "name": "ada", "acls": [acl("a"), acl("b")] }, { "name": "bob" }],
        });
        let after = json!({
            "declaredTopics": [
                { "name": "a", "partitions": 1, "configs": { "retention.ms": "1" } },
                { "name": "c", "configs": {} },
                { "name": "d", "partitions": 4, "configs": { "cleanup.policy": "compact" } },
            ],
            "deletedTopics": ["b", "e"],
            "users": [{ "name": "ada", "acls": [acl("a"), acl("d")] }, { "name": "eve", "acls": [acl("a")] }],
        });
        assert_eq!(
            between(before, after),
            [
                "declaredTopics[b] removed",
                "declaredTopics[a].configs.retention.ms 2 -> 1",
                "declaredTopics[a].configs.segment.ms 3 -> unset",
                "declaredTopics[c].configs unset -> {}",
                "declaredTopics[d] added: {partitions: 4}",
                "declaredTopics[d].configs.cleanup.policy unset -> compact",
                "deletedTopics added: b",
                "deletedTopics added: e",
                "users[bob] removed",
                "users[ada].acls removed: {name: b, operations: [Read], resource: Topic}",
                "users[ada].acls added: {name: d, operations: [Read], resource: Topic}",
                "users[eve] added",
                "users[eve].acls added: {name: a, operations: [Read], resource: Topic}",
            ]
        );
    }

    #[test]
    fn each_statement_has_a_whole_line() {
        let table =
            "CREATE TABLE a (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1')";
        let script = |limit: u8| json!({ "sql": format!("{table};\nINSERT INTO b\n  SELECT n FROM a WHERE n > {limit};") });
        assert_eq!(
            between(script(1), script(2)),
            [
                "sql removed: INSERT INTO b SELECT n FROM a WHERE n > 1",
                "sql added: INSERT INTO b SELECT n FROM a WHERE n > 2",
            ]
        );
        assert_eq!(
            between(json!({}), json!({ "sql": table })),
            [format!("sql added: {table}")]
        );
    }

    #[test]
    fn every_change_is_visible() {
        let long = "é".repeat(100);
        let context = "é".repeat(CONTEXT_CHARS);
        let (a, b) = (json!({ "name": "a" }), json!({ "name": "b" }));
        for (field, before, after, expected) in [
            ("list", json!([a, b]), json!([b, a]), "list reordered"),
            ("list", json!([1, 2]), json!([2, 1]), "list reordered"),
            ("list", json!([a]), json!([a, a]), "list added: {name: a}"),
            ("list", Value::Null, json!([]), "list unset -> []"),
            (
                "args",
                json!(["-n", "1"]),
                json!(["-n"]),
                "args [-n, 1] -> [-n]",
            ),
            (
                "sql",
                json!("A;"),
                json!(" A; -- b"),
                "sql changed only in comments or white space",
            ),
            (
                "text",
                json!(long),
                json!(format!("{long}!")),
                &format!("text ...{context} -> ...{context}!"),
            ),
        ] {
            assert_eq!(
                between(json!({ field: before }), json!({ field: after })),
                [expected]
            );
        }
    }
}
