//! The limit on the records that one revision deletes or replaces.
//!
//! They move into the history in one atomic batch, so every member holds them in memory at the same
//! time. The limit decides the results of commands: changing it needs a new feature level.

use crate::change::OVERHEAD_BYTES;
use crate::header::BOUNDED_DELETE_LEVEL;
use crate::limits::Limits;

/// What a stored record counts against [`Limits::max_delete_cost`]. The record is copied into one
/// row, whereas its key is part of at least three.
pub fn delete_cost(key: &[u8], stored: &[u8]) -> usize {
    2 * OVERHEAD_BYTES + 3 * key.len() + stored.len()
}

/// How much of its limit a revision has used.
#[derive(Clone, Copy)]
pub(crate) struct DeleteBudget {
    level: u32,
    limits: Limits,
    used: usize,
}

impl DeleteBudget {
    pub(crate) fn new(limits: &Limits, level: u32) -> Self {
        Self {
            level,
            limits: *limits,
            used: 0,
        }
    }

    /// Whether puts and deletes of single keys can be refused, and not only deletes of ranges.
    pub(crate) fn limits_single_keys(&self) -> bool {
        self.level >= BOUNDED_DELETE_LEVEL
    }

    /// Counts a record. False if the revision now exceeds its limit.
    pub(crate) fn charge(&mut self, key: &[u8], stored: &[u8]) -> bool {
        if self.level >= BOUNDED_DELETE_LEVEL {
            self.used += delete_cost(key, stored);
            self.used <= self.limits.max_delete_cost
        } else {
            self.used += OVERHEAD_BYTES + key.len() + stored.len();
            self.used <= self.limits.max_delete_bytes
        }
    }
}
