//! The storage interface of the state machine: ordered rows below the Raft group's prefix.

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::Txn;
use quorate_store::StateError;

use crate::limits::Limits;

/// Called with a key and its value; false ends the scan.
pub(crate) type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> bool;
/// Like [`Visit`]; an error also ends the scan.
pub(crate) type TryVisit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<bool, StateError>;

/// Read access, during apply or from a snapshot.
pub(crate) trait Rows {
    fn limits(&self) -> &Limits;
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError>;
    /// Visits the rows from `start` (inclusive) to `end` (exclusive).
    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError>;

    /// Like [`Rows::scan`]. Returns false if `visit` ended the scan.
    fn try_scan(&self, start: &[u8], end: &[u8], visit: TryVisit<'_>) -> Result<bool, StateError> {
        let mut result = Ok(true);
        self.scan(start, end, &mut |key, value| {
            result = visit(key, value);
            matches!(result, Ok(true))
        })?;
        result
    }
}

/// Write access, during apply.
pub(crate) trait Table: Rows {
    fn put(&mut self, key: &[u8], value: Bytes);
    fn delete(&mut self, key: &[u8]);
    fn delete_range(&mut self, start: &[u8], end: &[u8]);
}

/// The rows of a Raft group's transaction.
pub(crate) struct TxnTable<'t, 'a, 'b> {
    pub txn: &'t mut Txn<'a, 'b>,
    pub limits: &'t Limits,
}

impl Rows for TxnTable<'_, '_, '_> {
    fn limits(&self) -> &Limits {
        self.limits
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.txn.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        self.txn.scan(start, Some(end), visit)
    }
}

impl Table for TxnTable<'_, '_, '_> {
    fn put(&mut self, key: &[u8], value: Bytes) {
        self.txn.put(key, value);
    }

    fn delete(&mut self, key: &[u8]) {
        self.txn.delete(key);
    }

    fn delete_range(&mut self, start: &[u8], end: &[u8]) {
        self.txn.delete_range(start, end);
    }
}

/// Reads a row that holds a protobuf message.
pub(crate) fn load<M: Message + Default>(
    rows: &dyn Rows,
    key: &[u8],
) -> Result<Option<M>, StateError> {
    rows.get(key)?.map(M::decode).transpose().map_err(corrupt)
}

/// Writes a protobuf message to a row.
pub(crate) fn save(table: &mut dyn Table, key: &[u8], message: &impl Message) {
    table.put(key, message.encode_to_vec().into());
}

pub(crate) fn corrupt(why: impl std::fmt::Display) -> StateError {
    StateError::Corrupt(format!("a row is invalid: {why}"))
}
