//! The budget for all that a member holds for its clients: connection buffers, requests and replies.
//!
//! Memory is reserved before it is allocated. Three rules prevent deadlock and starvation:
//! - A caller reserves all that it needs of one [`Use`] at once, so a waiter holds none of it.
//! - Each use has its own pool, so a request may be held while its reply waits.
//! - A part of each pool is kept for small reservations, which never queue behind large ones.
//!
//! The budget is global, like [`crate::refusals`]: a process is one member, and all of its listeners share its memory.

mod metrics;
mod pool;
mod reservation;

use std::sync::LazyLock;
use std::time::Duration;

use crate::memory_budget::MemoryBudget;
use crate::refusals::{self, Cause};
pub(crate) use metrics::register_metrics;
use pool::Pool;
pub use reservation::Reservation;

/// A reservation of at most this size is small.
pub const SMALL_BYTES: usize = 64 << 10;
/// How often a waiter reports that it still waits.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

static GLOBAL: LazyLock<ClientMemory> =
    LazyLock::new(|| ClientMemory::new(Limits::new(MemoryBudget::default())));

/// The budget of this process.
pub fn global() -> &'static ClientMemory {
    &GLOBAL
}

/// Sizes the budget of this process. Call it before any listener is open.
pub fn configure(limits: Limits) {
    GLOBAL.set_limits(limits);
}

/// What memory is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// The buffers of an open connection.
    Connection,
    /// A request that is being read or run, and what it decompresses to.
    Request,
    /// A reply, or the events of a watch or subscription, until the client has them.
    Reply,
}

impl Use {
    const ALL: [Self; 3] = [Self::Connection, Self::Request, Self::Reply];

    /// The value of the metric label `use`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Request => "request",
            Self::Reply => "reply",
        }
    }
}

/// The size of each pool, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub connections: usize,
    /// Counts each request once. The member's other shares must leave room for its copies in logs and stores.
    pub requests: usize,
    pub replies: usize,
}

impl Limits {
    /// The usual shares, which take 40% together.
    pub fn new(budget: MemoryBudget) -> Self {
        Self {
            connections: budget.share(20),
            requests: budget.share(8),
            replies: budget.share(12),
        }
    }
}

/// A reservation does not fit. The client may try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct Exhausted(pub Use);

impl Exhausted {
    /// Counts a refusal. Those that last appear in the resource's status.
    pub fn record(&self) {
        refusals::record(self.cause(), self);
    }

    pub(crate) fn cause(self) -> Cause {
        match self.0 {
            Use::Connection => Cause::ConnectionLimit,
            Use::Request | Use::Reply => Cause::Overloaded,
        }
    }

    fn message(self) -> &'static str {
        match self.0 {
            Use::Connection => {
                "the memory for connections is full; close some, or raise the memory request"
            }
            Use::Request => {
                "the memory for requests is full; send fewer large requests at once, or raise the memory request"
            }
            Use::Reply => {
                "the memory for replies is full; look for clients that read slowly, or raise the memory request"
            }
        }
    }
}

/// The pools of the three uses. Clones share them.
#[derive(Clone, Debug)]
pub struct ClientMemory(&'static [Pool; 3]);

impl ClientMemory {
    /// A budget apart from [`global`]. It is never freed, so that a reservation needs no reference count.
    pub fn new(limits: Limits) -> Self {
        let memory = Self(Box::leak(Box::new(Use::ALL.map(Pool::new))));
        memory.set_limits(limits);
        memory
    }

    fn set_limits(&self, limits: Limits) {
        let limits = [limits.connections, limits.requests, limits.replies];
        for (pool, limit) in self.0.iter().zip(limits) {
            pool.set_limit(limit);
        }
    }

    fn pool(&self, usage: Use) -> &'static Pool {
        &self.0[usage as usize]
    }

    /// Reserves without waiting, and without passing a waiter. A reservation that is larger than
    /// its pool is admitted when no other large one is held.
    pub fn try_reserve(&self, usage: Use, bytes: usize) -> Result<Reservation, Exhausted> {
        let pool = self.pool(usage);
        let class = pool.try_add(bytes).ok_or(Exhausted(usage))?;
        Ok(Reservation::new(pool, class, bytes))
    }

    /// Waits for its turn and reserves. Cancel-safe.
    pub async fn reserve(&self, usage: Use, bytes: usize) -> Reservation {
        if let Ok(reservation) = self.try_reserve(usage, bytes) {
            return reservation;
        }
        let pool = self.pool(usage);
        // The box keeps the future small for the usual case, which does not wait.
        let class = Box::pin(report_wait(usage, pool.add_in_turn(bytes))).await;
        Reservation::new(pool, class, bytes)
    }

    /// Like [`Self::reserve`]. After `timeout` it gives up, and records the refusal.
    pub async fn reserve_within(
        &self,
        usage: Use,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Reservation, Exhausted> {
        if let Ok(reservation) = self.try_reserve(usage, bytes) {
            return Ok(reservation);
        }
        let reserved = Box::pin(tokio::time::timeout(timeout, self.reserve(usage, bytes))).await;
        reserved
            .map_err(|_| Exhausted(usage))
            .inspect_err(Exhausted::record)
    }

    /// Counts bytes that are allocated already, even beyond the limit. The caller must allocate no
    /// more until there is [room](Self::has_room).
    pub fn charge(&self, usage: Use, bytes: usize) -> Reservation {
        let pool = self.pool(usage);
        Reservation::new(pool, pool.force_add(bytes), bytes)
    }

    /// Whether less than the limit is in use.
    pub fn has_room(&self, usage: Use) -> bool {
        self.used(usage) < self.limit(usage)
    }

    /// Waits until there is [room](Self::has_room).
    pub async fn room(&self, usage: Use) {
        if !self.has_room(usage) {
            Box::pin(report_wait(usage, self.pool(usage).room())).await;
        }
    }

    /// The bytes that a large reservation could get now.
    pub fn available(&self, usage: Use) -> usize {
        self.pool(usage).available()
    }

    /// Whether others wait, so that stalled holders should be disconnected.
    pub fn is_contended(&self, usage: Use) -> bool {
        self.pool(usage).has_waiters()
    }

    pub fn limit(&self, usage: Use) -> usize {
        self.pool(usage).limit()
    }

    pub fn used(&self, usage: Use) -> usize {
        self.pool(usage).used()
    }
}

/// Runs `wait`. Clients that keep waiting appear in the resource's status, as refused ones do.
async fn report_wait<T>(usage: Use, wait: impl Future<Output = T>) -> T {
    let mut wait = std::pin::pin!(wait);
    loop {
        if let Ok(output) = tokio::time::timeout(REPORT_INTERVAL, &mut wait).await {
            return output;
        }
        let exhausted = Exhausted(usage);
        refusals::hold(exhausted.cause(), exhausted);
    }
}

#[cfg(test)]
mod tests;
