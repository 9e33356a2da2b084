//! The size of a connection's own buffers. Requests and replies that fit them touch no shared state.

use quorate_server_base::client_memory::{ClientMemory, Reservation, SMALL_BYTES, Use};

const MIN_BYTES: usize = 4096;
/// The memory for clients that each Redis connection reserves when it is accepted.
pub const CONNECTION_BYTES: usize = 2 * MIN_BYTES;
/// The input holds a partial request and one read, and the output one batch of replies.
const BUFFERS: usize = 3;

pub(super) struct BufferSize {
    bytes: usize,
    /// The memory beyond that of the smallest size.
    growth: Reservation,
}

impl BufferSize {
    pub fn new(memory: &ClientMemory) -> Self {
        Self {
            bytes: MIN_BYTES,
            growth: memory.charge(Use::Connection, 0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn has_grown(&self) -> bool {
        self.bytes > MIN_BYTES
    }

    /// Doubles the size, if that leaves half of the memory for new connections.
    pub fn grow(&mut self, memory: &ClientMemory) {
        if self.bytes < SMALL_BYTES
            && memory.used(Use::Connection) < memory.limit(Use::Connection) / 2
            && self.growth.try_grow(BUFFERS * self.bytes).is_ok()
        {
            self.bytes *= 2;
        }
    }

    pub fn reset(&mut self) {
        self.bytes = MIN_BYTES;
        self.growth.shrink_to(0);
    }
}
