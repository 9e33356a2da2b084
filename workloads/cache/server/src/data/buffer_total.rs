//! The total of the Redis connections' buffers of one use, reserved from the member's memory for clients.
//!
//! One thread serves all connections, so they share a reservation. It has some slack, which lets
//! small requests come and go without touching the shared counters.

use quorate_server_base::client_memory::{ClientMemory, Reservation, Use};

const SLACK_BYTES: usize = 128 << 10;

pub struct BufferTotal {
    bytes: usize,
    reservation: Reservation,
}

impl BufferTotal {
    pub fn new(memory: &ClientMemory, usage: Use) -> Self {
        Self {
            bytes: 0,
            reservation: memory.charge(usage, 0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes one connection's part from `before` to `now`.
    pub fn replace(&mut self, before: &mut usize, now: usize) {
        self.bytes = self.bytes - std::mem::replace(before, now) + now;
        let reserved = self.reservation.bytes();
        if self.bytes > reserved {
            self.reservation.grow(self.bytes + SLACK_BYTES - reserved);
        } else if self.bytes + 2 * SLACK_BYTES < reserved {
            self.reservation.shrink_to(self.bytes + SLACK_BYTES);
        }
    }

    pub fn release_slack(&mut self) {
        self.reservation.shrink_to(self.bytes);
    }
}
