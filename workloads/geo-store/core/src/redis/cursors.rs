//! Numeric cursors for `SSCAN`, `HSCAN` and `ZSCAN`.
//!
//! The state machine continues a collection after an element, but Redis clients parse a cursor as a number. So the member
//! remembers the elements of its most recent cursors. They are shared by all connections, because clients use connection pools.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

/// The oldest cursor is forgotten beyond this many.
const MAX_CURSORS: usize = 1024;
/// A cursor is a hash of its element below this bound, so that JavaScript can represent it.
const CURSOR_BOUND: u64 = 1 << 53;

/// The open cursors, oldest first.
#[derive(Default)]
pub struct Cursors(Mutex<VecDeque<(u64, Bytes)>>);

impl Cursors {
    /// Returns a new cursor that continues after this element. It is never 0.
    pub fn insert(&self, after: &[u8]) -> u64 {
        let (cursor, mut cursors) = (
            (crate::ring::hash(after) % CURSOR_BOUND).max(1),
            self.lock(),
        );
        if cursors.len() == MAX_CURSORS {
            cursors.pop_front();
        }
        cursors.push_back((cursor, Bytes::copy_from_slice(after)));
        cursor
    }

    /// The element after which the cursor continues, unless the cursor is unknown or forgotten.
    pub fn get(&self, cursor: u64) -> Option<Bytes> {
        let cursors = self.lock();
        let found = cursors.iter().rev().find(|(number, _)| *number == cursor);
        found.map(|(_, after)| after.clone())
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<(u64, Bytes)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
