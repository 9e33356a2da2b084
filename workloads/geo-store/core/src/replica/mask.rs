//! The contents of a key that are hidden because they expired or were deleted.

use super::entry::{Entry, Kind};
use crate::causal::{Dot, VersionVector};

/// The union of a key's masks that no renewal has lifted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mask {
    dots: VersionVector,
    expired_at_ms: u64,
}

impl Mask {
    /// Adds a mask entry to the union.
    pub fn add(&mut self, mask: &Entry) {
        for dot in mask.listed_dots() {
            self.dots.advance(dot);
        }
        self.expired_at_ms = self.expired_at_ms.max(mask.time);
    }

    pub fn is_empty(&self) -> bool {
        self.dots.is_empty()
    }

    pub fn expired_at_ms(&self) -> u64 {
        self.expired_at_ms
    }

    pub fn hides(&self, entry: &Entry) -> bool {
        if self.is_empty() || entry.id.kind == Kind::Expiry {
            return false;
        }
        // A counter's entry is cumulative: a late increment must not bring back the expired total.
        let seq = if entry.time < self.expired_at_ms {
            entry.first_seq
        } else {
            entry.seq
        };
        self.dots.covers(Dot { seq, ..entry.dot() })
    }
}
