//! An owned range of keys, for watchers and permissions.

use bytes::Bytes;

use crate::key_range::KeyRange;
use crate::layout::prefix_end;

/// The keys from `start` (inclusive) to `end` (exclusive; `None` is unbounded).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interval {
    pub(crate) start: Bytes,
    pub(crate) end: Option<Bytes>,
}

impl Interval {
    /// The same keys as [`KeyRange::new`].
    pub fn new(key: &[u8], range_end: &[u8]) -> Self {
        let end = match KeyRange::new(key, range_end) {
            KeyRange::Key(key) => Some([key, &[0]].concat().into()),
            KeyRange::Span(_, end) => end.map(Bytes::copy_from_slice),
        };
        Self {
            start: Bytes::copy_from_slice(key),
            end,
        }
    }

    /// One key.
    pub fn key(key: &[u8]) -> Self {
        Self::new(key, &[])
    }

    /// The keys that begin with a prefix.
    pub fn prefix(prefix: Bytes) -> Self {
        Self {
            end: prefix_end(&prefix),
            start: prefix,
        }
    }

    /// Whether the key is in the interval.
    pub fn contains(&self, key: &[u8]) -> bool {
        KeyRange::Span(&self.start, self.end.as_deref()).contains(key)
    }
}
