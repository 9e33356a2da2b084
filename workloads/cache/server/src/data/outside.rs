//! What is held of the budget outside the engine: by the program, by connections, by other threads, for replicas.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use quorate_cache_core::Millis;

use super::resident::Resident;
use super::shard::{SCRATCH, Shard};

/// What a connection takes that is idle: its task, and the kernel's part is not ours.
pub const CONNECTION: usize = 2 << 10;
/// So much of the memory connections may take; beyond it they lose what they wait for, and the keys stay.
pub const PART_OF_CONNECTIONS: u64 = 4;
/// So much they may take though no key can go for it, as on a replica.
const LEAST_PART: u64 = 64;
/// So much more than the engine knows of may be held until the next tick.
const UNDECLARED: u64 = 256 << 10;

/// See the module.
#[derive(Default)]
pub struct Outside {
    /// What the buffers of all connections take.
    held: usize,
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

    fn of_clients(&self) -> usize {
        self.held + self.lent.load(Relaxed)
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
        if (room.bytes + more) as u64 > self.engine.ledger().budget / PART_OF_CONNECTIONS {
            return Err(NoRoom(
                "OOM With its copies it takes more than a quarter of the memory",
            ));
        }
        if !self.has_room(more) {
            return Err(NoRoom("TRYAGAIN Too much waits for other clients"));
        }
        let lent = &self.outside.lent;
        room.of.get_or_insert_with(|| Arc::clone(lent));
        lent.fetch_add(more, Relaxed);
        room.bytes += more;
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

    fn has_room(&self, more: usize) -> bool {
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
