//! Whether there is room for what is held outside the engine, and how keys go for it.

use bytes::Bytes;
use quorate_cache_core::Millis;

use super::outside::{CONNECTION, NoRoom, PART_OF_CONNECTIONS, Room};
use super::shard::{SCRATCH, Shard};

/// So much they may take though no key can go for it, as on a replica.
const LEAST_PART: u64 = 64;
/// So much more than the engine knows of may be held until the next tick.
const UNDECLARED: u64 = 256 << 10;

impl Shard {
    /// A connection's buffers take so much now, and took `before`. False when that is too much.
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

    /// Adds to what another thread may take. Keys go for it by [`Shard::make_room`].
    pub fn widen(&mut self, room: &mut Room, more: usize) -> Result<(), NoRoom> {
        if (room.bytes() + more) as u64 > self.engine.ledger().budget / PART_OF_CONNECTIONS {
            return Err(NoRoom(
                "OOM With its copies it takes more than a quarter of the memory",
            ));
        }
        if !self.has_room(more) {
            return Err(NoRoom("TRYAGAIN Too much waits for other clients"));
        }
        self.outside.lend(room, more);
        Ok(())
    }

    /// Hands the output to another thread.
    pub fn lend(&mut self) -> Result<Bytes, NoRoom> {
        let bytes = std::mem::take(&mut self.output);
        if bytes.len() <= CONNECTION {
            return Ok(bytes.into());
        }
        let mut room = Room::default();
        self.widen(&mut room, bytes.len())?;
        Ok(room.around(bytes))
    }

    /// Whether connections may hold so many more bytes.
    pub fn has_room(&self, more: usize) -> bool {
        let budget = self.engine.ledger().budget;
        let held = (self.outside.of_clients() + more) as u64;
        let can_be_made = self.held_outside() + more as u64 <= self.engine.most_declared();
        held <= budget / LEAST_PART || held <= budget / PART_OF_CONNECTIONS && can_be_made
    }

    /// All but the program.
    fn counted(&self) -> u64 {
        let connections = self.outside.of_clients() + self.clients.len() * CONNECTION;
        let backlog = self.seat.as_ref().map_or(0, |seat| seat.node().held());
        (connections + SCRATCH) as u64 + backlog
    }

    fn held_outside(&self) -> u64 {
        self.counted() + self.outside.program()
    }

    /// Lets keys go for what has grown much: by the next tick connections may have taken all of their part.
    pub fn make_room(&mut self) {
        if self.held_outside() > self.engine.ledger().declared + UNDECLARED {
            self.engine.declare(self.held_outside());
            if let Some(seat) = &mut self.seat {
                seat.executed(&mut self.engine, super::now());
            }
        }
    }

    /// Looks what the process takes, unless that was done a moment ago.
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

    /// Tells the engine how it is, also where that is less than before.
    pub fn declare(&mut self, now: Millis) {
        self.look(now);
        self.engine.declare(self.held_outside());
    }
}
