//! The memory limit that all Kafka client connections of a broker share, for requests that are being
//! read and for unsent responses.
//!
//! A request reserves its whole length before it is read, so every admitted request can finish, and
//! a waiting one holds nothing. Large requests take at most half of the budget, which leaves room
//! for responses and small requests. When little is left, responses shrink. A few stalled clients
//! could still block all others, so the stalled connections that hold the most are closed.

use std::cell::Cell;
use std::rc::Rc;

use quorate_commit_log_core::Millis;
use tokio::sync::{Mutex, Notify};

/// A connection that holds memory this long without progress is stalled.
const STALL_TIMEOUT: Millis = 5000;
/// Requests up to this size never wait behind larger ones.
const MAX_SMALL_REQUEST_BYTES: usize = 64 << 10;
/// Large requests leave this fraction of the budget free for small ones.
const HEADROOM_DIVISOR: usize = 16;

/// The shared limit and the bytes in use.
pub struct MemoryBudget {
    limit: usize,
    held: Cell<usize>,
    /// The part of `held` that requests have.
    held_by_requests: Cell<usize>,
    small_requests: WaitQueue,
    large_requests: WaitQueue,
    released: Notify,
}

/// The requests of one size class that wait for memory, in their order of arrival.
#[derive(Default)]
struct WaitQueue {
    /// The first request holds this lock, which is fair.
    head: Mutex<()>,
    /// The free bytes that the first request waits for.
    wanted: Cell<usize>,
}

/// Withdraws a request's demand when it is admitted, or when its connection closes.
struct Demand<'a>(&'a WaitQueue);

impl Drop for Demand<'_> {
    fn drop(&mut self) {
        self.0.wanted.set(0);
    }
}

impl MemoryBudget {
    pub fn new(max_bytes: usize) -> Rc<Self> {
        Rc::new(Self {
            limit: max_bytes,
            held: Cell::new(0),
            held_by_requests: Cell::new(0),
            small_requests: WaitQueue::default(),
            large_requests: WaitQueue::default(),
            released: Notify::new(),
        })
    }

    pub fn held(&self) -> usize {
        self.held.get()
    }

    /// The bytes that new responses may take. They leave what the next requests wait for, or busy
    /// consumers could starve a large request.
    pub fn available(&self) -> usize {
        self.limit.saturating_sub(self.held() + self.wanted())
    }

    fn wanted(&self) -> usize {
        self.small_requests.wanted.get() + self.large_requests.wanted.get()
    }

    /// Returns once a request of this size fits, and all earlier ones of its class were admitted.
    async fn wait_for_room(&self, bytes: usize) {
        let headroom = self.limit / HEADROOM_DIVISOR;
        let (queue, wanted, request_limit) = if bytes <= MAX_SMALL_REQUEST_BYTES {
            (&self.small_requests, bytes, self.limit)
        } else {
            let wanted = bytes + headroom;
            (&self.large_requests, wanted, wanted.max(self.limit / 2))
        };
        let _head = queue.head.lock().await;
        let _demand = Demand(queue);
        queue.wanted.set(wanted);
        while self.held() + wanted > self.limit
            || self.held_by_requests.get() + bytes > request_limit
        {
            self.released.notified().await;
        }
    }

    /// The stalled connections to close, largest first, so that half of the budget is free and the
    /// next waiting requests fit.
    pub fn select_victims<'s, T>(
        &self,
        shares: impl Iterator<Item = (&'s Reservation, T)>,
        now: Millis,
    ) -> Vec<T> {
        let over_half = self.held().saturating_sub(self.limit / 2);
        let mut excess = over_half.max(self.wanted());
        if excess == 0 {
            return Vec::new();
        }
        let stalled =
            shares.filter(|(one, _)| one.bytes() > 0 && one.since.get() + STALL_TIMEOUT < now);
        let mut stalled: Vec<_> = stalled.collect();
        stalled.sort_by_key(|(share, _)| share.bytes());
        let mut victims = Vec::new();
        while excess > 0
            && let Some((share, owner)) = stalled.pop()
        {
            excess = excess.saturating_sub(share.bytes());
            victims.push(owner);
        }
        victims
    }
}

/// The part of the budget that one connection holds in one direction.
pub struct Reservation {
    budget: Rc<MemoryBudget>,
    direction: Direction,
    bytes: Cell<usize>,
    /// When it last made progress.
    since: Cell<Millis>,
}

