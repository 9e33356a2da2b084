//! Cluster mode: several members enforce shared limits, and any member serves any client. The ring assigns each counter an
//! owner. `decide` forwards claims to the owners, or uses leases or gossip where the rule allows it; `notifications` carries
//! the lease and gossip traffic.

mod copies;
mod decide;
mod door;
mod group;
mod handover;
mod keeper;
mod line;
mod notices;
mod petition;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus::IntCounter;
use quorate_group::GroupHandle;
use quorate_node::bus::Roads;
use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::Purses;
use quorate_rate_limiter_core::ring::{Deeds, Id, Notice, Ring, Seat, Succession};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::codec::LengthDelimitedCodec;
use tokio_util::sync::CancellationToken;

pub use copies::copy;
pub use door::answer;
pub use group::{GROUP, Government, start};
pub use handover::hand_over;
pub use keeper::keep;
pub use notices::tell;
pub use petition::petition;
pub use voters::votes;

use crate::ledger::{Ledger, uptime};
use line::Line;

/// Large enough for 64 descriptors that each match 1,000 rules.
const MAX_FRAME: usize = 4 << 20;
/// A process that has not joined by then assumes that it is partitioned.
const JOINS_WITHIN: Duration = Duration::from_secs(5);

/// This member's cluster state and its connections to the other members.
pub struct Peers {
    ledger: Arc<Ledger>,
    seat: Mutex<Seat>,
    deeds: Mutex<Deeds>,
    roads: Roads,
    lines: Mutex<BTreeMap<String, Line>>,
    /// The quota leases that this member holds.
    purses: Mutex<Purses>,
    gossip: Mutex<Gossip>,
    /// Ring changes whose handover has not started.
    changes: Mutex<VecDeque<Succession>>,
    /// The last ring version whose handover is complete.
    followed: AtomicU64,
    /// Notified when the ring is updated or a peer acknowledges it.
    has_changed: Notify,
    /// Triggers an early read of the ring.
    must_read: Notify,
    /// Cancelled to start leaving the ring. `has_left` is cancelled once the handover is complete.
    leaves: CancellationToken,
    has_left: CancellationToken,
    /// Whether this member has ever been an active owner.
    has_begun: AtomicBool,
    /// The largest member count seen, which divides limits for local fallback. Using the current count would start new shares
    /// at each ring change. 0 until a count is known.
    most_members: AtomicU32,
    /// Whether counters were restored from a checkpoint. Some of them may now have other owners.
    returns: AtomicBool,
    /// For serving non-voters: the Raft group, each one's last contact, and a lock that serializes their ring changes.
    group: Option<GroupHandle>,
    heard: Mutex<BTreeMap<Id, Duration>>,
    turn: tokio::sync::Mutex<()>,
    alone: IntCounter,
}

/// The framing of peer connections.
fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder()
        .max_frame_length(MAX_FRAME)
        .new_codec()
}

/// Ignores poisoning: no holder can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Creates the state of a process that has seen no ring.
    pub fn new(id: Id, roads: Roads, ledger: Arc<Ledger>, alone: IntCounter) -> Self {
        Self {
            ledger,
            purses: Mutex::new(Purses::new(fastrand::u64(..))),
            gossip: Mutex::new(Gossip::new(id.clone())),
            deeds: Mutex::new(Deeds::new(id.clone())),
            seat: Mutex::new(Seat::new(id)),
            roads,
            lines: Mutex::default(),
            changes: Mutex::default(),
            followed: AtomicU64::new(0),
            has_changed: Notify::new(),
            must_read: Notify::new(),
            leaves: CancellationToken::new(),
            has_left: CancellationToken::new(),
            has_begun: AtomicBool::new(false),
            most_members: AtomicU32::new(0),
            returns: AtomicBool::new(false),
            group: None,
            heard: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            alone,
        }
    }

    /// This process's identity.
    pub fn id(&self) -> Id {
        lock(&self.seat).id().clone()
    }

    /// The clock of the ownership lease.
    pub fn now(&self) -> Duration {
        uptime()
    }

    /// Applies a ring that was read from the Raft group at `read_started`, or received from a peer (`None`). Opens a connection
    /// to each of its members.
    pub fn learn(&self, ring: Ring, asked: Option<Duration>) {
        let (mut seat, now) = (lock(&self.seat), self.now());
        if !seat.can_learn(&ring, asked.is_some()) {
            return;
        }
        let before = seat.ring().cloned().unwrap_or_default();
        let mut lines = lock(&self.lines);
        if before.version < ring.version {
            // A member that was removed from the Raft group cannot read the ring, but still has counters to hand over.
            let shown = Notice::Ring(ring.clone());
            lines.values().for_each(|line| line.tell(&shown));
        }
        lines.retain(|name, _| ring.members.contains_key(name));
        let others = ring.members.keys();
        for name in others.filter(|name| **name != seat.id().name) {
            let open = || Line::open(self.roads.clone(), name.clone());
            lines.entry(name.clone()).or_insert_with(open);
        }
        drop(lines);
        lock(&self.gossip).meet(&ring);
        self.count_members(ring.members.len());
        if before.version < ring.version {
            let returns = ring.has(seat.id()) && self.returns.swap(false, Ordering::Relaxed);
            let change = match returns {
                true => Succession::returning(seat.id(), &ring),
                false => Succession::new(seat.id(), &before, &ring),
            };
            lock(&self.deeds).learn(&before, &ring, now);
            lock(&self.changes).push_back(change);
        }
        seat.learn(ring, asked, now);
        drop(seat);
        self.look();
    }

    fn count_members(&self, members: usize) {
        let members = u32::try_from(members).unwrap_or(u32::MAX);
        self.most_members.fetch_max(members, Ordering::Relaxed);
    }

    /// Waits until clients may be served: the member has joined, or the join timed out and it knows its fallback share. Serving
    /// earlier would give every client a second full limit.
    pub async fn can_answer(&self) {
        let until = self.now() + JOINS_WITHIN;
        let is_alone = || until < self.now() && self.most_members.load(Ordering::Relaxed) > 0;
        while !self.has_begun() && !is_alone() {
            let _ = timeout(Duration::from_millis(100), self.has_changed.notified()).await;
        }
    }

    /// Updates `has_joined` and wakes tasks that wait for a change.
    fn look(&self) {
        if lock(&self.seat).is_settled(self.now()) {
            self.has_begun.store(true, Ordering::Relaxed);
        }
        self.has_changed.notify_waiters();
    }

    /// Whether the member has ever joined. From then on it can serve every request, even if peers are unreachable.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }
}
