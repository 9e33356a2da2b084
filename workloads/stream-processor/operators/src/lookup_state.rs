//! A read-only view of state that bounds the time and memory of one lookup.

use crate::state::{Entry, State, StateError};

const MAX_SCANNED_BYTES: usize = 32 << 20;
/// The memory of an entry beyond its key and value.
const ENTRY_OVERHEAD: usize = 64;

pub(crate) struct LookupState<'a> {
    state: &'a mut dyn State,
    scanned_bytes: usize,
}

impl<'a> LookupState<'a> {
    pub fn new(state: &'a mut dyn State) -> Self {
        Self {
            state,
            scanned_bytes: 0,
        }
    }

    /// Whether a scan has failed because of the limit. The state itself is then intact.
    pub fn exceeds_limit(&self) -> bool {
        self.scanned_bytes > MAX_SCANNED_BYTES
    }
}

impl State for LookupState<'_> {
    fn get(&mut self, key: &[u8], value: &mut Vec<u8>) -> Result<bool, StateError> {
        self.state.get(key, value)
    }

    fn put(&mut self, _: &[u8], _: &[u8]) {
        unreachable!("a lookup only reads");
    }

    fn delete(&mut self, _: &[u8]) {
        unreachable!("a lookup only reads");
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>, StateError> {
        let entries = self.state.scan(from, to, limit)?;
        for (key, value) in &entries {
            self.scanned_bytes += key.len() + value.len() + ENTRY_OVERHEAD;
        }
        if self.exceeds_limit() {
            return Err(StateError("too large for a lookup".to_owned()));
        }
        Ok(entries)
    }
}
