//! Client requests that a GeoStore member has accepted and not yet answered.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;

use quorate_replication::Quorum;

use super::io::RequestId;
use crate::api::{Request, Response, WriteLevel};
use crate::causal::{Partition, VersionVector};
use crate::partition_set::PartitionSet;
use crate::replica::ReadSet;

/// A request's key, and its position among the requests for that key.
pub(super) type Ticket = (Bytes, u64);

/// The requests with a ticket. One that is still reading is `None`.
pub(super) type KeyQueues = BTreeMap<Ticket, Option<Accepted>>;

/// Further requests are refused.
const MAX_PENDING: usize = 1 << 16;
/// How many forwarded requests are remembered, to ignore duplicates.
const RECENT_FORWARDS: usize = 1 << 12;

/// Where a response goes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Origin {
    Client(RequestId),
    /// The member of this region that forwarded the request, and its ID for it.
    Member {
        ordinal: u32,
        id: u64,
    },
}

/// A request that has not run yet.
#[derive(Debug)]
pub(super) struct Accepted {
    pub origin: Origin,
    pub request: Request,
    pub partition: Partition,
    pub leaf: u16,
    pub at: Duration,
    /// When the member that forwarded it stops waiting, if that is known.
    pub deadline: Option<Duration>,
    /// The report round in which it arrived.
    pub round: u64,
    /// The last message ID at that time. A barrier with a higher one follows the request.
    pub last_id: u64,
    pub ticket: Option<Ticket>,
}

/// A request that waits for its quorum read.
#[derive(Debug)]
pub(super) struct QuorumRead {
    pub accepted: Accepted,
    /// The rows that are compared.
    pub rows: ReadSet,
    /// How many other replicas must agree.
    pub required: usize,
    pub quorum: Quorum<u32, ()>,
    /// When it last sent a message.
    pub sent_at: Duration,
    pub is_repairing: bool,
}

/// A write that waits for replicas to acknowledge its deltas.
#[derive(Debug)]
pub(super) struct QuorumWrite {
    pub origin: Origin,
    pub response: Response,
    pub quorum: Quorum<u32, Range<u64>>,
    pub partitions: PartitionSet,
    pub level: WriteLevel,
    pub at: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Pending {
    /// Requests that cannot run yet, in order of arrival.
    pub parked: Vec<Accepted>,
    /// Partitions whose new requests must queue behind a parked one, to keep a pipeline in order.
    pub blocked: PartitionSet,
    /// The key hashes of the parked Redis commands that wait for an index.
    pub awaiting_index: BTreeSet<Option<u64>>,
    /// Whether something has happened that may unblock a parked request.
    pub may_progress: bool,
    /// The size of the responses that this round has made for other members.
    pub relayed_bytes: usize,
    /// Requests passed to another member, with its ordinal, by message ID.
    pub forwarded: BTreeMap<u64, (u32, Accepted)>,
    pub reads: BTreeMap<u64, QuorumRead>,
    pub queues: KeyQueues,
    pub writes: Vec<QuorumWrite>,
    pub region_writes: Vec<RegionWrite>,
    recent_forwards: (BTreeSet<u64>, VecDeque<u64>),
}

impl Pending {
    pub fn is_full(&self) -> bool {
        self.count() >= MAX_PENDING
    }

    pub fn count(&self) -> usize {
        // Most queued requests are also reading.
        let waiting = self.reads.len().max(self.queues.len());
        self.parked.len()
            + self.forwarded.len()
            + waiting
            + self.writes.len()
            + self.region_writes.len()
    }

    /// Gives the writes that wait for other replicas more time.
    pub fn delay_writes(&mut self, by: Duration) {
        self.writes.iter_mut().for_each(|write| write.at += by);
        self.region_writes
            .iter_mut()
            .for_each(|write| write.at += by);
    }

    /// Remembers the ID of a forwarded request, and returns whether it is new.
    pub fn is_new_forward(&mut self, id: u64) -> bool {
        let (ids, order) = &mut self.recent_forwards;
        if !ids.insert(id) {
            return false;
        }
        order.push_back(id);
        if order.len() > RECENT_FORWARDS
            && let Some(oldest) = order.pop_front()
        {
            ids.remove(&oldest);
        }
        true
    }
}

/// A write that waits for other regions, or for the new replicas of keys that have moved.
#[derive(Debug)]
pub(super) struct RegionWrite {
    pub origin: Origin,
    pub response: Response,
    pub regions: usize,
    pub level: WriteLevel,
    /// Its updates and those that it may have observed, so that a retry without effect waits too.
    pub versions: Vec<(Partition, VersionVector)>,
    pub at: Duration,
}
