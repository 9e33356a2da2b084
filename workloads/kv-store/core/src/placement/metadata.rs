//! The state machine of the metadata group: the members, the wanted size and the range IDs.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use quorate_multi_raft_core::metadata::{GROUP, Get, Machine, proposal};
use quorate_multi_raft_core::{
    FIRST_LEVEL, GroupId, MIN_INDEX_JUMP, Request, StateMachine, Txn, undecodable,
};
use quorate_raft::{MemberAddress, MemberId};
use quorate_store::StateError;

use crate::range::layout::decode;
use crate::{level, range};

/// The range that starts at the lowest key.
pub const FIRST_RANGE: GroupId = GROUP + 1;

const KEY: &[u8] = b"metadata";

/// The whole state of the metadata group.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Metadata {
    /// Increases with every command.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The members by ID. Their names differ.
    #[prost(btree_map = "fixed64, message", tag = "2")]
    pub members: BTreeMap<u64, Registration>,
    /// The operator's latest request.
    #[prost(message, optional, tag = "3")]
    pub size: Option<Size>,
    /// `None` until the first range exists.
    #[prost(uint64, optional, tag = "4")]
    pub next_range_id: Option<GroupId>,
    /// The backup that is being restored. Members refuse clients meanwhile.
    #[prost(string, optional, tag = "5")]
    pub restoring: Option<String>,
}

/// A member's identity and location.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Registration {
    /// The ID on its disk.
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Its pod's name, which ends in its ordinal.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Its Raft address.
    #[prost(string, tag = "3")]
    pub address: String,
    /// Empty if unknown.
    #[prost(string, tag = "4")]
    pub zone: String,
}

/// The stored form of [`quorate_wire::kv_store::Resize`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Size {
    /// The resource's generation.
    #[prost(uint64, tag = "1")]
    pub generation: u64,
    /// Number of members that stay.
    #[prost(uint32, tag = "2")]
    pub members: u32,
}

/// The number at the end of a member's name.
pub(super) fn ordinal(name: &str) -> Option<u32> {
    name.rsplit(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

impl Registration {
    pub(super) fn member_address(&self) -> MemberAddress {
        MemberAddress {
            name: self.name.clone(),
            address: self.address.clone(),
        }
    }
}

impl Metadata {
    /// Whether the member's replicas must move to other members.
    pub(super) fn is_draining(&self, name: &str) -> bool {
        self.size
            .is_some_and(|size| ordinal(name) >= Some(size.members))
    }

    /// The registered identity with this name.
    pub(super) fn named(&self, name: &str) -> Option<MemberId> {
        self.members
            .values()
            .find(|it| it.name == name)
            .map(|it| MemberId(it.id))
    }
}

/// Its field numbers differ from those of [`range::Command`]; see [`crate::Machine`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Envelope {
    #[prost(oneof = "Command", tags = "11, 12, 13, 14, 15, 16")]
    command: Option<Command>,
}

#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub(super) enum Command {
    /// Creates the first range on the members of the metadata group, once.
    #[prost(message, tag = "11")]
    CreateFirstRange(()),
    /// Adds a member, and drops an earlier identity of the same name.
    #[prost(message, tag = "12")]
    Register(Registration),
    #[prost(fixed64, tag = "13")]
    Unregister(u64),
    #[prost(message, tag = "14")]
    Resize(Size),
    /// Reserves this many range IDs. The response is the first one.
    #[prost(uint64, tag = "15")]
    ReserveIds(u64),
    #[prost(message, tag = "16")]
    FinishRestore(()),
}

impl Command {
    pub(super) fn into_bytes(self) -> Bytes {
        Envelope {
            command: Some(self),
        }
        .encode_to_vec()
        .into()
    }

    fn from_bytes(bytes: Bytes) -> Result<Self, StateError> {
        let command = decode::<Envelope>(bytes)?.command;
        command.ok_or_else(|| undecodable("a metadata command", "it is empty"))
    }
}

/// The state machine of the metadata group.
#[derive(Debug, Default)]
pub struct MetadataMachine;

impl StateMachine for MetadataMachine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let mut state = Self::read(&|key| txn.get(key))?;
        let mut response = Bytes::new();
        match Command::from_bytes(command)? {
            Command::CreateFirstRange(()) => {
                if state.next_range_id.is_none() {
                    txn.create_group(FIRST_RANGE, range::first_range(FIRST_RANGE))?;
                    state.next_range_id = Some(FIRST_RANGE + 1);
                }
            }
            Command::Register(member) => {
                state.members.retain(|_, other| other.name != member.name);
                state.members.insert(member.id, member);
            }
            Command::Unregister(id) => {
                state.members.remove(&id);
            }
            Command::Resize(size) => {
                if state
                    .size
                    .is_none_or(|old| old.generation <= size.generation)
                {
                    state.size = Some(size);
                }
            }
            Command::FinishRestore(()) => state.restoring = None,
            Command::ReserveIds(count) => {
                if let Some(next) = &mut state.next_range_id {
                    response = Bytes::copy_from_slice(&next.to_be_bytes());
                    *next += count;
                }
            }
        }
        state.version += 1;
        txn.put(KEY, state.encode_to_vec().into());
        txn.notify();
        Ok(response)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Command::from_bytes(command.clone()).map(|_| FIRST_LEVEL)
    }

    fn min_level(&self) -> u32 {
        level::MIN
    }

    /// The metadata is small, and adding members depends on it.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    /// A range may exist whose ID was reserved by a lost entry.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let mut state = Self::read(&|key| txn.get(key))?;
        state.version += MIN_INDEX_JUMP;
        state.next_range_id = state.next_range_id.map(|id| id + MIN_INDEX_JUMP);
        txn.put(KEY, state.encode_to_vec().into());
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

impl Machine for MetadataMachine {
    type State = Metadata;

    fn read(get: Get<'_>) -> Result<Metadata, StateError> {
        get(KEY)?.map_or_else(|| Ok(Metadata::default()), decode)
    }
}

/// The metadata group's rows in a store that is about to load a backup.
pub(crate) fn restoring_metadata(backup: String, next_range_id: GroupId) -> Vec<(Bytes, Bytes)> {
    let state = Metadata {
        version: 1,
        next_range_id: Some(next_range_id),
        restoring: Some(backup),
        ..Metadata::default()
    };
    vec![(Bytes::from_static(KEY), state.encode_to_vec().into())]
}

/// The request to the metadata group that lets the members serve. The last range must be complete.
pub fn finish_restore() -> Request {
    let command = Command::FinishRestore(()).into_bytes();
    proposal(level::MIN, command)
}