/// What a [`Reservation`] holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Request,
    Response,
}

impl Reservation {
    pub fn new(budget: &Rc<MemoryBudget>, direction: Direction) -> Self {
        Self {
            budget: Rc::clone(budget),
            direction,
            bytes: Cell::new(0),
            since: Cell::new(0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Waits until a whole request fits, and reserves it. The wait does not count as a stall.
    pub async fn reserve(&self, bytes: usize, now: impl FnOnce() -> Millis) {
        assert_eq!(self.bytes(), 0, "a waiting request holds no memory");
        self.budget.wait_for_room(bytes).await;
        self.add(bytes, now());
    }

    /// Adds bytes even beyond the limit, because they are allocated already.
    pub fn add(&self, bytes: usize, now: Millis) {
        if self.bytes() == 0 {
            self.record_progress(now);
        }
        self.bytes.update(|own| own + bytes);
        self.budget.held.update(|all| all + bytes);
        if self.direction == Direction::Request {
            self.budget.held_by_requests.update(|all| all + bytes);
        }
    }

    pub fn record_progress(&self, now: Millis) {
        self.since.set(now);
    }

    /// Releases bytes, which counts as progress.
    pub fn release(&self, bytes: usize, now: Millis) {
        self.record_progress(now);
        self.bytes.update(|own| own - bytes);
        self.budget.held.update(|all| all - bytes);
        if self.direction == Direction::Request {
            self.budget.held_by_requests.update(|all| all - bytes);
        }
        if self.budget.wanted() > 0 {
            self.budget.released.notify_waiters();
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release(self.bytes(), 0);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Waker};

    use super::*;

    const MIB: usize = 1 << 20;

    fn is_ready(future: Pin<&mut impl Future<Output = ()>>) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        future.poll(&mut context).is_ready()
    }

    fn requests<const N: usize>(budget: &Rc<MemoryBudget>) -> [Reservation; N] {
        std::array::from_fn(|_| Reservation::new(budget, Direction::Request))
    }

    #[test]
    fn large_requests_wait_in_order_while_small_ones_pass() {
        let budget = MemoryBudget::new(16 * MIB);
        let [first, second, third, small] = requests(&budget);
        assert!(is_ready(pin!(first.reserve(6 * MIB, || 0))));
        let mut second = pin!(second.reserve(6 * MIB, || 0));
        let mut third = pin!(third.reserve(MIB, || 0));
        assert!(!is_ready(second.as_mut()));
        assert!(!is_ready(third.as_mut()));
        assert!(is_ready(pin!(small.reserve(4096, || 0))));
        assert_eq!(budget.held(), 6 * MIB + 4096);
        first.release(6 * MIB, 0);
        assert!(is_ready(second));
        assert!(is_ready(third));
    }

    #[test]
    fn a_waiting_request_evicts_only_a_holder_without_progress() {
        let budget = MemoryBudget::new(16 * MIB);
        let shares: [Reservation; 2] = requests(&budget);
        let victims = |now| budget.select_victims(shares.iter().zip(0..), now);
        assert!(is_ready(pin!(shares[0].reserve(6 * MIB, || 0))));
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
        let mut waiting = Box::pin(shares[1].reserve(6 * MIB, || 0));
        assert!(!is_ready(waiting.as_mut()));
        assert_eq!(victims(STALL_TIMEOUT + 1), [0]);
        shares[0].record_progress(1);
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
        assert_eq!(budget.available(), 3 * MIB);
        drop(waiting);
        assert_eq!(budget.available(), 10 * MIB);
    }

    #[test]
    fn the_largest_stalled_connections_are_closed_first() {
        let budget = MemoryBudget::new(200);
        let shares = [10, 60, 30, 70].map(|bytes| {
            let share = Reservation::new(&budget, Direction::Response);
            share.add(bytes, 0);
            share
        });
        let victims = |now| budget.select_victims(shares.iter().zip(0..), now);
        assert_eq!((budget.available(), victims(STALL_TIMEOUT)), (30, vec![]));
        shares[3].release(1, STALL_TIMEOUT);
        assert_eq!(victims(STALL_TIMEOUT + 1), [1, 2]);
        shares[3].release(69, STALL_TIMEOUT);
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
        drop(shares);
        assert_eq!(budget.held(), 0);
    }
}
