//! One connection's memory for a large request that is being read or queued.
//!
//! RESP does not announce a request's length, so a connection reserves more as it arrives. All of
//! the budget could then be held by connections that each wait for more. To prevent that deadlock,
//! one connection of a listener at a time may exceed the budget, by at most the size of its request.

use std::sync::Arc;

use quorate_server_base::client_memory::{ClientMemory, Reservation, Use};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The right to exceed the budget. A listener's connections share it.
pub(super) type ExcessLock = Arc<Mutex<()>>;

pub(super) struct RequestMemory {
    memory: ClientMemory,
    reserved: Reservation,
    excess_lock: ExcessLock,
    excess: Option<OwnedMutexGuard<()>>,
}

impl RequestMemory {
    pub fn new(memory: ClientMemory, excess_lock: ExcessLock) -> Self {
        Self {
            reserved: memory.charge(Use::Request, 0),
            memory,
            excess_lock,
            excess: None,
        }
    }

    /// Whether other clients may be waiting for this connection's memory.
    pub fn is_contended(&self) -> bool {
        self.excess.is_some() || self.bytes() > 0 && self.memory.is_contended(Use::Request)
    }

    pub fn bytes(&self) -> usize {
        self.reserved.bytes()
    }

    /// Grows or shrinks the reservation. Only growth can wait. Beyond the budget, it grows only to
    /// `min_bytes`. Cancel-safe.
    pub async fn resize(&mut self, bytes: usize, min_bytes: usize) {
        let held = self.reserved.bytes();
        if bytes < held {
            self.reserved.shrink_to(bytes);
            self.excess = None;
        } else if bytes > held && self.reserved.try_grow(bytes - held).is_err() {
            if self.excess.is_none() {
                Box::pin(self.wait(bytes)).await;
            }
            let more = min_bytes.saturating_sub(self.reserved.bytes());
            self.reserved.grow(more);
        }
    }

    /// Waits for a whole new reservation, or for the right to exceed the budget.
    async fn wait(&mut self, bytes: usize) {
        tokio::select! {
            biased;
            reserved = self.memory.reserve(Use::Request, bytes) => self.reserved = reserved,
            excess = Arc::clone(&self.excess_lock).lock_owned() => self.excess = Some(excess),
        }
    }
}
