//! The keys and the encoding of a range's rows. The group's feature level is the format version.

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::undecodable;
use quorate_store::StateError;

use super::state::{RangeState, Record, TransactionId};

pub(crate) type Result<T> = std::result::Result<T, StateError>;

/// The key of the [`RangeState`], below all other rows.
pub(crate) const STATE: &[u8] = &[0];
/// The bounds of all other rows.
pub(super) const CONTENTS: (&[u8], &[u8]) = (&[1], &[0xff]);

/// The first byte of a row's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Space {
    /// By key: the record.
    Data = b'd',
    /// By key: the intent.
    Intent = b'i',
    /// By key: the record as of the running backup, if it has changed since.
    Backup = b'b',
    /// By nonce and primary key: the transaction record.
    Transaction = b't',
    /// By time and key: the index of values with a TTL.
    Expiry = b'e',
    /// By time and key: the index of tombstones.
    Tombstone = b'g',
    /// By origin: its latest responses.
    Origin = b'o',
    /// By origin and sequence number: a response that did not fit in the origin's row.
    Response = b'r',
}

impl Space {
    pub(crate) fn key(self, key: &[u8]) -> Vec<u8> {
        [&[self as u8], key].concat()
    }

    pub(super) fn numbered(self, number: u64, key: &[u8]) -> Vec<u8> {
        [&[self as u8][..], &number.to_be_bytes(), key].concat()
    }

    pub(super) fn start(self) -> [u8; 1] {
        [self as u8]
    }

    pub(super) fn end(self) -> [u8; 1] {
        [self as u8 + 1]
    }
}

/// The inverse of [`Space::numbered`].
pub(super) fn split_numbered(row: &[u8]) -> (u64, &[u8]) {
    let (number, key) = row[1..].split_first_chunk().expect("the row is numbered");
    (u64::from_be_bytes(*number), key)
}

pub(super) fn transaction_key(id: &TransactionId) -> Vec<u8> {
    Space::Transaction.numbered(id.nonce, &id.primary)
}

/// The record's row in the index of TTLs or of tombstones.
pub(super) fn index_key(key: &[u8], record: &Record) -> Option<Vec<u8>> {
    let space = if record.value.is_some() {
        Space::Expiry
    } else {
        Space::Tombstone
    };
    Some(space.numbered(record.expires_at_ms?, key))
}

/// Adds a stored record to the range's size and deadlines.
pub(super) fn account(state: &mut RangeState, key: &[u8], record: &Record) {
    state.bytes += size(key, record);
    let time = if record.value.is_some() {
        &mut state.next_expiry_ms
    } else {
        &mut state.oldest_tombstone_ms
    };
    *time = earliest(*time, record.expires_at_ms);
}

pub(crate) fn size(key: &[u8], record: &Record) -> u64 {
    (key.len() + record.encoded_len()) as u64
}

pub(super) fn earliest(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    a.into_iter().chain(b).min()
}

pub(crate) fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Refuses unknown fields: ignoring them would make this replica diverge from newer ones.
pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M> {
    let (length, what) = (bytes.len(), std::any::type_name::<M>());
    let message = M::decode(bytes).map_err(|error| undecodable(what, error))?;
    if message.encoded_len() != length {
        return Err(undecodable(what, "it has unknown fields"));
    }
    Ok(message)
}
