//! Tracks the Cache server's memory outside the storage engine: the program, connections, and reservations of other threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::defrag::Defragmenter;
use super::rss::RssSampler;
use crate::reservation::Reservation;

/// The cost of an idle connection: its task. Kernel buffers are not counted.
pub const IDLE_CONNECTION_BYTES: usize = 2 << 10;
/// Connections may use 1/N of the memory. Beyond that they are closed, instead of evicting more keys.
pub const CONNECTIONS_DIVISOR: u64 = 4;

/// The memory charged to the budget from outside the engine.
#[derive(Default)]
pub struct ExternalMemory {
    /// The buffers of all connections.
    pub connection_bytes: usize,
    /// The sum of all reservations.
    reserved: Arc<AtomicUsize>,
    /// `None` if the process is shared, as in tests.
    pub rss: Option<RssSampler>,
    pub defragmenter: Defragmenter,
}

impl ExternalMemory {
    /// The untracked memory of the process.
    pub fn process_overhead_bytes(&self) -> u64 {
        self.rss.as_ref().map_or(0, RssSampler::untracked)
    }

    /// The memory of connections and reservations.
    pub fn client_bytes(&self) -> usize {
        self.connection_bytes + self.reserved.load(Relaxed)
    }

    /// Grows a reservation.
    pub fn reserve(&self, reservation: &mut Reservation, more: usize) {
        reservation.grow(&self.reserved, more);
    }
}

/// A refused reservation, with its Redis error text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReserveError(pub &'static str);
