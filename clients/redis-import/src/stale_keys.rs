//! Tracks the keys that must be copied from the source again, because a write was not replayed.
//!
//! Such a copy is ahead of the replication stream. It was read between two offsets: it includes the
//! writes up to the first, none after the second, and an unknown part of those between.

use std::collections::{BTreeSet, HashMap};

/// A database and a name.
pub(crate) type Key = (u64, Vec<u8>);

/// The source's offsets before and after a read.
#[derive(Clone, Copy)]
pub(crate) struct ReadWindow {
    pub before: u64,
    pub after: u64,
}

#[derive(Default)]
pub(crate) struct StaleKeys {
    stale: BTreeSet<Key>,
    ahead: HashMap<Key, ReadWindow>,
}

impl StaleKeys {
    pub fn keys(&self) -> &BTreeSet<Key> {
        &self.stale
    }

    pub fn mark(&mut self, keys: &[Key]) {
        for key in keys {
            self.ahead.remove(key);
            self.stale.insert(key.clone());
        }
    }

    pub fn on_copied(&mut self, key: Key, window: ReadWindow) {
        self.stale.remove(&key);
        self.ahead.insert(key, window);
    }

    /// Whether the target has these keys as they were just before the write that ends at `offset`.
    /// If not, they become stale, unless they all include the write already.
    pub fn admit(&mut self, keys: &[Key], offset: u64) -> bool {
        let is_current = |key| {
            !self.stale.contains(key) && self.ahead.get(key).is_none_or(|it| it.after < offset)
        };
        if keys.iter().all(is_current) {
            return true;
        }
        let has_write = |key| self.ahead.get(key).is_some_and(|it| offset <= it.before);
        if !keys.iter().all(has_write) {
            self.mark(keys);
        }
        false
    }

    /// Forgets the copies that the stream has caught up with.
    pub fn advance(&mut self, offset: u64) {
        self.ahead.retain(|_, window| window.after > offset);
    }

    /// After a failover, a copy may include writes that the new primary never got.
    pub fn on_reconnect(&mut self) {
        self.stale.extend(self.ahead.drain().map(|(key, _)| key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_replayed_only_on_the_state_before_it() {
        let keys = [(0, b"copied".to_vec()), (0, b"other".to_vec())];
        // The number of keys and the offset of a write; whether it is replayed; the stale keys.
        for (count, offset, is_replayed, stale_count) in [
            (1, 10, false, 0),
            (1, 11, false, 1),
            (1, 20, false, 1),
            (1, 21, true, 0),
            (2, 10, false, 2),
            (2, 21, true, 0),
        ] {
            let mut stale = StaleKeys::default();
            stale.mark(&keys[..1]);
            assert!(!stale.admit(&keys[..1], 5));
            stale.on_copied(
                keys[0].clone(),
                ReadWindow {
                    before: 10,
                    after: 20,
                },
            );
            stale.advance(offset - 1);
            assert_eq!(stale.admit(&keys[..count], offset), is_replayed);
            assert_eq!(stale.keys().len(), stale_count);
        }
    }
}
