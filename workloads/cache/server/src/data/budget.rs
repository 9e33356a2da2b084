//! Charges memory outside the engine to the budget, and evicts keys to make room for it.

use bytes::Bytes;
use quorate_cache_core::Millis;

use super::outside::{CONNECTION, NoRoom, PART_OF_CONNECTIONS, Room};
use super::shard::{SCRATCH, Shard};

/// Connections may always use 1/N of the budget, even if nothing can be evicted, as on a replica.
const LEAST_PART: u64 = 64;
/// External memory may grow by this much before the engine is told ahead of the next tick.
const UNDECLARED: u64 = 256 << 10;

impl Shard {
    /// Updates a connection's buffer size from `before` to `now`. Returns false if that exceeds the limit.
    pub fn hold(&mut self, before: &mut usize, now: usize) -> bool {
        let held = self.outside.held - *before + now;
        if now > *before && !self.has_room(now - *before) {
            self.outside.held -= std::mem::take(before);
            return false;
        }
        (self.outside.held, *before) = (held, now);
        self.make_room();
        true
    }

    /// Grows another thread's reservation. [`Server::report_growth`] then evicts keys for it.
    pub fn widen(&mut self, room: &mut Room, more: usize) -> Result<(), NoRoom> {
        if (room.bytes() + more) as u64 > self.engine.ledger().budget / PART_OF_CONNECTIONS {
            return Err(NoRoom(
                "OOM The request and its copies need more than a quarter of the memory",
            ));
        }
        if !self.has_room(more) {
            return Err(NoRoom("TRYAGAIN Other clients' buffers use too much memory"));
        }
        self.outside.lend(room, more);
        Ok(())
    }

    /// Takes the output buffer for another thread. A large one stays charged until it is dropped.
    pub fn lend(&mut self) -> Result<Bytes, NoRoom> {
        let bytes = std::mem::take(&mut self.output);
        if bytes.len() <= CONNECTION {
            return Ok(bytes.into());
        }
        let mut room = Room::default();
        self.widen(&mut room, bytes.len())?;
        Ok(room.around(bytes))
    }

    /// Whether connections may use this many more bytes.
    pub fn has_room(&self, more: usize) -> bool {
        let budget = self.engine.ledger().budget;
        let held = (self.outside.of_clients() + more) as u64;
        let can_be_made = self.held_outside() + more as u64 <= self.engine.most_declared();
        held <= budget / LEAST_PART || held <= budget / PART_OF_CONNECTIONS && can_be_made
    }

    /// The external memory that is tracked explicitly: connections and replication.
    fn counted(&self) -> u64 {
        let connections = self.outside.of_clients() + self.clients.len() * CONNECTION;
        let backlog = self.seat.as_ref().map_or(0, |seat| seat.node().held());
        (connections + SCRATCH) as u64 + backlog
    }

    fn held_outside(&self) -> u64 {
        self.counted() + self.outside.program()
    }

    /// Evicts keys now if external memory has grown a lot. By the next tick, connections could have used their whole share.
    pub fn make_room(&mut self) {
        if self.held_outside() > self.engine.ledger().declared + UNDECLARED {
            self.engine.declare(self.held_outside());
            if let Some(seat) = &mut self.seat {
                seat.executed(&mut self.engine, super::now());
            }
        }
    }

    /// Samples the resident set size, if that is due.
    pub fn look(&mut self, now: Millis) {
        let resident = self.outside.resident.as_ref();
        if !resident.is_some_and(|resident| resident.is_due(now)) {
            return;
        }
        let ledger = self.engine.ledger();
        let known = ledger.entries + ledger.index + self.counted();
        if let Some(resident) = &mut self.outside.resident {
            resident.look(known, ledger.budget, now);
        }
        self.make_room();
    }

    /// Reports the external memory to the engine, including decreases.
    pub fn declare(&mut self, now: Millis) {
        self.look(now);
        self.engine.declare(self.held_outside());
    }
}
