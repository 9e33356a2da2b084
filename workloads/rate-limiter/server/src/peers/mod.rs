//! The RateLimiter's cluster mode: several members enforce shared limits, and any member serves any client. A hash ring assigns
//! each counter to one member, its owner.
//!
//! `decide` forwards counter operations to the owners, or uses quota leases or gossip where the rule allows it. `notifications`
//! carries the lease and gossip traffic.

mod admission;
mod connection;
mod decide;
mod group;
mod handover;
mod listener;
mod membership;
mod non_voter;
mod notifications;
mod replication;
#[cfg(test)]
mod tests;
mod trace_frame;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use prometheus::IntCounter;
use quorate_member_runtime::metadata::QUEUE_CAPACITY;
use quorate_member_runtime::peer::{PeerConfig, PeerLimits};
use quorate_rate_limiter_core::admission::PeerMessage;
use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::LeaseCache;
use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::{
    self, ForwardedResponse, LossTracker, Membership, ProcessId, Ring, controller,
};
use quorate_wire::rate_limiter::VOTERS;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use group::{CLUSTER_FDS, fallback_counter, start};

use crate::counter_store::{CounterStore, uptime};
use connection::PeerConnection;

/// The limits of peer connections. A frame fits 64 descriptors that each match 1,000 rules.
const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: 4 << 20,
    buffer_bytes: 8 << 10,
    write_timeout: Duration::from_secs(5),
};
/// A member that has not joined by then assumes that it is partitioned.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// An input to the membership controller.
type Event = controller::Event<oneshot::Sender<Option<ForwardedResponse>>>;

/// Whether this member is, or will become, a voter in the Raft group.
pub fn is_voter(name: &str) -> bool {
    ring::is_voter(name, VOTERS.into())
}

/// This member's cluster state and its connections to the other members.
pub struct Peers {
    store: Arc<CounterStore>,
    membership: Mutex<Membership>,
    losses: Mutex<LossTracker>,
    config: PeerConfig,
    connections: Mutex<BTreeMap<String, PeerConnection>>,
    /// The quota leases that this member holds.
    leases: Mutex<LeaseCache>,
    gossip: Mutex<Gossip>,
    /// The next index of the counter table, during a handover.
    handover_cursor: Mutex<Option<usize>>,
    admission_inbox: OnceLock<mpsc::Sender<PeerMessage>>,
    /// Notified when the ring is updated or a peer acknowledges it.
    has_changed: Notify,
    controller: mpsc::Sender<Event>,
    /// A copy of [`Membership::has_left`] that a task can wait for.
    has_left: CancellationToken,
    /// A copy of [`Membership::peak_members`] that needs no lock.
    peak_members: AtomicU32,
    local_fallbacks: IntCounter,
}

/// Ignores poisoning: no holder can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Creates the state of a member that has seen no ring, and the receiver of its controller's events.
    pub fn new(
        id: ProcessId,
        config: PeerConfig,
        store: Arc<CounterStore>,
        has_checkpoint: bool,
        local_fallbacks: IntCounter,
    ) -> (Self, mpsc::Receiver<Event>) {
        let (controller, events) = mpsc::channel(QUEUE_CAPACITY);
        let peers = Self {
            store,
            leases: Mutex::new(LeaseCache::new(fastrand::u64(..))),
            gossip: Mutex::new(Gossip::new(id.clone())),
            losses: Mutex::new(LossTracker::new(id.clone())),
            membership: Mutex::new(Membership::new(id, has_checkpoint, uptime())),
            config,
            connections: Mutex::default(),
            handover_cursor: Mutex::default(),
            admission_inbox: OnceLock::new(),
            has_changed: Notify::new(),
            controller,
            has_left: CancellationToken::new(),
            peak_members: AtomicU32::new(0),
            local_fallbacks,
        };
        (peers, events)
    }

    /// This member's identity.
    pub fn id(&self) -> ProcessId {
        lock(&self.membership).lease().id().clone()
    }

    /// The clock of the ownership lease.
    pub fn now(&self) -> Duration {
        uptime()
    }

    /// Changes the membership state at the current time, and refreshes the copies of it.
    fn update<T>(&self, change: impl FnOnce(&mut Membership, Duration) -> T) -> T {
        let mut membership = lock(&self.membership);
        let result = change(&mut membership, self.now());
        self.peak_members
            .store(membership.peak_members(), Ordering::Relaxed);
        if membership.has_left() {
            self.has_left.cancel();
        }
        result
    }

    /// Triggers an early read of the ring.
    pub fn read_now(&self) {
        let _ = self.controller.try_send(Event::ReadNow);
    }

    /// Applies a ring that was read from the Raft group at `read_started`, or received from a peer (`None`). Opens a connection
    /// to each of its members.
    pub fn on_ring(&self, ring: Ring, read_started: Option<Duration>) {
        self.update(|membership, now| {
            if membership.lease().is_update(&ring, read_started.is_some()) {
                self.update_connections(membership, &ring);
                lock(&self.gossip).set_ring(&ring);
            }
            membership.on_ring(ring, read_started, &mut lock(&self.losses), now);
        });
        self.has_changed.notify_waiters();
    }

    fn update_connections(&self, membership: &Membership, ring: &Ring) {
        let mut connections = lock(&self.connections);
        if membership.version() < ring.version {
            // A member that was removed from the Raft group cannot read the ring, but still has counters to hand over.
            let notification = Notification::Ring(ring.clone());
            connections
                .values()
                .for_each(|connection| connection.notify(&notification));
        }
        connections.retain(|name, _| ring.members.contains_key(name));
        let others = ring.members.keys();
        for name in others.filter(|name| **name != membership.lease().id().name) {
            let open = || PeerConnection::open(self.config.clone(), name.clone());
            connections.entry(name.clone()).or_insert_with(open);
        }
    }

    /// Waits until clients may be served: the member has joined, or the join timed out and it knows its fallback limit (1/N of
    /// each limit). Serving earlier would give every client a second full limit.
    pub async fn wait_until_ready(&self) {
        let until = self.now() + JOIN_TIMEOUT;
        let is_alone = || until < self.now() && self.peak_members.load(Ordering::Relaxed) > 0;
        while !self.has_joined() && !is_alone() {
            let _ = timeout(Duration::from_millis(100), self.has_changed.notified()).await;
        }
    }

    /// Whether the member has ever joined. From then on it can serve every request, even if peers are unreachable.
    pub fn has_joined(&self) -> bool {
        lock(&self.membership).has_joined()
    }
}
