//! The counters of this member, and its time.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_rate_limiter_core::ring::{Malformed, Ring, Succession};
use quorate_rate_limiter_core::{Amount, Claim, Counters, Decision, Lent, Micros, Purpose};
use rustix::time::{ClockId, clock_gettime};

/// Counters that are changed behind one lock.
const AT_ONCE: usize = 256;

/// Some counters for those who are named, and where the next ones are.
pub type Pieces = (Vec<(String, Vec<u8>)>, usize);

/// See the module.
pub struct Ledger {
    counters: Mutex<Counters>,
    clock: Clock,
}

/// The time of day was taken once: a clock that is set changes no limit.
struct Clock {
    origin: Duration,
    epoch: Micros,
}

/// A clock that nobody sets, and that goes on while the machine sleeps: leases and loans are told by it.
pub fn uptime() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or_default())
}

impl Clock {
    fn new() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        Self {
            origin: uptime(),
            epoch: since.map_or(0, |since| since.as_micros() as Micros),
        }
    }

    fn now(&self) -> Micros {
        self.epoch + uptime().saturating_sub(self.origin).as_micros() as Micros
    }
}

impl Ledger {
    /// One that has counted nothing yet.
    pub fn new(max_counters: usize) -> Self {
        Self {
            counters: Mutex::new(Counters::new(max_counters)),
            clock: Clock::new(),
        }
    }

    /// The time, as the counters have it.
    pub fn now(&self) -> Micros {
        self.clock.now()
    }

    /// Decides on all claims of a request at once.
    pub fn decide(&self, claims: &[Claim], purpose: Purpose) -> Decision {
        let now = self.clock.now();
        self.counters().decide(claims, purpose, now)
    }

    /// Lends to one of so many members.
    pub fn lend(&self, number: u64, wanted: &Amount, members: u32) -> Option<Lent> {
        let now = self.clock.now();
        self.counters().lend(number, wanted, members, now)
    }

    /// A loan is back, of which so many were spent.
    pub fn returned(&self, number: u64, spent: u32) {
        let now = self.clock.now();
        self.counters().returned(number, spent, now);
    }

    /// What was set aside for this request is free again.
    pub fn release(&self, request: u64) {
        let now = self.clock.now();
        self.counters().release(request, now);
    }

    /// Counts what others let through.
    pub fn count(&self, amounts: &[Amount]) {
        let now = self.clock.now();
        // Not all at once: a request that waits for the lock waits for a few of them.
        for amounts in amounts.chunks(AT_ONCE) {
            let mut counters = self.counters();
            amounts.iter().for_each(|it| counters.count(it, now));
        }
    }

    /// Ends loans of what goes to others: see [`Counters::close`].
    pub fn close(&self, succession: &Succession) {
        let now = self.clock.now();
        self.counters().close(succession, now);
    }

    /// See [`Counters::has_all`].
    pub fn has_all(&self) -> bool {
        self.counters().has_all()
    }

    /// Counters that go to others, from a place on, and the next place; none at the end.
    pub fn hand_over(&self, from: usize, succession: &Succession) -> Option<Pieces> {
        let (mut counters, now) = (self.counters(), self.clock.now());
        let next = from + 4 * AT_ONCE;
        let is_there = from < counters.len();
        is_there.then(|| (counters.hand_over(from..next, succession, now), next))
    }

    /// See [`Counters::drop_handed_over`]. Releases the lock between batches.
    pub fn drop_handed_over(&self, succession: &Succession, unreached: &BTreeSet<String>) {
        for from in (0..self.len()).step_by(4 * AT_ONCE) {
            let places = from..from + 4 * AT_ONCE;
            self.counters()
                .drop_handed_over(places, succession, unreached);
        }
    }

    /// Counters of long windows that changed, or all of them, from a place on, for those who have them next by this ring; and
    /// the next place.
    pub fn tell(&self, from: usize, owner: &str, ring: &Ring, is_again: bool) -> Option<Pieces> {
        let (mut counters, now) = (self.counters(), self.clock.now());
        let next = from + 4 * AT_ONCE;
        let heir = |root| ring.next_after(owner, root);
        let is_there = from < counters.len();
        is_there.then(|| (counters.tell(from..next, heir, is_again, now), next))
    }

    /// Takes in what another member handed over.
    pub fn take_over(&self, piece: &[u8]) -> Result<(), Malformed> {
        let now = self.clock.now();
        self.counters().take_over(piece, now)
    }

    /// Counters of long windows, a few at a time, and when that was.
    pub fn copies(&self) -> impl Iterator<Item = (Micros, Vec<u8>)> {
        let places = (0..).step_by(4 * AT_ONCE);
        places.map_while(|from| {
            let (mut counters, now) = (self.counters(), self.clock.now());
            let is_there = from < counters.len();
            is_there.then(|| (now, counters.copy(from..from + 4 * AT_ONCE, now)))
        })
    }

    /// Takes in what was so then.
    pub fn recall(&self, piece: &[u8], told: Micros) -> Result<(), Malformed> {
        let now = self.clock.now();
        self.counters().recall(piece, told, now)
    }

    /// Tidies up a little.
    pub fn tidy(&self) {
        let now = self.clock.now();
        self.counters().tidy(now);
    }

    /// How many counters there are.
    pub fn len(&self) -> usize {
        self.counters().len()
    }

    /// Nothing that holds it can panic halfway through a change.
    fn counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
