//! Cluster mode: several members enforce shared limits, and any member serves any client. The ring assigns each counter an
//! owner. `decide` forwards debits to the owners, or uses leases or gossip where the rule allows it; `notifications` carries
//! the lease and gossip traffic.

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
mod voters;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus::IntCounter;
use quorate_group::GroupHandle;
use quorate_member::peer::{PeerConfig, PeerLimits};
use quorate_rate_limiter_core::gossip::Gossip;
use quorate_rate_limiter_core::lease::LeaseCache;
use quorate_rate_limiter_core::ring::{
    LossTracker, Notification, OwnershipLease, ProcessId, Ring, RingChange,
};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use group::{GROUP, MetadataGroup, start};
pub use handover::hand_over;
pub use listener::serve_peers;
pub use membership::run_voter;
pub use non_voter::run_non_voter;
pub use notifications::run_notifier;
pub use replication::replicate;
pub use voters::is_voter;

use crate::counter_store::{CounterStore, uptime};
use connection::PeerConnection;

/// The limits of peer connections. A frame fits 64 descriptors that each match 1,000 rules.
const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: 4 << 20,
    buffer_bytes: 8 << 10,
    write_timeout: Duration::from_secs(5),
};
/// A process that has not joined by then assumes that it is partitioned.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// This member's cluster state and its connections to the other members.
pub struct Peers {
    store: Arc<CounterStore>,
    ownership: Mutex<OwnershipLease>,
    losses: Mutex<LossTracker>,
    config: PeerConfig,
    connections: Mutex<BTreeMap<String, PeerConnection>>,
    /// The quota leases that this member holds.
    leases: Mutex<LeaseCache>,
    gossip: Mutex<Gossip>,
    /// Ring changes whose handover has not started.
    changes: Mutex<VecDeque<RingChange>>,
    /// The last ring version whose handover is complete.
    handed_over_version: AtomicU64,
    /// Notified when the ring is updated or a peer acknowledges it.
    has_changed: Notify,
    /// Triggers an early read of the ring.
    must_read: Notify,
    /// Cancelled to start leaving the ring. `has_left` is cancelled once the handover is complete.
    leaving: CancellationToken,
    has_left: CancellationToken,
    /// Whether this member has ever been an active owner.
    has_joined: AtomicBool,
    /// The largest member count seen, which divides limits for local fallback. Using the current count would start new shares
    /// at each ring change. 0 until a count is known.
    peak_members: AtomicU32,
    /// Whether counters were restored from a checkpoint. Some of them may now have other owners.
    has_checkpoint: AtomicBool,
    /// For serving non-voters: the Raft group, each one's last contact, and a lock that serializes their ring changes.
    group: Option<GroupHandle>,
    last_contact: Mutex<BTreeMap<ProcessId, Duration>>,
    ring_change_lock: tokio::sync::Mutex<()>,
    local_fallbacks: IntCounter,
    /// The same count as `local_fallbacks`, under its conventional metric name.
    local_fallback: Option<IntCounter>,
}

/// Ignores poisoning: no holder can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peers {
    /// Creates the state of a process that has seen no ring.
    pub fn new(
        id: ProcessId,
        config: PeerConfig,
        store: Arc<CounterStore>,
        local_fallbacks: IntCounter,
    ) -> Self {
        Self {
            store,
            leases: Mutex::new(LeaseCache::new(fastrand::u64(..))),
            gossip: Mutex::new(Gossip::new(id.clone())),
            losses: Mutex::new(LossTracker::new(id.clone())),
            ownership: Mutex::new(OwnershipLease::new(id)),
            config,
            connections: Mutex::default(),
            changes: Mutex::default(),
            handed_over_version: AtomicU64::new(0),
            has_changed: Notify::new(),
            must_read: Notify::new(),
            leaving: CancellationToken::new(),
            has_left: CancellationToken::new(),
            has_joined: AtomicBool::new(false),
            peak_members: AtomicU32::new(0),
            has_checkpoint: AtomicBool::new(false),
            group: None,
            last_contact: Mutex::default(),
            ring_change_lock: tokio::sync::Mutex::default(),
            local_fallbacks,
            local_fallback: None,
        }
    }

    /// This process's identity.
    pub fn id(&self) -> ProcessId {
        lock(&self.ownership).id().clone()
    }

    /// The clock of the ownership lease.
    pub fn now(&self) -> Duration {
        uptime()
    }

    /// Applies a ring that was read from the Raft group at `read_started`, or received from a peer (`None`). Opens a connection
    /// to each of its members.
    pub fn on_ring(&self, ring: Ring, read_started: Option<Duration>) {
        let (mut ownership, now) = (lock(&self.ownership), self.now());
        if !ownership.is_update(&ring, read_started.is_some()) {
            return;
        }
        let before = ownership.ring().cloned().unwrap_or_default();
        let mut connections = lock(&self.connections);
        if before.version < ring.version {
            // A member that was removed from the Raft group cannot read the ring, but still has counters to hand over.
            let shown = Notification::Ring(ring.clone());
            connections
                .values()
                .for_each(|connection| connection.notify(&shown));
        }
        connections.retain(|name, _| ring.members.contains_key(name));
        let others = ring.members.keys();
        for name in others.filter(|name| **name != ownership.id().name) {
            let open = || PeerConnection::open(self.config.clone(), name.clone());
            connections.entry(name.clone()).or_insert_with(open);
        }
        drop(connections);
        lock(&self.gossip).set_ring(&ring);
        self.count_members(ring.members.len());
        if before.version < ring.version {
            let returns =
                ring.has(ownership.id()) && self.has_checkpoint.swap(false, Ordering::Relaxed);
            let change = match returns {
                true => RingChange::after_restart(ownership.id(), &ring),
                false => RingChange::new(ownership.id(), &before, &ring),
            };
            lock(&self.losses).on_ring(&before, &ring, now);
            lock(&self.changes).push_back(change);
        }
        ownership.on_ring(ring, read_started, now);
        drop(ownership);
        self.on_state_change();
    }

    fn count_members(&self, members: usize) {
        let members = u32::try_from(members).unwrap_or(u32::MAX);
        self.peak_members.fetch_max(members, Ordering::Relaxed);
    }

    /// Waits until clients may be served: the member has joined, or the join timed out and it knows its fallback share. Serving
    /// earlier would give every client a second full limit.
    pub async fn wait_until_ready(&self) {
        let until = self.now() + JOIN_TIMEOUT;
        let is_alone = || until < self.now() && self.peak_members.load(Ordering::Relaxed) > 0;
        while !self.has_joined() && !is_alone() {
            let _ = timeout(Duration::from_millis(100), self.has_changed.notified()).await;
        }
    }

    /// Updates `has_joined` and wakes tasks that wait for a change.
    fn on_state_change(&self) {
        if lock(&self.ownership).is_settled(self.now()) {
            self.has_joined.store(true, Ordering::Relaxed);
        }
        self.has_changed.notify_waiters();
    }

    /// Whether the member has ever joined. From then on it can serve every request, even if peers are unreachable.
    pub fn has_joined(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed)
    }
}
