//! The order of the clients that block on the same keys. Only the first one reads them, so idle
//! clients add no load, and one push does not make all of them try to pop.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// Tokio grants its locks in the order of the requests.
type Turn = tokio::sync::Mutex<()>;

/// By the hash of the stored keys.
#[derive(Default)]
pub struct Turns(Mutex<HashMap<u64, Weak<Turn>>>);

impl Turns {
    pub fn of(&self, keys: &[Vec<u8>]) -> Arc<Turn> {
        let mut turns = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if turns.len() == turns.capacity() {
            turns.retain(|_, turn| turn.strong_count() > 0);
        }
        let hash = turns.hasher().hash_one(keys);
        let entry = turns.entry(hash).or_default();
        let turn = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&turn);
        turn
    }
}
