//! Accounting of memory outside the engine: the program, connections, and reservations of other threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use super::resident::Resident;

/// The cost of an idle connection: its task. Kernel buffers are not counted.
pub const CONNECTION: usize = 2 << 10;
/// Connections may use 1/N of the memory. Beyond that they are closed, instead of evicting more keys.
pub const PART_OF_CONNECTIONS: u64 = 4;

/// The memory charged to the budget from outside the engine.
#[derive(Default)]
pub struct Outside {
    /// The buffers of all connections.
    pub held: usize,
    /// The sum of all reservations.
    lent: Arc<AtomicUsize>,
    /// `None` if the process is shared, as in tests.
    pub resident: Option<Resident>,
}

impl Outside {
    /// The untracked memory of the process.
    pub fn program(&self) -> u64 {
        self.resident.as_ref().map_or(0, Resident::unknown)
    }

    /// The memory of connections and reservations.
    pub fn of_clients(&self) -> usize {
        self.held + self.lent.load(Relaxed)
    }

    /// Grows a reservation.
    pub fn lend(&self, room: &mut Room, more: usize) {
        room.of.get_or_insert_with(|| Arc::clone(&self.lent));
        self.lent.fetch_add(more, Relaxed);
        room.bytes += more;
    }
}

/// Memory reserved for another thread. It counts as connection memory until dropped.
#[derive(Debug, Default)]
pub struct Room {
    bytes: usize,
    of: Option<Arc<AtomicUsize>>,
}

/// A refused reservation, with its Redis error text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRoom(pub &'static str);

impl Room {
    /// The reserved size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Shrinks the reservation to these bytes, and ties it to their lifetime.
    pub fn around(mut self, bytes: Vec<u8>) -> Bytes {
        self.shrink(bytes.len());
        Bytes::from_owner(Lent { bytes, _room: self })
    }

    fn shrink(&mut self, to: usize) {
        if let Some(of) = self.of.as_ref().filter(|_| to < self.bytes) {
            of.fetch_sub(self.bytes - to, Relaxed);
            self.bytes = to;
        }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.shrink(0);
    }
}

struct Lent {
    bytes: Vec<u8>,
    _room: Room,
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
