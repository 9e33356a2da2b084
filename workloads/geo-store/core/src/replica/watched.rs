//! The keys that Redis clients `WATCH`. A key keeps its version until it changes or is forgotten.

use std::collections::BTreeMap;

use crate::causal::Actor;

/// A key is remembered while at least this many others are watched after it.
const GENERATION_KEYS: usize = 1 << 15;

/// Versions by the key's hash.
pub struct WatchedKeys {
    recent: BTreeMap<u64, u64>,
    older: BTreeMap<u64, u64>,
    last_version: u64,
}

impl WatchedKeys {
    /// Versions start at a random number, so that those of another process do not match.
    pub fn new(actor: Actor) -> Self {
        Self {
            recent: BTreeMap::new(),
            older: BTreeMap::new(),
            last_version: crate::ring::hash(&actor.to_be_bytes()) >> 1,
        }
    }

    pub fn version(&mut self, hash: u64) -> u64 {
        if self.recent.len() >= GENERATION_KEYS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.last_version += 1;
        let version = self.older.remove(&hash).unwrap_or(self.last_version);
        *self.recent.entry(hash).or_insert(version)
    }

    pub fn forget(&mut self, hash: u64) {
        self.recent.remove(&hash);
        self.older.remove(&hash);
    }

    pub fn clear(&mut self) {
        self.recent.clear();
        self.older.clear();
    }
}
