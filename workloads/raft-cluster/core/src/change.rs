//! A change of one key, as watches receive it.

use bytes::Bytes;
use quorate_store::StateError;

use crate::record::Record;

/// The memory of a change besides its key and records.
pub(crate) const OVERHEAD_BYTES: usize = 160;

/// A put or a delete of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision. The changes of a transaction share one.
    pub revision: u64,
    pub key: Bytes,
    /// The encoded record; `None` for a delete.
    pub stored: Option<Bytes>,
    /// The encoded record before the change; `None` if there was none, or it is compacted.
    pub previous: Option<Bytes>,
}

impl Change {
    /// The key's record after the change; `None` for a delete.
    pub fn record(&self) -> Result<Option<Record>, StateError> {
        self.stored.clone().map(Record::from_bytes).transpose()
    }

    /// The key's record before the change.
    pub fn previous_record(&self) -> Result<Option<Record>, StateError> {
        self.previous.clone().map(Record::from_bytes).transpose()
    }

    /// The memory that it takes.
    pub fn size(&self) -> usize {
        let records = self.stored.iter().chain(&self.previous);
        OVERHEAD_BYTES + self.key.len() + records.map(Bytes::len).sum::<usize>()
    }
}

/// The changes up to this revision are no longer available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compacted(pub u64);
