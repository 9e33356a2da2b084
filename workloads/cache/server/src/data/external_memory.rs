//! Tracks the Cache server's memory outside the storage engine: the program, connections, and reservations of other threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use super::defrag::Defragmenter;
use super::rss::RssSampler;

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

/// Memory reserved for another thread or task. It counts towards a shared total until dropped.
#[derive(Debug, Default)]
pub struct Reservation {
    bytes: usize,
    total: Option<Arc<AtomicUsize>>,
}

/// A refused reservation, with its Redis error text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReserveError(pub &'static str);

impl Reservation {
    /// The reserved size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds to the reservation and to `total`, which must be the same in every call.
    pub fn grow(&mut self, total: &Arc<AtomicUsize>, more: usize) {
        self.total
            .get_or_insert_with(|| Arc::clone(total))
            .fetch_add(more, Relaxed);
        self.bytes += more;
    }

    /// Shrinks the reservation to these bytes, and ties it to their lifetime.
    pub fn attach(mut self, bytes: impl Into<Bytes>) -> Bytes {
        let bytes = bytes.into();
        self.shrink(bytes.len());
        Bytes::from_owner(ReservedBytes {
            bytes,
            _reservation: self,
        })
    }

    fn shrink(&mut self, to: usize) {
        if let Some(total) = self.total.as_ref().filter(|_| to < self.bytes) {
            total.fetch_sub(self.bytes - to, Relaxed);
            self.bytes = to;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(0);
    }
}

struct ReservedBytes {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
