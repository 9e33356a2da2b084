//! The store's recent changes, from which watches resume.

use std::collections::VecDeque;

use serde_json::{Value, json};

use super::object::ObjectKey;

/// A client that falls further behind must list again.
const MAX_BYTES: usize = 2 << 20;

#[derive(Debug, Default)]
pub(super) struct History {
    /// The resourceVersion, the object, and its watch event as a line of JSON.
    changes: VecDeque<(u64, ObjectKey, String)>,
    bytes: usize,
    /// Every change after this version is kept.
    compacted: u64,
}

impl History {
    pub fn starting_at(compacted: u64) -> Self {
        Self {
            compacted,
            ..Self::default()
        }
    }

    pub fn push(&mut self, version: u64, key: ObjectKey, event_type: &str, object: &Value) {
        while self.bytes > MAX_BYTES
            && let Some((version, _, line)) = self.changes.pop_front()
        {
            self.bytes -= line.len();
            self.compacted = version;
        }
        let line = format!("{{\"type\":{},\"object\":{object}}}\n", json!(event_type));
        self.bytes += line.len();
        self.changes.push_back((version, key, line));
    }

    /// The selected events after `version`; `None` if some may have been dropped.
    pub fn after(&self, version: u64, selects: impl Fn(&ObjectKey) -> bool) -> Option<String> {
        let first = self.changes.partition_point(|(at, ..)| *at <= version);
        let selected = self
            .changes
            .range(first..)
            .filter(|(_, key, _)| selects(key));
        (version >= self.compacted).then(|| selected.map(|(.., line)| line.as_str()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_expires_once_a_later_change_is_dropped() {
        let mut history = History::starting_at(1);
        for (version, bytes) in [(2, MAX_BYTES), (3, 1), (4, 1)] {
            history.push(
                version,
                ObjectKey::new("pods", "a", "b"),
                "ADDED",
                &json!("x".repeat(bytes)),
            );
        }
        let count = |version| {
            history
                .after(version, |_| true)
                .map(|text| text.lines().count())
        };
        assert_eq!([1, 2, 3, 4].map(count), [None, Some(2), Some(1), Some(0)]);
    }
}
