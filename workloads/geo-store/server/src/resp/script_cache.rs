//! The sources of the scripts that a member has seen, by their SHA-1.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_geo_store_core::redis::script_sha;

/// The cache is emptied at this size.
const MAX_BYTES: usize = 4 << 20;
const ENTRY_OVERHEAD_BYTES: usize = 160;

#[derive(Default)]
struct Sources {
    by_sha: HashMap<Vec<u8>, Bytes>,
    bytes: usize,
}

/// The scripts that a member has seen recently.
#[derive(Default)]
pub struct ScriptCache(Mutex<Sources>);

impl ScriptCache {
    pub fn insert(&self, source: &[u8]) -> Bytes {
        let (sha, source) = (script_sha(source), Bytes::copy_from_slice(source));
        let mut sources = self.lock();
        if sources.bytes > MAX_BYTES {
            *sources = Sources::default();
        }
        if sources.by_sha.insert(sha.into(), source.clone()).is_none() {
            sources.bytes += source.len() + ENTRY_OVERHEAD_BYTES;
        }
        source
    }

    pub fn get(&self, sha: &[u8]) -> Option<Bytes> {
        self.lock().by_sha.get(sha).cloned()
    }

    pub fn clear(&self) {
        *self.lock() = Sources::default();
    }

    fn lock(&self) -> MutexGuard<'_, Sources> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
