//! The memory budget. Keys are evicted before memory is allocated, for entries and for a request's temporary needs.

use super::space::{Space, Unkept};
use super::{Ledger, Settings};
use crate::memory::Place;

/// A request may use this much without a reservation.
pub(super) const FREELY: usize = 256 << 10;
/// A request may reserve at most 1/N of the memory.
const PART_OF_REQUEST: usize = 4;
/// A request's journal frame may be 1/N of the memory. A replica buffers the whole frame before it can free any key.
const PART_OF_FRAME: usize = 16;
/// The names of the keys evicted for one frame may be 1/N. For long keys, journalling the eviction costs more than it frees.
const PART_OF_NAMES: usize = 32;
/// A replica cannot evict, so it may exceed the budget by 1/N for its own clients.
const PART_OF_READERS: usize = 32;

/// The memory limit and the reservations against it.
#[derive(Debug)]
pub(super) struct Budget {
    bytes: usize,
    /// The configured limit. `CONFIG SET maxmemory` can only go lower.
    given: usize,
    /// Memory outside the engine: the program, connections and the replication backlog.
    declared: usize,
    /// Reserved for the current request: its reply, or the state that it adds to its session.
    passing: usize,
    /// The number of temporary copies of a write.
    pub copies: usize,
}

impl Budget {
    pub fn new(settings: &Settings) -> Self {
        Self {
            bytes: settings.memory as usize,
            given: settings.memory as usize,
            declared: 0,
            passing: 0,
            copies: 1,
        }
    }
}

impl Space {
    /// Allocates a chunk. This may move or evict other entries.
    pub(super) fn room(&mut self, size: usize) -> Result<Place, Unkept> {
        if size > self.limit(size) && !self.follows {
            return Err(Unkept::Full);
        }
        loop {
            if let Some(place) = self.pages.take(size, self.limit(size)) {
                return Ok(place);
            }
            if !self.reclaim() {
                // A replica must store everything that its primary has, even beyond the budget.
                let limit = if self.follows { usize::MAX } else { 0 };
                return self.pages.take(size, limit).ok_or(Unkept::Full);
            }
        }
    }

    /// Frees some memory, if possible. A replica never evicts: its primary decides that.
    fn reclaim(&mut self) -> bool {
        let may_evict =
            !self.follows && self.journal.deleted() <= self.budget.given / PART_OF_NAMES;
        self.pages.trim() || self.vacate() || may_evict && self.evict()
    }

    /// The memory available to pages when an entry of this size is added. Headroom is kept for returning, moving or replicating
    /// the largest value, so that reading a value never evicts it.
    fn limit(&self, size: usize) -> usize {
        let (budget, value) = (&self.budget, self.pages.longest().max(size));
        let moment = value.max(budget.passing) + budget.copies * value.max(self.journal.written());
        let taken = self.overhead() + budget.declared + moment;
        budget.bytes.saturating_sub(taken)
    }

    /// The memory of the index and other metadata.
    fn overhead(&self) -> usize {
        self.index.bytes()
            + self.policy.size()
            + self.versions.size()
            + self.leases.size()
            + self.large.size()
    }

    /// Evicts until memory is within the budget, as far as possible.
    pub fn settle(&mut self) {
        while self.pages.bytes() > self.limit(0) && self.reclaim() {}
    }

    /// The most that can be used outside the engine after evicting everything evictable.
    pub(super) fn most_declared(&self) -> usize {
        let mut most = self.budget.bytes;
        let mut stays = self.overhead();
        if self.follows {
            most += most / PART_OF_READERS;
            // The primary may send the largest value at any time.
            stays += self.pages.bytes() + self.pages.longest();
        }
        most.saturating_sub(stays)
    }

    /// Reserves temporary memory for the current request.
    pub fn pass(&mut self, bytes: usize) -> Result<(), Unkept> {
        if bytes <= FREELY {
            return Ok(());
        }
        let held = self.budget.declared + bytes;
        if bytes > self.budget.given / PART_OF_REQUEST || held > self.most_declared() {
            return Err(Unkept::Full);
        }
        self.budget.passing = bytes;
        self.settle();
        match self.follows || self.pages.bytes() + held <= self.most_declared() {
            true => Ok(()),
            false => Err(Unkept::Full),
        }
    }

    /// Releases the reservation and ends the request's journal frame.
    pub(super) fn passed(&mut self) {
        self.budget.passing = 0;
        self.journal.close();
    }

    /// Checks that the journal frame has room for `bytes` more. The next value is not counted, so a single value may exceed the
    /// limit.
    pub fn may_write(&self, bytes: impl FnOnce() -> usize) -> Result<(), Unkept> {
        let most = self.budget.given / PART_OF_FRAME;
        match self.journal.is_on() && self.journal.written() + bytes() > most {
            true => Err(Unkept::LongFrame),
            false => Ok(()),
        }
    }

    pub fn ledger(&self) -> Ledger {
        Ledger {
            budget: self.budget.bytes as u64,
            entries: self.pages.bytes() as u64,
            index: self.overhead() as u64,
            declared: self.budget.declared as u64,
        }
    }

    pub fn declare(&mut self, bytes: u64) {
        self.budget.declared = bytes as usize;
        self.settle();
    }

    /// Lowers the limit, or restores it with `None`. Returns false if `bytes` exceeds the configured limit.
    pub fn restrain(&mut self, bytes: Option<u64>) -> bool {
        let bytes = bytes.map_or(self.budget.given, |bytes| bytes as usize);
        if bytes > self.budget.given {
            return false;
        }
        self.budget.bytes = bytes;
        self.settle();
        true
    }
}

#[cfg(test)]
mod tests;
