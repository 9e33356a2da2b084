//! The client memory that a Kafka connection holds, and the choice of stalled connections to close.
//!
//! A request reserves its whole length before it is read, so every admitted request can finish, and
//! a waiting one holds nothing. A few stalled clients could still block all others.

use std::cell::{Cell, RefCell};

use quorate_commit_log_core::Millis;
use quorate_server_base::client_memory::{ClientMemory, Reservation, Use};

/// A connection that holds memory this long without progress is stalled.
const STALL_TIMEOUT: Millis = 5000;

/// The memory that one connection holds for one use, with the time of its last progress.
pub struct HeldMemory {
    memory: ClientMemory,
    purpose: Use,
    reservation: RefCell<Reservation>,
    progress_at: Cell<Millis>,
}

impl HeldMemory {
    pub fn new(memory: &ClientMemory, purpose: Use) -> Self {
        Self {
            memory: memory.clone(),
            purpose,
            reservation: RefCell::default(),
            progress_at: Cell::new(0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.reservation.borrow().bytes()
    }

    /// Waits until a whole request fits, and reserves it. The wait does not count as a stall.
    pub async fn reserve(&self, bytes: usize, now: impl FnOnce() -> Millis) {
        assert_eq!(self.bytes(), 0, "a waiting request holds no memory");
        let reservation = self.memory.reserve(self.purpose, bytes).await;
        self.reservation.replace(reservation);
        self.record_progress(now());
    }

    /// Adds bytes even beyond the limit, because they are allocated already.
    pub fn add(&self, bytes: usize, now: Millis) {
        if self.bytes() == 0 {
            self.record_progress(now);
            self.reservation
                .replace(self.memory.charge(self.purpose, bytes));
        } else {
            self.reservation.borrow_mut().grow(bytes);
        }
    }

    pub fn record_progress(&self, now: Millis) {
        self.progress_at.set(now);
    }

    /// Releases bytes, which counts as progress.
    pub fn release(&self, bytes: usize, now: Millis) {
        self.record_progress(now);
        let rest = self.bytes() - bytes;
        self.reservation.borrow_mut().shrink_to(rest);
    }
}

/// The stalled holders of one use to close: all while others wait, and otherwise the largest, until
/// half of the pool is free.
pub fn select_victims<'a, T>(
    memory: &ClientMemory,
    purpose: Use,
    holders: impl Iterator<Item = (&'a HeldMemory, T)>,
    now: Millis,
) -> Vec<T> {
    let mut excess = memory.used(purpose);
    if !memory.is_contended(purpose) {
        excess = excess.saturating_sub(memory.limit(purpose) / 2);
    }
    if excess == 0 {
        return Vec::new();
    }
    let is_stalled = |it: &HeldMemory| it.bytes() > 0 && it.progress_at.get() + STALL_TIMEOUT < now;
    let mut stalled: Vec<_> = holders.filter(|(held, _)| is_stalled(held)).collect();
    stalled.sort_by_key(|(held, _)| held.bytes());
    let mut victims = Vec::new();
    while excess > 0
        && let Some((held, owner)) = stalled.pop()
    {
        excess = excess.saturating_sub(held.bytes());
        victims.push(owner);
    }
    victims
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use quorate_server_base::client_memory::Limits;

    use super::*;

    const MIB: usize = 1 << 20;

    fn memory(bytes: usize) -> ClientMemory {
        ClientMemory::new(Limits {
            connections: 0,
            requests: bytes,
            replies: bytes,
        })
    }

    #[tokio::test]
    async fn a_waiting_request_evicts_only_a_holder_without_progress() {
        let memory = memory(16 * MIB);
        let held = [(); 2].map(|()| HeldMemory::new(&memory, Use::Request));
        let victims = |now| select_victims(&memory, Use::Request, held.iter().zip(0..), now);
        held[0].reserve(7 * MIB, || 0).await;
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
        let mut waiting = Box::pin(held[1].reserve(7 * MIB, || 0));
        let mut context = Context::from_waker(Waker::noop());
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        assert_eq!(victims(STALL_TIMEOUT + 1), [0]);
        held[0].record_progress(1);
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
    }

    #[test]
    fn the_largest_stalled_connections_are_closed_first() {
        let memory = memory(200 * MIB);
        let held = [10, 60, 30, 70].map(|size| {
            let held = HeldMemory::new(&memory, Use::Reply);
            held.add(size * MIB, 0);
            held
        });
        let victims = |now| select_victims(&memory, Use::Reply, held.iter().zip(0..), now);
        assert_eq!(victims(STALL_TIMEOUT), [0; 0]);
        held[3].release(MIB, STALL_TIMEOUT);
        assert_eq!(victims(STALL_TIMEOUT + 1), [1, 2]);
        held[3].release(69 * MIB, STALL_TIMEOUT);
        assert_eq!(victims(STALL_TIMEOUT + 1), [0; 0]);
        drop(held);
        assert_eq!(memory.used(Use::Reply), 0);
    }
}
