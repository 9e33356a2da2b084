//! Tracks the keys of at-least-once tables that a failed attempt may leave with a wrong row.

use std::collections::{BTreeMap, BTreeSet};

/// A topic and a primary key.
pub type Key = (String, i64);

#[derive(Default)]
pub struct Upserts {
    /// The last checkpoint at each key's latest write in this attempt.
    written: BTreeMap<Key, u64>,
    /// Keys with a write that arrived after its attempt had ended, and may replace a newer row.
    pub delayed: BTreeSet<Key>,
    /// Keys whose latest write may be from an aborted epoch.
    pub aborted: BTreeSet<Key>,
}

impl Upserts {
    pub fn on_write(&mut self, key: Key, checkpoint: u64, is_delayed: bool) {
        if is_delayed {
            self.delayed.insert(key);
        } else {
            self.aborted.remove(&key);
            self.written.insert(key, checkpoint);
        }
    }

    pub fn on_restart(&mut self, checkpoint: u64) {
        for (key, written_after) in std::mem::take(&mut self.written) {
            // The aborted epoch began before the last checkpoint completed.
            if written_after + 1 >= checkpoint {
                self.aborted.insert(key);
            }
        }
    }
}
