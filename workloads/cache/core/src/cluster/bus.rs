//! Cluster bus messages between nodes and controllers. Any message may be lost, delayed or duplicated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::map::{Contact, Id, Map, Name};
use super::wire::{Malformed, wire};

/// The maximum message size. It fits the largest value.
pub const MAX_FRAME: usize = (512 << 20) + (64 << 10);

/// A message with its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sending process.
    pub from: Id,
    /// The message.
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
    Ask(Ask),
    /// From a controller to a node.
    Tell(Tell),
    /// From a node to a node.
    Stream(Stream),
}
wire!(enum Message { 1 Ask(ask), 2 Tell(tell), 3 Stream(stream) });

/// A request from a node to a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// Registers the process under its pod name.
    Register {
        /// The incarnation that currently has the name.
        replaces: Option<u64>,
        /// The address for clients.
        contact: Contact,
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
    Sync {
        /// The shard.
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
        /// The shard.
        shard: u32,
        /// The epoch that the primary gives up.
        epoch: u64,
    },
    /// Commits a slot migration: see [`super::Command::FinishMigration`].
    Hand {
        /// The source shard.
        shard: u32,
        /// The source primary's epoch.
        epoch: u64,
        /// The migration's id.
        gift: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
}
wire!(enum Ask {
    1 Register { replaces, contact },
    2 Renew { sent, version, position },
    3 Sync { shard, epoch, revision, in_sync },
    4 Resign { shard, epoch },
    5 Hand { shard, epoch, gift, to_epoch },
});

impl Ask {
    /// Requests [`ControllerResponse::Failed`].
    ///
    /// A member of an earlier release closes the connection on an unknown variant, but ignores a resignation from a shard that
    /// does not exist. With this encoding the request is safe to send to any controller, and the new variant only reaches
    /// members that know it. No feature level is needed, so a rollback stays possible.
    pub const FAILURES: Self = Self::Resign {
        shard: u32::MAX,
        epoch: 0,
    };
}

/// A message from a controller to a node. `Map` and `ReportPosition` are also sent unsolicited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tell {
    /// The current cluster map.
    Map(Arc<Map>),
    /// The active controller, as far as the sender knows.
    Ruler(Option<Name>),
    /// Grants the primary a lease, which starts at the send time of its renewal.
    Lease {
        /// The incarnation that sent the renewal.
        to: u64,
        /// The renewal's send time, on the primary's clock.
        sent: u64,
        /// The shard.
        shard: u32,
        /// The epoch.
        epoch: u64,
    },
    /// Asks the node to renew now, because a failover needs its replication position.
    Report,
    /// The processes that have stopped renewing. Sent only in response to [`ControllerRequest::FAILURES`].
    Failed(BTreeSet<Id>),
}
wire!(enum Tell {
    1 Map(map),
    2 Ruler(ruler),
    3 Lease { to, sent, shard, epoch },
    4 Report,
    5 Failed(failed),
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

/// A message of replication or slot migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stream {
    /// A replica requests a partial resync from its position, or a full resync.
    Follow {
        /// The primary's epoch.
        epoch: u64,
        /// Identifies the stream. It increases with each request.
        ask: u64,
        /// The replica's position; `None` if its data is incomplete.
        position: Option<Position>,
    },
    /// One message of the primary's stream.
    Feed {
        /// The incarnation that requested the stream.
        to: u64,
        /// The primary's epoch.
        epoch: u64,
        /// The stream that this message belongs to.
        ask: u64,
        /// The sequence number. The receiver accepts no gaps.
        number: u64,
        /// The content.
        piece: Piece,
    },
    /// A replica has applied all messages before `next`.
    Ack {
        /// The primary's epoch.
        epoch: u64,
        /// The acknowledged stream.
        ask: u64,
        /// The next expected sequence number.
        next: u64,
    },
    /// A replica is shutting down.
    Bye {
        /// The primary's epoch.
        epoch: u64,
    },
    /// An importing primary requests the slots that the map migrates to it.
    Take {
        /// The migrating primary's epoch.
        epoch: u64,
        /// Identifies the stream. It increases with each request.
        ask: u64,
        /// The migration's id.
        gift: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
}
wire!(enum Stream {
    1 Follow { epoch, ask, position },
    2 Feed { to, epoch, ask, number, piece },
    3 Ack { epoch, ask, next },
    4 Bye { epoch },
    5 Take { epoch, ask, gift, to_epoch },
});

/// The content of a [`ReplicationMessage::Data`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// Starts a partial resync: frames continue from the replica's position.
    Resume {
        /// The replica's offset.
        offset: u64,
    },
    /// Starts a full resync: the replica discards its data, and a snapshot follows.
    Begin {
        /// The primary's replication offset.
        offset: u64,
    },
    /// Snapshot frames. They do not advance the replication offset.
    Copy(Bytes),
    /// The snapshot is complete.
    Whole,
    /// Frames of the replication stream.
    Frames(Bytes),
    /// Keeps an idle stream alive.
    Idle,
    /// Starts a snapshot of the changed slots only. The replica keeps its other slots.
    Renew {
        /// The primary's replication offset.
        offset: u64,
    },
}
wire!(enum Piece {
    1 Resume { offset },
    2 Begin { offset },
    3 Copy(frames),
    4 Whole,
    5 Frames(frames),
    6 Idle,
    7 Renew { offset },
});
