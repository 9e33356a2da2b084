//! The counters and queues of one use of the budget.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::{Mutex, Notify};

use super::{SMALL_BYTES, Use};

/// Small reservations have this fraction of a pool to themselves.
const SMALL_DIVISOR: usize = 4;

/// The part of a pool that holds a reservation. A small reservation may be in either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Small,
    Large,
}

impl Class {
    pub fn of(bytes: usize) -> Self {
        if bytes <= SMALL_BYTES {
            Self::Small
        } else {
            Self::Large
        }
    }
}

#[derive(Debug)]
pub(super) struct Pool {
    pub usage: Use,
    small: Part,
    large: Part,
    peak: AtomicUsize,
    /// The tasks that wait in a queue or for room.
    waiters: AtomicUsize,
    released: Notify,
}

#[derive(Debug, Default)]
struct Part {
    limit: AtomicUsize,
    used: AtomicUsize,
    /// The first waiter holds this lock, which is fair.
    queue: Mutex<()>,
    queued: AtomicUsize,
}

impl Part {
    /// Adds to a reservation that has `held` bytes here. It may exceed the limit while it is the only one.
    fn try_add(&self, held: usize, bytes: usize) -> bool {
        let limit = self.limit.load(SeqCst);
        let add = |used: usize| {
            let sum = used.checked_add(bytes)?;
            (sum <= limit || used == held).then_some(sum)
        };
        self.used.try_update(SeqCst, SeqCst, add).is_ok()
    }

    fn has_queue(&self) -> bool {
        self.queued.load(SeqCst) > 0
    }
}

/// Adds one to a counter until it is dropped.
struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    fn new(counter: &'a AtomicUsize) -> Self {
        counter.fetch_add(1, SeqCst);
        Self(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Pool {
    pub fn new(usage: Use) -> Self {
        Self {
            usage,
            small: Part::default(),
            large: Part::default(),
            peak: AtomicUsize::new(0),
            waiters: AtomicUsize::new(0),
            released: Notify::new(),
        }
    }

    pub fn set_limit(&self, limit: usize) {
        let small = limit / SMALL_DIVISOR;
        self.small.limit.store(small, SeqCst);
        self.large.limit.store(limit - small, SeqCst);
    }

    pub fn limit(&self) -> usize {
        self.small.limit.load(SeqCst) + self.large.limit.load(SeqCst)
    }

    pub fn used(&self) -> usize {
        self.small.used.load(SeqCst) + self.large.used.load(SeqCst)
    }

    pub fn peak(&self) -> usize {
        self.peak.load(SeqCst)
    }

    pub fn available(&self) -> usize {
        if self.large.has_queue() {
            return 0;
        }
        let limit = self.large.limit.load(SeqCst);
        limit.saturating_sub(self.large.used.load(SeqCst))
    }

    pub fn has_waiters(&self) -> bool {
        self.waiters.load(SeqCst) > 0
    }

    fn part(&self, class: Class) -> &Part {
        match class {
            Class::Small => &self.small,
            Class::Large => &self.large,
        }
    }

    /// Adds a new reservation, if it fits where no other waits.
    pub fn try_add(&self, bytes: usize) -> Option<Class> {
        let class = Class::of(bytes);
        if self.try_add_to(class, 0, bytes) {
            return Some(class);
        }
        (class == Class::Small && self.try_add_to(Class::Large, 0, bytes)).then_some(Class::Large)
    }

    /// Adds to a reservation that has `held` bytes in this class.
    pub fn try_add_to(&self, class: Class, held: usize, bytes: usize) -> bool {
        let part = self.part(class);
        let is_added = bytes == 0 || (!part.has_queue() && part.try_add(held, bytes));
        self.record_peak();
        is_added
    }

    /// Adds a new reservation, even beyond the limit.
    pub fn force_add(&self, bytes: usize) -> Class {
        self.try_add(bytes).unwrap_or_else(|| {
            self.force_add_to(Class::of(bytes), bytes);
            Class::of(bytes)
        })
    }

    pub fn force_add_to(&self, class: Class, bytes: usize) {
        self.part(class).used.fetch_add(bytes, SeqCst);
        self.record_peak();
    }

    /// Adds a new reservation after the earlier waiters of its class.
    pub async fn add_in_turn(&self, bytes: usize) -> Class {
        let class = Class::of(bytes);
        let part = self.part(class);
        let _queued = Counted::new(&part.queued);
        let _first = part.queue.lock().await;
        self.wait_until(|| part.try_add(0, bytes)).await;
        self.record_peak();
        class
    }

    pub async fn room(&self) {
        self.wait_until(|| self.used() < self.limit()).await;
    }

    async fn wait_until(&self, is_done: impl Fn() -> bool) {
        let _waiter = Counted::new(&self.waiters);
        loop {
            // Created before the check, so that a release in between is not missed.
            let released = self.released.notified();
            if is_done() {
                return;
            }
            released.await;
        }
    }

    pub fn release(&self, class: Class, bytes: usize) {
        if bytes > 0 {
            self.part(class).used.fetch_sub(bytes, SeqCst);
            if self.has_waiters() {
                self.released.notify_waiters();
            }
        }
    }

    fn record_peak(&self) {
        let used = self.used();
        if used > self.peak() {
            self.peak.fetch_max(used, SeqCst);
        }
    }
}
