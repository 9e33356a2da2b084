//! What is held of the budget outside the engine: by the program, by connections, by other threads, for replicas.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use super::resident::Resident;

/// What a connection takes that is idle: its task, and the kernel's part is not ours.
pub const CONNECTION: usize = 2 << 10;
/// So much of the memory connections may take; beyond it they lose what they wait for, and the keys stay.
pub const PART_OF_CONNECTIONS: u64 = 4;

/// See the module.
#[derive(Default)]
pub struct Outside {
    /// What the buffers of all connections take.
    pub held: usize,
    /// What other threads have room for.
    lent: Arc<AtomicUsize>,
    /// None where the process is not the member's alone.
    pub resident: Option<Resident>,
}

impl Outside {
    /// What the process takes for itself.
    pub fn program(&self) -> u64 {
        self.resident.as_ref().map_or(0, Resident::unknown)
    }

    /// What connections and other threads hold.
    pub fn of_clients(&self) -> usize {
        self.held + self.lent.load(Relaxed)
    }

    /// Adds to what another thread may take.
    pub fn lend(&self, room: &mut Room, more: usize) {
        room.of.get_or_insert_with(|| Arc::clone(&self.lent));
        self.lent.fetch_add(more, Relaxed);
        room.bytes += more;
    }
}

/// Memory that another thread may take. It counts as a connection's until this is dropped.
#[derive(Debug, Default)]
pub struct Room {
    bytes: usize,
    of: Option<Arc<AtomicUsize>>,
}

/// Why there is none, in Redis' words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRoom(pub &'static str);

impl Room {
    /// How much it is.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keeps as much as these bytes take, as long as they live.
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
