//! A Raft group's applied metadata and snapshot install marker. Both are in the state store, so that they change atomically
//! with the state.

use bytes::Bytes;
use prost::Message as _;
use quorate_raft::SnapshotMeta;
use quorate_store::{Read, StateError};

use crate::keys::{self, Space};
use crate::proto::{self, CodecError};
use crate::types::GroupId;
use crate::types::SnapshotFile;

/// Raised when the layout of a group's state changes in a way that an older version would misread.
pub(crate) const STATE_VERSION: u32 = 1;

/// A group's applied metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Meta {
    /// The applied index and term, and the configuration applied last.
    pub applied: SnapshotMeta,
    /// The session clock in milliseconds: the total time for which the group has had a leader, according to applied
    /// commands. Sessions expire by it. It stops while there is no leader.
    pub clock_ms: u64,
    /// The session clock at the start of the last applied entry's term.
    pub term_began_ms: u64,
    /// How many sessions there are.
    pub sessions: u64,
    /// The group's feature level; 0 if never raised.
    pub level: u32,
}

impl Meta {
    pub(crate) fn encode(&self) -> Bytes {
        let meta = MetaProto {
            version: STATE_VERSION,
            applied: Some((&self.applied).into()),
            clock_ms: self.clock_ms,
            sessions: self.sessions,
            term_began_ms: self.term_began_ms,
            level: self.level,
        };
        meta.encode_to_vec().into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let meta = MetaProto::decode(bytes)?;
        if meta.version != STATE_VERSION {
            return Err(CodecError::Missing("the format of the state"));
        }
        let applied = meta
            .applied
            .ok_or(CodecError::Missing("the applied index"))?
            .try_into()?;
        Ok(Self {
            applied,
            clock_ms: meta.clock_ms,
            term_began_ms: meta.term_began_ms,
            sessions: meta.sessions,
            level: meta.level,
        })
    }

    /// Reads the metadata. A group without state has applied index 0.
    pub(crate) fn read(read: &dyn Read, group: GroupId) -> Result<Self, StateError> {
        match read.get(&keys::key(group, Space::Meta, keys::META))? {
            Some(bytes) => Self::decode(&bytes).map_err(|error| damaged(group, error)),
            None => Ok(Self::default()),
        }
    }
}

/// The snapshot install marker. While it exists, the state may be a mix of old and new.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Installing(pub SnapshotFile);

impl Installing {
    pub(crate) fn encode(&self) -> Bytes {
        proto::SnapshotFile::from(&self.0).encode_to_vec().into()
    }

    pub(crate) fn read(read: &dyn Read, group: GroupId) -> Result<Option<Self>, StateError> {
        let Some(bytes) = read.get(&keys::key(group, Space::Meta, keys::INSTALLING))? else {
            return Ok(None);
        };
        let decoded = proto::SnapshotFile::decode(bytes).map_err(CodecError::from);
        let file = decoded
            .and_then(|file| Some(file).try_into())
            .map_err(|error| damaged(group, error))?;
        Ok(Some(Self(file)))
    }
}

/// A consistent view of a group's state for client reads. Returns `None` during a snapshot install, when the state is
/// incomplete; the caller should refuse the read as retryable.
pub fn read_state(
    store: &dyn quorate_store::StateStore,
    group: GroupId,
) -> Result<Option<Box<dyn Read>>, StateError> {
    let view = store.view()?;
    Ok(Installing::read(&*view, group)?.is_none().then_some(view))
}

/// The log position and configuration of a group's state. The index is 0 if there is no state, or
/// while a snapshot replaces it.
pub fn applied_meta(read: &dyn Read, group: GroupId) -> Result<SnapshotMeta, StateError> {
    if Installing::read(read, group)?.is_some() {
        return Ok(SnapshotMeta::default());
    }
    Ok(Meta::read(read, group)?.applied)
}

/// The corruption error for group state that cannot be decoded.
pub(crate) fn damaged(group: GroupId, error: impl std::fmt::Display) -> StateError {
    StateError::Corrupt(format!("group {group}: {error}"))
}

#[derive(Clone, PartialEq, prost::Message)]
struct MetaProto {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(message, optional, tag = "2")]
    applied: Option<proto::SnapshotMeta>,
    #[prost(uint64, tag = "3")]
    clock_ms: u64,
    #[prost(uint64, tag = "4")]
    sessions: u64,
    #[prost(uint64, tag = "5")]
    term_began_ms: u64,
    #[prost(uint32, tag = "6")]
    level: u32,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::configuration;

    #[test]
    fn meta_round_trips_and_rejects_other_versions() {
        let applied = SnapshotMeta {
            index: 9,
            term: 3,
            configuration: configuration(&[1, 2]),
            configuration_index: 4,
        };
        let meta = Meta {
            applied,
            clock_ms: 86_400_000,
            term_began_ms: 86_000_000,
            sessions: 3,
            level: 2,
        };
        assert_eq!(Meta::decode(&meta.encode()), Ok(meta));
        let newer = MetaProto {
            version: STATE_VERSION + 1,
            ..MetaProto::default()
        };
        assert!(Meta::decode(&newer.encode_to_vec()).is_err());
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let version = MetaProto { version: STATE_VERSION, ..MetaProto::default() };
            let _ = Meta::decode(&[version.encode_to_vec(), bytes].concat());
        }
    }
}
