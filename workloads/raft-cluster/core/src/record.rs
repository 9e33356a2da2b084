//! What RaftCluster stores for a key: its value, revisions and version, as in etcd.

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::KeyValue;
use quorate_store::StateError;

use crate::table::corrupt;

/// A key's value, revisions and version. The tags are those of etcd's `mvccpb.KeyValue`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Record {
    /// The revision at which the key was created.
    #[prost(uint64, tag = "2")]
    pub create_revision: u64,
    /// The revision of its last change; its entity tag.
    #[prost(uint64, tag = "3")]
    pub mod_revision: u64,
    /// The number of writes since it was created.
    #[prost(uint64, tag = "4")]
    pub version: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    /// The ID of its lease, or 0.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// A [`Record`] without its value, which decodes without an allocation.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct RecordMeta {
    #[prost(uint64, tag = "2")]
    pub(crate) create_revision: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) mod_revision: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) version: u64,
    #[prost(int64, tag = "6")]
    pub(crate) lease: i64,
}

impl RecordMeta {
    /// Decodes a stored record.
    pub fn of(stored: &[u8]) -> Result<Self, StateError> {
        Self::decode(stored).map_err(corrupt)
    }
}

impl Record {
    /// The record as etcd's API returns it.
    pub fn into_key_value(self, key: Bytes) -> KeyValue {
        KeyValue {
            key,
            create_revision: self.create_revision.cast_signed(),
            mod_revision: self.mod_revision.cast_signed(),
            version: self.version.cast_signed(),
            value: self.value,
            lease: self.lease,
        }
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes a stored record without copying its value.
    pub(crate) fn from_bytes(stored: Bytes) -> Result<Self, StateError> {
        Self::decode(stored).map_err(corrupt)
    }
}
