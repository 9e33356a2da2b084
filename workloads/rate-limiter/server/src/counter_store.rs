//! A RateLimiter member's counter table behind a lock, with the clock that drives it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_rate_limiter_core::ring::{Malformed, Ring, RingChange};
use quorate_rate_limiter_core::{
    CounterOp, Counters, Decision, DecisionMode, LeaseGrant, Micros, Usage,
};
use quorate_server_base::fault_hooks::unix_time;
use rustix::time::{ClockId, clock_gettime};

/// Bulk operations release the lock after this many counters, or a small multiple.
const BATCH_SIZE: usize = 256;

/// Encoded chunks by recipient, and the index at which to continue.
pub type Chunks = (Vec<(String, Vec<u8>)>, usize);

/// Thread-safe access to [`Counters`].
pub struct CounterStore {
    counters: Mutex<Counters>,
    clock: Clock,
}

/// Reads the wall clock once and then advances monotonically, so that clock steps do not affect limits.
struct Clock {
    origin: Duration,
    epoch: Micros,
}

/// `CLOCK_BOOTTIME`: monotonic, and advancing during suspend, as leases require.
pub fn uptime() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

impl Clock {
    fn new() -> Self {
        Self {
            origin: uptime(),
            epoch: unix_time().as_micros() as Micros,
        }
    }

    fn now(&self) -> Micros {
        self.epoch + uptime().saturating_sub(self.origin).as_micros() as Micros
    }
}

impl CounterStore {
    /// Creates an empty store.
    pub fn new(max_counters: usize) -> Self {
        Self {
            counters: Mutex::new(Counters::new(max_counters)),
            clock: Clock::new(),
        }
    }

    /// The counters' current time.
    pub fn now(&self) -> Micros {
        self.clock.now()
    }

    /// Decides all operations of a request atomically.
    pub fn decide(&self, ops: &[CounterOp], mode: DecisionMode) -> Decision {
        let now = self.clock.now();
        self.counters().decide(ops, mode, now)
    }

    /// Grants a quota lease. See [`Counters::grant_lease`].
    pub fn grant_lease(&self, number: u64, wanted: &Usage, members: u32) -> Option<LeaseGrant> {
        let now = self.clock.now();
        self.counters().grant_lease(number, wanted, members, now)
    }

    /// Ends a lease and counts its `spent` hits.
    pub fn return_lease(&self, number: u64, spent: u32) {
        let now = self.clock.now();
        self.counters().return_lease(number, spent, now);
    }

    /// Releases a request's reservations.
    pub fn release(&self, request: u64) {
        let now = self.clock.now();
        self.counters().release(request, now);
    }

    /// Adds hits that other members allowed.
    pub fn add_usage(&self, amounts: &[Usage]) {
        let now = self.clock.now();
        // In batches, so that requests do not wait long for the lock.
        for amounts in amounts.chunks(BATCH_SIZE) {
            let mut counters = self.counters();
            amounts.iter().for_each(|it| counters.add_usage(it, now));
        }
    }

    /// Ends the quota leases of outgoing counters. See [`Counters::close_leases`].
    pub fn close_leases(&self, change: &RingChange) {
        let now = self.clock.now();
        self.counters().close_leases(change, now);
    }

    /// See [`Counters::is_complete`].
    pub fn is_complete(&self) -> bool {
        self.counters().is_complete()
    }

    /// Hands over one batch of counters, starting at index `from`. Returns `None` at the end of the table.
    pub fn hand_over(&self, from: usize, change: &RingChange) -> Option<Chunks> {
        let (mut counters, now) = (self.counters(), self.clock.now());
        let next = from + 4 * BATCH_SIZE;
        let is_there = from < counters.len();
        is_there.then(|| (counters.hand_over(from..next, change, now), next))
    }

    /// Applies [`Counters::drop_handed_over`] to one batch. Returns the index of the next, if any.
    pub fn drop_handed_over(
        &self,
        from: usize,
        change: &RingChange,
        confirmed: &BTreeSet<String>,
    ) -> Option<usize> {
        let mut counters = self.counters();
        let next = from + 4 * BATCH_SIZE;
        counters.drop_handed_over(from..next, change, confirmed);
        (next < counters.len()).then_some(next)
    }

    /// Encodes one batch of long-window counters (window over an hour) for their backup members in `ring`. See
    /// [`Counters::replicate`].
    pub fn replicate(
        &self,
        from: usize,
        owner: &str,
        ring: &Ring,
        is_full_sync: bool,
    ) -> Option<Chunks> {
        let (mut counters, now) = (self.counters(), self.clock.now());
        let next = from + 4 * BATCH_SIZE;
        let backup = |shard_key| ring.backup(owner, shard_key);
        let is_there = from < counters.len();
        is_there.then(|| {
            (
                counters.replicate(from..next, backup, is_full_sync, now),
                next,
            )
        })
    }

    /// Merges a chunk from another member.
    pub fn take_over(&self, chunk: &[u8]) -> Result<(), Malformed> {
        let now = self.clock.now();
        self.counters().take_over(chunk, now)
    }

    /// Snapshots the long-window counters in batches, each with its time.
    pub fn snapshots(&self) -> impl Iterator<Item = (Micros, Vec<u8>)> {
        self.encode(Counters::snapshot)
    }

    /// The same for [`Counters::gossip_snapshot`].
    pub fn gossip_snapshots(&self) -> impl Iterator<Item = (Micros, Vec<u8>)> {
        self.encode(Counters::gossip_snapshot)
    }

    /// The same for [`Counters::standalone_snapshot`].
    pub fn standalone_snapshots(&self) -> impl Iterator<Item = (Micros, Vec<u8>)> {
        self.encode(Counters::standalone_snapshot)
    }

    fn encode(
        &self,
        snapshot: fn(&mut Counters, Range<usize>, Micros) -> Vec<u8>,
    ) -> impl Iterator<Item = (Micros, Vec<u8>)> {
        let places = (0..).step_by(4 * BATCH_SIZE);
        places.map_while(move |from| {
            let (mut counters, now) = (self.counters(), self.clock.now());
            let is_there = from < counters.len();
            is_there.then(|| {
                (
                    now,
                    snapshot(&mut counters, from..from + 4 * BATCH_SIZE, now),
                )
            })
        })
    }

    /// Restores a snapshot chunk.
    pub fn restore(&self, chunk: &[u8], taken_at: Micros) -> Result<(), Malformed> {
        let now = self.clock.now();
        self.counters().restore(chunk, taken_at, now)
    }

    /// Frees the memory of one batch of expired counters.
    pub fn sweep(&self) {
        let now = self.clock.now();
        self.counters().sweep(now);
    }

    /// How many counters there are.
    pub fn len(&self) -> usize {
        self.counters().len()
    }

    /// Ignores poisoning: no holder can panic halfway through a change.
    fn counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
