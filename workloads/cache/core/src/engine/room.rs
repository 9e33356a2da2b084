//! Room within the budget. It is made before it is taken: for entries, and for what a request needs beside them for a moment.

use super::space::{Space, Unkept};
use super::{Ledger, Settings};
use crate::memory::Place;

/// So much a request takes without asking.
pub(super) const FREELY: usize = 256 << 10;
/// One part of so many of the memory is all that a request takes when it asks.
const PART_OF_REQUEST: usize = 4;
/// The same for what it writes for replicas. Each has all of that before it can let a key go for it.
const PART_OF_FRAME: usize = 16;
/// The same for the names of the keys that go for it: where these are long, to tell them takes more room than is made.
const PART_OF_NAMES: usize = 32;
/// The same for what a replica takes beyond the budget for its own clients, since it cannot make room.
const PART_OF_READERS: usize = 32;

/// What there is, and what is spoken for.
#[derive(Debug)]
pub(super) struct Budget {
    bytes: usize,
    /// What it was given: clients may ask for less, never for more.
    given: usize,
    /// What others hold of it: the program, connections, backlog.
    declared: usize,
    /// What the request takes that is being answered: its reply, or what it leaves in its session.
    passing: usize,
    /// How often what is written is there once more, for a moment.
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
    /// A chunk of this size. Others may have moved, or gone, to make room.
    pub(super) fn room(&mut self, size: usize) -> Result<Place, Unkept> {
        if size > self.limit(size) && !self.follows {
            return Err(Unkept::Full);
        }
        loop {
            if let Some(place) = self.pages.take(size, self.limit(size)) {
                return Ok(place);
            }
            if !self.reclaim() {
                // A replica keeps what its primary has.
                let limit = if self.follows { usize::MAX } else { 0 };
                return self.pages.take(size, limit).ok_or(Unkept::Full);
            }
        }
    }

    /// Makes more room, if there is a way. On a replica nobody goes for it: the primary says who does.
    fn reclaim(&mut self) -> bool {
        let may_evict =
            !self.follows && self.journal.deleted() <= self.budget.given / PART_OF_NAMES;
        self.pages.trim() || self.vacate() || may_evict && self.evict()
    }

    /// What the pages may take, where an entry of this size is to be among them. Any request may tell the longest value, move it,
    /// or send it to replicas: room for that is kept, so that no value goes for being asked for.
    fn limit(&self, size: usize) -> usize {
        let (budget, value) = (&self.budget, self.pages.longest().max(size));
        let moment = value.max(budget.passing) + budget.copies * value.max(self.journal.written());
        let taken = self.overhead() + budget.declared + moment;
        budget.bytes.saturating_sub(taken)
    }

    /// What leads to the entries, and what is known of them.
    fn overhead(&self) -> usize {
        self.index.bytes()
            + self.policy.size()
            + self.versions.size()
            + self.leases.size()
            + self.large.size()
    }

    /// Evicts until the budget is kept, as far as that is possible.
    pub fn settle(&mut self) {
        while self.pages.bytes() > self.limit(0) && self.reclaim() {}
    }

    /// The most that others can hold of the budget, when all has gone that can.
    pub(super) fn most_declared(&self) -> usize {
        let mut most = self.budget.bytes;
        let mut stays = self.overhead();
        if self.follows {
            most += most / PART_OF_READERS;
            // Its primary may send the longest value at any time.
            stays += self.pages.bytes() + self.pages.longest();
        }
        most.saturating_sub(stays)
    }

    /// Makes room for so many bytes that the request which is being answered takes beside the entries.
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

    /// The request is answered.
    pub(super) fn passed(&mut self) {
        self.budget.passing = 0;
        self.journal.close();
    }

    /// Whether a request may write once more, after what it wrote and so many bytes besides. The last value is not counted: a
    /// single one may be longer than all that.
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

    /// Keeps less than it was given, or all of it again. False if it was given less.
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
