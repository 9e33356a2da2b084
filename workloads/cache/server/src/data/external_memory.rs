//! Tracks the Cache server's memory outside the storage engine: the program, connections, and reservations of other threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use quorate_server_base::client_memory::{ClientMemory, Limits, Use};
use quorate_server_base::serve;

use super::buffer_total::BufferTotal;
use super::defrag::Defragmenter;
use super::rss::RssSampler;
use crate::reservation::Reservation;

/// The cost of an idle connection: its task. Kernel buffers are not counted.
pub const IDLE_CONNECTION_BYTES: usize = 2 << 10;
/// Connections may use 1/N of the memory. Beyond that they are closed, instead of evicting more keys.
pub const CONNECTIONS_DIVISOR: u64 = 4;

/// Sizes the member's memory for clients. Keys may use what the clients do not.
pub fn client_memory_limits(memory: u64, redis_clients: usize, http_clients: usize) -> Limits {
    // Large requests or replies can take the connections' whole share, and small ones come on top.
    let buffers = (memory / CONNECTIONS_DIVISOR / 3 * 4) as usize;
    Limits {
        // Mode Replicated has two Redis ports.
        connections: 2 * redis_clients * IDLE_CONNECTION_BYTES
            + http_clients * serve::CONNECTION_BYTES,
        requests: buffers,
        replies: buffers,
    }
}

/// The memory charged to the budget from outside the engine.
pub struct ExternalMemory {
    /// The Redis connections' input and session state.
    pub requests: BufferTotal,
    /// Their unsent replies and messages.
    pub replies: BufferTotal,
    /// The sum of all reservations.
    reserved: Arc<AtomicUsize>,
    /// `None` if the process is shared, as in tests.
    pub rss: Option<RssSampler>,
    pub defragmenter: Defragmenter,
}

impl ExternalMemory {
    pub fn new(memory: &ClientMemory) -> Self {
        Self {
            requests: BufferTotal::new(memory, Use::Request),
            replies: BufferTotal::new(memory, Use::Reply),
            reserved: Arc::default(),
            rss: None,
            defragmenter: Defragmenter::default(),
        }
    }

    /// The untracked memory of the process.
    pub fn process_overhead_bytes(&self) -> u64 {
        self.rss.as_ref().map_or(0, RssSampler::untracked)
    }

    /// The memory of connections and reservations.
    pub fn client_bytes(&self) -> usize {
        self.requests.bytes() + self.replies.bytes() + self.reserved.load(Relaxed)
    }

    /// Grows a reservation.
    pub fn reserve(&self, reservation: &mut Reservation, more: usize) {
        reservation.grow(&self.reserved, more);
    }
}

/// A refused reservation, with its Redis error text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReserveError(pub &'static str);
