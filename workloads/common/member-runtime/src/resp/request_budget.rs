//! The memory for large requests that are being read or queued, over all connections of a listener.
//!
//! A connection reserves more as its request arrives, so all of the budget could be held by
//! connections that each wait for more. To prevent that deadlock, one connection at a time may
//! exceed the budget, by at most the protocol's limits on a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) const MAX_BYTES: usize = 16 << 20;
/// The range of the buffer size that a connection may use without a reservation.
pub(super) const MIN_FREE_BYTES: usize = 4096;
const MAX_FREE_BYTES: usize = 64 << 10;

pub(super) struct RequestBudget {
    bytes: Arc<Semaphore>,
    /// Its only permit allows a connection to exceed the budget.
    excess: Arc<Semaphore>,
    connections: AtomicUsize,
}

/// One connection's part of the budget.
pub(super) struct Reservation {
    budget: Arc<RequestBudget>,
    bytes: OwnedSemaphorePermit,
    excess: Option<OwnedSemaphorePermit>,
}

impl Default for RequestBudget {
    fn default() -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(MAX_BYTES)),
            excess: Arc::new(Semaphore::new(1)),
            connections: AtomicUsize::new(0),
        }
    }
}

impl Reservation {
    pub fn new(budget: Arc<RequestBudget>) -> Self {
        budget.connections.fetch_add(1, Relaxed);
        let none = Arc::clone(&budget.bytes).try_acquire_many_owned(0);
        Self {
            budget,
            bytes: none.expect("the budget is never closed"),
            excess: None,
        }
    }

    /// The size of a buffer that needs no reservation. It falls as connections are added.
    pub fn free_bytes(&self) -> usize {
        (MAX_BYTES / self.budget.connections.load(Relaxed)).clamp(MIN_FREE_BYTES, MAX_FREE_BYTES)
    }

    /// Whether this connection exceeds the budget, so that the others may be waiting for it.
    pub fn is_in_excess(&self) -> bool {
        self.excess.is_some()
    }

    /// Grows or shrinks the reservation. Only growth can wait. Cancel-safe.
    pub async fn resize(&mut self, bytes: usize) {
        let held = self.bytes.num_permits();
        if bytes <= held {
            if bytes < held {
                drop(self.bytes.split(held - bytes));
            }
            self.excess = None;
        } else if self.excess.is_none() {
            let more = u32::try_from(bytes - held).unwrap_or(u32::MAX);
            tokio::select! {
                biased;
                Ok(more) = Arc::clone(&self.budget.bytes).acquire_many_owned(more) => self.bytes.merge(more),
                Ok(excess) = Arc::clone(&self.budget.excess).acquire_owned() => self.excess = Some(excess),
            }
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.connections.fetch_sub(1, Relaxed);
    }
}
