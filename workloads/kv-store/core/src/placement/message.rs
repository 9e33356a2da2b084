//! The placement messages between members.

use quorate_multi_raft_core::GroupId;

use super::directory::{Cursor, Delta};
use super::metadata::{Metadata, Registration};
use crate::range::Descriptor;

/// A heartbeat, its response, or an order of the controller.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Message {
    #[prost(message, optional, boxed, tag = "1")]
    pub(super) heartbeat: Option<Box<Heartbeat>>,
    #[prost(message, optional, boxed, tag = "2")]
    pub(super) order: Option<Box<Order>>,
}

/// One direction of an exchange of metadata and directory changes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Heartbeat {
    #[prost(bool, tag = "1")]
    pub is_response: bool,
    #[prost(message, required, tag = "2")]
    pub report: Report,
    /// The latest known leader of the metadata group.
    #[prost(message, optional, tag = "3")]
    pub controller: Option<ControllerId>,
    /// The metadata group's feature level.
    #[prost(uint32, tag = "4")]
    pub level: u32,
    #[prost(uint64, tag = "5")]
    pub metadata_version: u64,
    /// Present if the receiver has reported an older version.
    #[prost(message, optional, tag = "6")]
    pub metadata: Option<Metadata>,
    /// How much of the receiver's directory the sender has.
    #[prost(message, required, tag = "7")]
    pub received: Cursor,
    #[prost(message, required, tag = "8")]
    pub delta: Delta,
}

/// What a member says about itself.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Report {
    #[prost(message, required, tag = "1")]
    pub registration: Registration,
    /// Whether it should get no replica or leadership: it is stopping, or its disk is full or slow.
    #[prost(bool, tag = "2")]
    pub is_degraded: bool,
    #[prost(bool, tag = "3")]
    pub has_replicas: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub(super) struct ControllerId {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(fixed64, tag = "2")]
    pub member: u64,
}

/// The controller's instruction to a range's leader. It is repeated until the directory shows the
/// result. The leader ignores it unless the descriptor and the configuration index are current.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Order {
    #[prost(message, required, tag = "1")]
    pub descriptor: Descriptor,
    #[prost(uint64, tag = "2")]
    pub configuration_index: u64,
    #[prost(oneof = "Operation", tags = "3, 4, 5, 6")]
    pub operation: Option<Operation>,
}

#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub(super) enum Operation {
    /// Split, with this ID for the right half.
    #[prost(uint64, tag = "3")]
    Split(GroupId),
    /// Merge into the left neighbour.
    #[prost(message, tag = "4")]
    Merge(()),
    /// Reach these voters, without learners.
    #[prost(message, tag = "5")]
    Move(Target),
    #[prost(fixed64, tag = "6")]
    TransferLeader(u64),
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct Target {
    /// Sorted.
    #[prost(fixed64, repeated, tag = "1")]
    pub voters: Vec<u64>,
}
