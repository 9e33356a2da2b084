//! Several members that keep one limit. The ring says whose a counter is, and any member answers any client: `decide` asks the
//! owners of the counters that a request touches, or does without them where the rule lets it; `notices` has what members tell
//! each other for that.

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

/// 64 descriptors, for each of which 1,000 rules hold.
const MAX_FRAME: usize = 4 << 20;
/// A process that takes no part by then does not reach the others.
const JOINS_WITHIN: Duration = Duration::from_secs(5);

/// The others, and what is this member's.
pub struct Peers {
    ledger: Arc<Ledger>,
    seat: Mutex<Seat>,
    deeds: Mutex<Deeds>,
    roads: Roads,
    lines: Mutex<BTreeMap<String, Line>>,
    /// What was lent to this member.
    purses: Mutex<Purses>,
    gossip: Mutex<Gossip>,
    /// Changes of the ring for which nothing was handed over yet.
    changes: Mutex<VecDeque<Succession>>,
    /// The last version for which everything was.
    followed: AtomicU64,
    /// There is another ring, or somebody follows it.
    has_changed: Notify,
    /// Somebody knows of a newer ring.
    must_read: Notify,
    /// Cancelled when the member is to leave the ring, and when it has left and given all away.
    leaves: CancellationToken,
    has_left: CancellationToken,
    /// Whether it has ever decided on what is its own.
    has_begun: AtomicBool,
    /// The most members that there were: among so many the limit is shared out while an owner is away. Were it those that are
    /// left, each change of the ring would begin new shares. 0 while it knows of no group.
    most_members: AtomicU32,
    /// Whether it begins with counters of an earlier process, of which some may be others' by now.
    returns: AtomicBool,
    /// What it reads and proposes by for those without a vote; when it heard them last; and who changes the ring now.
    group: Option<GroupHandle>,
    heard: Mutex<BTreeMap<Id, Duration>>,
    turn: tokio::sync::Mutex<()>,
    alone: IntCounter,
    /// The same count as `alone`, under its conventional metric name.
    local_fallback: Option<IntCounter>,
}

/// Frames between members.
fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder()
        .max_frame_length(MAX_FRAME)
        .new_codec()
}

/// Nothing that holds one can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Of a process that has seen no ring. `alone` counts what is decided without its owner.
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
            local_fallback: None,
        }
    }

    /// Who this member is.
    pub fn id(&self) -> Id {
        lock(&self.seat).id().clone()
    }

    /// Leases are told by this clock.
    pub fn now(&self) -> Duration {
        uptime()
    }

    /// Takes in a ring that the group was asked for then, or that another member showed. There is a line to each of the others
    /// from now on.
    pub fn learn(&self, ring: Ring, asked: Option<Duration>) {
        let (mut seat, now) = (lock(&self.seat), self.now());
        if !seat.can_learn(&ring, asked.is_some()) {
            return;
        }
        let before = seat.ring().cloned().unwrap_or_default();
        let mut lines = lock(&self.lines);
        if before.version < ring.version {
            // Who was taken out of the group reads the ring no more, and still has counters to hand over.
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

    /// Returns when clients may ask: it takes part, or has waited for that in vain and knows its share. Before that it would give
    /// a second budget to everybody.
    pub async fn can_answer(&self) {
        let until = self.now() + JOINS_WITHIN;
        let is_alone = || until < self.now() && self.most_members.load(Ordering::Relaxed) > 0;
        while !self.has_begun() && !is_alone() {
            let _ = timeout(Duration::from_millis(100), self.has_changed.notified()).await;
        }
    }

    /// What may have changed.
    fn look(&self) {
        if lock(&self.seat).is_settled(self.now()) {
            self.has_begun.store(true, Ordering::Relaxed);
        }
        self.has_changed.notify_waiters();
    }

    /// Whether it took part once: from then on it has an answer for everybody, whoever is away.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }
}
