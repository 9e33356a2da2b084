//! How far a partition's collections are indexed: see [`super::backfill`].

use bytes::Bytes;

/// The state of a partition's indexes. The default is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    /// The XOR of the hashes of all indexed child rows, and of the head rows with masks.
    pub digest: u64,
    /// The storage key at which the backfill continues, unless it is complete.
    pub cursor: Option<Bytes>,
}

impl Checkpoint {
    pub fn decode(value: &Bytes) -> Option<Self> {
        let (digest, cursor) = value.split_first_chunk()?;
        Some(Self {
            digest: u64::from_be_bytes(*digest),
            cursor: (!cursor.is_empty()).then(|| value.slice_ref(cursor)),
        })
    }

    pub fn encode(&self) -> Option<Bytes> {
        let cursor = self.cursor.as_deref().unwrap_or_default();
        (*self != Self::default()).then(|| [&self.digest.to_be_bytes(), cursor].concat().into())
    }
}
