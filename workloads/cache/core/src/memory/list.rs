//! An intrusive doubly linked list of entries.

use super::{Chain, EntryAddr, Pages};

/// A list of entries. An entry is in at most one list per [`Chain`], and the caller knows which.
#[derive(Clone, Copy, Debug)]
pub(crate) struct List {
    chain: Chain,
    first: EntryAddr,
    last: EntryAddr,
    length: usize,
}

impl List {
    pub const fn new(chain: Chain) -> Self {
        Self {
            chain,
            first: EntryAddr::NONE,
            last: EntryAddr::NONE,
            length: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.length
    }

    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The newest entry.
    pub fn first(&self) -> Option<EntryAddr> {
        self.first.some()
    }

    /// The oldest entry.
    pub fn last(&self) -> Option<EntryAddr> {
        self.last.some()
    }

    /// The next newer entry.
    pub fn newer(&self, pages: &Pages, addr: EntryAddr) -> Option<EntryAddr> {
        pages.previous(self.chain, addr).some()
    }

    /// Inserts an entry at the front.
    pub fn push(&mut self, pages: &mut Pages, addr: EntryAddr) {
        pages.set_previous(self.chain, addr, EntryAddr::NONE);
        pages.set_next(self.chain, addr, self.first);
        match self.first.some() {
            Some(first) => pages.set_previous(self.chain, first, addr),
            None => self.last = addr,
        }
        self.first = addr;
        self.length += 1;
    }

    /// Unlinks an entry.
    pub fn remove(&mut self, pages: &mut Pages, addr: EntryAddr) {
        let (previous, next) = (
            pages.previous(self.chain, addr),
            pages.next(self.chain, addr),
        );
        match previous.some() {
            Some(previous) => pages.set_next(self.chain, previous, next),
            None => self.first = next,
        }
        match next.some() {
            Some(next) => pages.set_previous(self.chain, next, previous),
            None => self.last = previous,
        }
        self.length -= 1;
    }

    /// Updates the neighbours of an entry that was moved together with its links.
    pub fn moved(&mut self, pages: &mut Pages, to: EntryAddr) {
        match pages.previous(self.chain, to).some() {
            Some(previous) => pages.set_next(self.chain, previous, to),
            None => self.first = to,
        }
        match pages.next(self.chain, to).some() {
            Some(next) => pages.set_previous(self.chain, next, to),
            None => self.last = to,
        }
    }
}
