//! The Cache's cluster bus: messages between data nodes, and between nodes and the failover controller. Any message may be lost,
//! delayed or duplicated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::map::{ClusterMap, Endpoint, Name, ProcessId};
use super::wire::{Malformed, wire};
use crate::push::Publication;
use crate::slot::Slots;

/// The highest feature level of this build.
pub const FEATURE_LEVEL: u32 = 5;

/// The level that all members have. A message, frame or command above it must wait for the group's level.
pub const MIN_FEATURE_LEVEL: u32 = 5;

/// The latest feature level that changed the replication frames. Snapshots and backups record it, so
/// a release that can read their frames does not refuse them.
pub const FRAME_FORMAT: u32 = 4;

/// The maximum message size. It fits the largest value.
pub const MAX_FRAME: usize = (512 << 20) + (64 << 10);

/// A message with its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sending process.
    pub from: ProcessId,
    pub message: Message,
}
wire!(struct Envelope { from, message });

impl Envelope {
    /// Encodes the envelope.
    pub fn encode(&self) -> Bytes {
        super::wire::encode(self)
    }

    /// Decodes the output of [`Self::encode`].
    ///
    /// # Errors
    /// The bytes are not a valid envelope.
    pub fn decode(bytes: Bytes) -> Result<Self, Malformed> {
        super::wire::decode(bytes)
    }
}

/// A bus message, by recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// From a node to a controller.
    Request(ControllerRequest),
    /// From a controller to a node.
    Response(ControllerResponse),
    /// From a node to a node.
    Replication(ReplicationMessage),
    /// Pub/sub messages for the subscribers of another node.
    Publish(Vec<Publication>),
    /// The keys that a replica serves most, which its primary would otherwise evict as unused.
    HotKeys(Vec<Bytes>),
    /// A replica asks for its primary's position. The number is the send time on the replica's clock, in microseconds.
    ReadIndexRequest(u64),
    /// The primary's response.
    ReadIndex(ReadIndex),
}
wire!(enum Message {
    1 Request(request), 2 Response(response), 3 Replication(message), 4 Publish(messages), 5 HotKeys(keys),
    6 ReadIndexRequest(sent), 7 ReadIndex(index),
});
wire!(struct Publication { is_sharded, channel, message });

/// A position that includes every write that was acknowledged before a replica sent its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIndex {
    /// The incarnation that sent the request.
    pub to: u64,
    /// The request's send time.
    pub sent: u64,
    /// The primary's map version, which determines its slots.
    pub version: u64,
    /// The primary's position.
    pub position: Position,
}
wire!(struct ReadIndex { to, sent, version, position });

/// A request from a node to a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControllerRequest {
    /// Registers the process under its pod name.
    Register {
        /// The incarnation that currently has the name.
        replaces: Option<u64>,
        /// The address for clients.
        endpoint: Endpoint,
    },
    /// Heartbeat. For a primary it also renews the lease.
    Renew {
        /// The send time on the node's clock, in microseconds.
        sent: u64,
        /// The node's map version.
        version: u64,
        /// The node's replication position; `None` if its data is incomplete.
        position: Option<Position>,
    },
    /// Changes the in-sync set: see [`super::Command::UpdateInSync`].
    UpdateInSync {
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
        /// The revision to replace.
        revision: u64,
        /// The new in-sync set.
        in_sync: BTreeMap<Name, u64>,
    },
    /// Requests an immediate failover. The primary has already stopped serving.
    Resign {
        shard: u32,
        /// The epoch that the primary gives up.
        epoch: u64,
    },
    /// Commits a slot migration: see [`super::Command::FinishMigration`].
    FinishMigration {
        /// The source shard.
        shard: u32,
        /// The source primary's epoch.
        epoch: u64,
        /// The migration's id.
        migration: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
}
wire!(enum ControllerRequest {
    1 Register { replaces, endpoint },
    2 Renew { sent, version, position },
    3 UpdateInSync { shard, epoch, revision, in_sync },
    4 Resign { shard, epoch },
    5 FinishMigration { shard, epoch, migration, to_epoch },
});

impl ControllerRequest {
    /// Requests [`ControllerResponse::Failed`]. Its encoding is a resignation from a shard that does not exist.
    pub const FAILURES: Self = Self::Resign {
        shard: u32::MAX,
        epoch: 0,
    };
}

/// A message from a controller to a node. `Map` and `ReportPosition` are also sent unsolicited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControllerResponse {
    /// The current cluster map.
    Map(Arc<ClusterMap>),
    /// The active controller, as far as the sender knows.
    ActiveController(Option<Name>),
    /// Grants the primary a lease, which starts at the send time of its renewal.
    Lease {
        /// The incarnation that sent the lease renewal.
        to: u64,
        /// The lease renewal's send time, on the primary's clock.
        sent: u64,
        shard: u32,
        epoch: u64,
    },
    /// Asks the node to renew now, because a failover needs its replication position.
    ReportPosition,
    /// The processes that have stopped renewing. Sent only in response to [`ControllerRequest::FAILURES`].
    Failed(BTreeSet<ProcessId>),
    /// The cluster's feature level. A node of release 0.6.0 refuses most writes until it has received this.
    Level(u32),
    /// Tells a damaged node whether its shard has no intact copy to recover from.
    NeedsRepair(bool),
}
wire!(enum ControllerResponse {
    1 Map(map),
    2 ActiveController(controller),
    3 Lease { to, sent, shard, epoch },
    4 ReportPosition,
    5 Failed(failed),
    6 Level(level),
    7 NeedsRepair(is_needed),
});

