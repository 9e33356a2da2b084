//! What nodes and controllers say to each other. Any message may be lost, come late or twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::map::{Contact, Id, Map, Name};
use super::wire::{Malformed, wire};

/// The longest message: a value of the largest size fits.
pub const MAX_FRAME: usize = (512 << 20) + (64 << 10);

/// A message and who sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The process.
    pub from: Id,
    /// What it says.
    pub message: Message,
}
wire!(struct Envelope { from, message });

impl Envelope {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        super::wire::encode(self)
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// When it did not.
    pub fn decode(bytes: Bytes) -> Result<Self, Malformed> {
        super::wire::decode(bytes)
    }
}

/// By who shall take it in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The controller beside the group's member.
    Ask(Ask),
    /// The node.
    Tell(Tell),
    /// The node: replication.
    Stream(Stream),
}
wire!(enum Message { 1 Ask(ask), 2 Tell(tell), 3 Stream(stream) });

/// What a node asks a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// To have its name.
    Register {
        /// The process that has it now.
        replaces: Option<u64>,
        /// Where clients find the node.
        contact: Contact,
    },
    /// To go on as what it is.
    Renew {
        /// When this was sent, on the node's clock in microseconds.
        sent: u64,
        /// The version of the map that it has.
        version: u64,
        /// How far its data is, if it is whole.
        position: Option<Position>,
    },
    /// To note who holds all that it acknowledged: see [`super::Command::Sync`].
    Sync {
        /// The shard.
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
        /// The revision that it replaces.
        revision: u64,
        /// Those who do.
        in_sync: BTreeMap<Name, u64>,
    },
    /// To appoint another primary at once: it answers nobody any more.
    Resign {
        /// The shard.
        shard: u32,
        /// The epoch that it gives up.
        epoch: u64,
    },
    /// To note that slots have arrived: see [`super::Command::Hand`].
    Hand {
        /// The shard that had them.
        shard: u32,
        /// Its primary's epoch.
        epoch: u64,
        /// Which gift it was.
        gift: u64,
        /// The epoch of the primary that took them.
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
    /// Requests [`Tell::Failed`].
    ///
    /// A member of an earlier release closes the connection on an unknown variant, but ignores a resignation from a shard that
    /// does not exist. With this encoding the request is safe to send to any controller, and the new variant only reaches
    /// members that know it. No feature level is needed, so a rollback stays possible.
    pub const FAILURES: Self = Self::Resign {
        shard: u32::MAX,
        epoch: 0,
    };
}

/// What a controller tells a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tell {
    /// The map.
    Map(Arc<Map>),
    /// Who decides, as far as the sender knows.
    Ruler(Option<Name>),
    /// It is the shard's primary for a lease that began when it asked.
    Lease {
        /// The process that asked.
        to: u64,
        /// When it asked, on its own clock.
        sent: u64,
        /// The shard.
        shard: u32,
        /// The epoch.
        epoch: u64,
    },
    /// It shall renew now: how far it is matters.
    Report,
    /// The processes that have stopped renewing. Sent only in response to [`Ask::FAILURES`].
    Failed(BTreeSet<Id>),
}
wire!(enum Tell {
    1 Map(map),
    2 Ruler(ruler),
    3 Lease { to, sent, shard, epoch },
    4 Report,
    5 Failed(failed),
});

/// A place in a shard's history: so many bytes of what the primary of this epoch wrote or took over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The epoch.
    pub epoch: u64,
    /// The bytes.
    pub offset: u64,
}
wire!(struct Position { epoch, offset });

/// Replication inside a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stream {
    /// A replica wants what follows on its position, or everything.
    Follow {
        /// The primary's epoch.
        epoch: u64,
        /// Rises with each time it asks.
        ask: u64,
        /// How far it is, if it is whole.
        position: Option<Position>,
    },
    /// A primary answers, in pieces.
    Feed {
        /// The process that asked.
        to: u64,
        /// The primary's epoch.
        epoch: u64,
        /// What it asked.
        ask: u64,
        /// The piece's number; none may be missing.
        number: u64,
        /// The piece.
        piece: Piece,
    },
    /// A replica has taken in all pieces before `next`.
    Ack {
        /// The primary's epoch.
        epoch: u64,
        /// What it asked.
        ask: u64,
        /// The first piece that it lacks.
        next: u64,
    },
    /// A replica ends.
    Bye {
        /// The primary's epoch.
        epoch: u64,
    },
    /// The primary of another shard wants the slots that the map gives it.
    Take {
        /// The epoch of the primary that has them.
        epoch: u64,
        /// Rises with each time it asks.
        ask: u64,
        /// Which gift it takes.
        gift: u64,
        /// Its own epoch.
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

/// A piece of what a primary sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// Frames follow on the replica's own position.
    Resume {
        /// Which is this.
        offset: u64,
    },
    /// A copy of everything follows: what the replica has goes.
    Begin {
        /// Where the history stands.
        offset: u64,
    },
    /// Frames of the copy; they do not count.
    Copy(Bytes),
    /// The copy is whole.
    Whole,
    /// Frames of the history.
    Frames(Bytes),
    /// The primary is there.
    Idle,
    /// A copy of what has changed follows: what else the replica has stays.
    Renew {
        /// Where the history stands.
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
