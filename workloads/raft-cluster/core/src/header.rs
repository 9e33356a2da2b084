//! The store's counters. They share one row, which every command reads.

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::EtcdError;
use quorate_store::StateError;

use crate::layout::HEADER;
use crate::table::{Rows, Table, corrupt, save};

/// The feature level that adds history, leases and etcd's commands. It is the minimum: lower
/// levels occur only in old entries, rows and backups.
pub const MVCC_LEVEL: u32 = 2;
/// The feature level from which [`crate::Limits::max_delete_cost`] limits every revision.
pub const BOUNDED_DELETE_LEVEL: u32 = 3;

/// The store's counters. Below [`MVCC_LEVEL`], the row holds only the revision, in eight bytes.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Header {
    /// The revision of the last change; 0 at first.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// The first revision that can be read.
    #[prost(uint64, tag = "2")]
    pub compacted: u64,
    /// The first revision that can be watched. It is never 0, so the row exceeds eight bytes.
    #[prost(fixed64, tag = "3")]
    pub history_start: u64,
    /// The size of the stored history.
    #[prost(uint64, tag = "4")]
    pub history_bytes: u64,
    /// Whether compacted history is still being deleted.
    #[prost(bool, tag = "5")]
    pub is_purging: bool,
    /// No history is stored below this revision. Scans start here, past RocksDB's tombstones.
    #[prost(uint64, tag = "6")]
    pub(crate) purged: u64,
    /// The size of all history that was ever deleted.
    #[prost(uint64, tag = "7")]
    pub purged_bytes: u64,
    /// The number of leases.
    #[prost(uint64, tag = "8")]
    pub leases: u64,
    /// Whether an import is unfinished.
    #[prost(bool, tag = "9")]
    pub is_importing: bool,
    /// Whether a CORRUPT alarm is active.
    #[prost(bool, tag = "10")]
    pub(crate) is_corrupt: bool,
    /// Whether a client has activated a NOSPACE alarm.
    #[prost(bool, tag = "11")]
    pub(crate) has_no_space: bool,
    /// Whether any voter has reported a full disk.
    #[prost(bool, tag = "13")]
    pub(crate) has_full_disk: bool,
    #[prost(bool, tag = "12")]
    pub(crate) is_initialized: bool,
    /// A copy of [`crate::auth::AuthState::enabled`].
    #[prost(bool, tag = "20")]
    pub(crate) is_auth_enabled: bool,
}

impl Header {
    pub(crate) fn read(rows: &dyn Rows) -> Result<Self, StateError> {
        let Some(stored) = rows.get(HEADER)? else {
            return Ok(Self::default().without_history(0));
        };
        match stored[..].try_into() {
            Ok(revision) => Ok(Self::default().without_history(u64::from_be_bytes(revision))),
            Err(_) => Self::decode(&stored[..]).map_err(corrupt),
        }
    }

    pub(crate) fn write(&self, table: &mut dyn Table, level: u32) {
        assert!(
            self.compacted <= self.revision && self.history_start > 0,
            "{self:?}"
        );
        if level >= MVCC_LEVEL {
            save(table, HEADER, self);
        } else {
            table.put(HEADER, Bytes::copy_from_slice(&self.revision.to_be_bytes()));
        }
    }

    /// The header of a store that is at `revision`, and has no history.
    pub(crate) fn without_history(self, revision: u64) -> Self {
        Self {
            revision,
            compacted: revision,
            history_start: revision + 1,
            history_bytes: 0,
            is_purging: false,
            purged_bytes: self.purged_bytes + self.history_bytes,
            ..self
        }
    }

    /// Whether [`crate::Op::Initialize`] was applied, so that etcd's clients can be served.
    pub fn is_initialized(&self) -> bool {
        self.is_initialized
    }

    /// Checks that a revision can be read. Zero or less means the current one.
    pub fn readable(&self, revision: i64) -> Result<u64, EtcdError> {
        match u64::try_from(revision) {
            Ok(0) | Err(_) => Ok(self.revision),
            Ok(revision) if revision > self.revision => Err(EtcdError::FutureRev),
            Ok(revision) if revision < self.compacted => Err(EtcdError::Compacted),
            Ok(revision) => Ok(revision),
        }
    }

    /// Checks that no alarm or import forbids a client's write.
    pub fn check_writable(&self, needs_space: bool) -> Result<(), EtcdError> {
        if self.is_corrupt {
            Err(EtcdError::Corrupt)
        } else if self.is_importing {
            Err(EtcdError::Importing)
        } else if self.has_no_space && needs_space {
            Err(EtcdError::NoSpace)
        } else {
            Ok(())
        }
    }
}