/// A position in a shard's replication stream, like Redis's replication ID and offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The epoch of the primary that wrote or inherited the stream.
    pub epoch: u64,
    /// The replication offset, in bytes.
    pub offset: u64,
}
wire!(struct Position { epoch, offset });

impl Position {
    /// What a node reports while its volume is damaged. It comes with map version 0.
    pub const DAMAGED: Self = Self {
        epoch: 0,
        offset: u64::MAX,
    };

    /// Set in the epoch that a damaged node reports if it knows where its copy ended.
    const FINAL_FLAG: u64 = 1 << 63;

    /// Like [`Self::DAMAGED`], for an in-sync node whose copy ended at this position.
    pub(super) fn to_damage_report(self) -> Self {
        Self {
            epoch: self.epoch | Self::FINAL_FLAG,
            ..self
        }
    }

    /// The inverse of [`Self::to_damage_report`]; `None` for any other report.
    pub(super) fn reported_end(self) -> Option<Self> {
        (self.epoch & Self::FINAL_FLAG != 0).then_some(Self {
            epoch: self.epoch & !Self::FINAL_FLAG,
            ..self
        })
    }
}

/// A message of replication or slot migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationMessage {
    /// A replica requests a partial resync from its position, or a full resync.
    Psync {
        /// The primary's epoch.
        epoch: u64,
        /// Identifies the stream. It increases with each request.
        stream_id: u64,
        /// The replica's position; `None` if its data is incomplete.
        position: Option<Position>,
    },
    /// One message of the primary's stream.
    Data {
        /// The incarnation that requested the stream.
        to: u64,
        /// The primary's epoch.
        epoch: u64,
        /// The stream that this message belongs to.
        stream_id: u64,
        /// The sequence number. The receiver accepts no gaps.
        sequence: u64,
        /// The content.
        payload: Payload,
    },
    /// A replica has applied all messages before `next`.
    Ack {
        /// The primary's epoch.
        epoch: u64,
        /// The acknowledged stream.
        stream_id: u64,
        /// The next expected sequence number.
        next: u64,
    },
    /// A replica is shutting down.
    Disconnect {
        /// The primary's epoch.
        epoch: u64,
    },
    /// An importing primary requests the slots that the map migrates to it.
    Import {
        /// The migrating primary's epoch.
        epoch: u64,
        /// Identifies the stream. It increases with each request.
        stream_id: u64,
        /// The migration's id.
        migration: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
    /// The receiver of a snapshot has seen a gap. Unlike `Ack`, it says nothing about what is logged.
    Resend {
        /// The sender's epoch.
        epoch: u64,
        stream_id: u64,
        /// The first missing sequence number.
        next: u64,
    },
    /// Like `Psync`, from a replica that has a part of a snapshot.
    ResumeSnapshot {
        /// The primary's epoch.
        epoch: u64,
        stream_id: u64,
        /// The position of the slots that are complete.
        position: Position,
        /// The other slots.
        missing: Arc<Slots>,
    },
}
wire!(enum ReplicationMessage {
    1 Psync { epoch, stream_id, position },
    2 Data { to, epoch, stream_id, sequence, payload },
    3 Ack { epoch, stream_id, next },
    4 Disconnect { epoch },
    5 Import { epoch, stream_id, migration, to_epoch },
    6 Resend { epoch, stream_id, next },
    7 ResumeSnapshot { epoch, stream_id, position, missing },
});

/// The content of a [`ReplicationMessage::Data`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Starts a partial resync: frames continue from the replica's position.
    PartialResync {
        /// The replica's offset.
        offset: u64,
    },
    /// Starts a full resync: the replica discards its data, and a snapshot follows.
    FullResync {
        /// The primary's replication offset.
        offset: u64,
    },
    /// Snapshot frames. They do not advance the replication offset.
    Snapshot(Bytes),
    /// The snapshot is complete.
    SnapshotEnd,
    /// Frames of the replication stream.
    Frames(Bytes),
    /// Keeps an idle stream alive.
    Heartbeat,
    /// Starts a snapshot of the changed slots only. The replica keeps its other slots.
    SlotResync {
        /// The offset from which frames follow.
        offset: u64,
    },
    /// The slots that the snapshot has yet to complete.
    Remaining(Arc<Slots>),
}
wire!(enum Payload {
    1 PartialResync { offset },
    2 FullResync { offset },
    3 Snapshot(frames),
    4 SnapshotEnd,
    5 Frames(frames),
    6 Heartbeat,
    7 SlotResync { offset },
    8 Remaining(slots),
});
