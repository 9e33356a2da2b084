//! The in-memory Raft log: all entries after the log start, with their sizes.
//!
//! Entries at or before the start may be offloaded: the caller keeps them on disk, and the log keeps
//! only their terms.

use std::collections::VecDeque;

use crate::types::*;

/// Approximate bytes per entry beyond its payload: index, term, queue slot and wire framing.
const ENTRY_OVERHEAD: u64 = 64;

struct Slot {
    entry: Entry,
    /// Cumulative size of all entries up to and including this one, so that the size of a range is one subtraction.
    end: u64,
}

/// Consecutive entries that follow `start`.
pub(crate) struct Log {
    start: Position,
    start_end: u64,
    slots: VecDeque<Slot>,
    /// The entry before the first offloaded one, then the first offloaded entry of each later term.
    /// Empty if nothing is offloaded.
    offloaded: Vec<Position>,
}

pub(crate) fn entry_size(payload: &Payload) -> u64 {
    let body = match payload {
        Payload::Empty => 0,
        Payload::Command(command) => command.len() as u64,
        Payload::Configuration(configuration) => {
            let addresses = configuration.addresses.values();
            addresses
                .map(|member| (member.name.len() + member.address.len() + 32) as u64)
                .sum()
        }
    };
    ENTRY_OVERHEAD + body
}

impl Log {
    pub(crate) fn new(start: Position) -> Self {
        Self {
            start,
            start_end: 0,
            slots: VecDeque::new(),
            offloaded: Vec::new(),
        }
    }

    /// The entry before the first.
    pub(crate) fn start(&self) -> Position {
        self.start
    }

    pub(crate) fn last(&self) -> Position {
        self.slots.back().map_or(self.start, |slot| Position {
            index: slot.entry.index,
            term: slot.entry.term,
        })
    }

    pub(crate) fn last_index(&self) -> Index {
        self.start.index + self.slots.len() as u64
    }

    /// The position of `index` in the queue; `None` at or before the start and beyond the end.
    fn slot(&self, index: Index) -> Option<&Slot> {
        let offset = index.checked_sub(self.start.index + 1)?;
        self.slots.get(usize::try_from(offset).ok()?)
    }

    /// The term at an index; known for the start too.
    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        if index == self.start.index {
            return Some(self.start.term);
        }
        self.slot(index).map(|slot| slot.entry.term)
    }

    /// The index before the first entry that is in memory or offloaded.
    pub(crate) fn offloaded_start(&self) -> Index {
        self.offloaded.first().unwrap_or(&self.start).index
    }

    /// Like [`Log::term`], but known from [`Log::offloaded_start`] on.
    pub(crate) fn any_term(&self, index: Index) -> Option<Term> {
        if index >= self.start.index {
            return self.term(index);
        }
        let run = self.offloaded.iter().rfind(|run| run.index <= index);
        run.map(|run| run.term)
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.index, self.last_index() + 1, "the log has no holes");
        assert!(
            entry.term >= self.last().term,
            "terms never fall along a log"
        );
        let end = self.end(self.last_index()) + entry_size(&entry.payload);
        self.slots.push_back(Slot { entry, end });
    }

    /// Drops every entry from `from` on.
    pub(crate) fn truncate(&mut self, from: Index) {
        assert!(
            from > self.start.index,
            "what is compacted cannot be truncated"
        );
        self.slots.truncate((from - self.start.index - 1) as usize);
    }

    /// Forgets entries up to and including `index`, offloaded or not.
    pub(crate) fn compact(&mut self, index: Index) {
        if index >= self.start.index {
            self.offloaded.clear();
            self.advance_start(index);
        } else if let Some(term) = self.any_term(index) {
            self.offloaded.retain(|run| run.index > index);
            self.offloaded.insert(0, Position { index, term });
        }
    }

    /// Takes the entries up to and including `index` out of memory, and keeps their terms.
    pub(crate) fn offload(&mut self, index: Index) -> Vec<Entry> {
        let entries = self.slice(self.start.index + 1, index, usize::MAX);
        if self.offloaded.is_empty() && !entries.is_empty() {
            self.offloaded.push(self.start);
        }
        for &Entry { index, term, .. } in &entries {
            if self.offloaded.last().is_some_and(|run| run.term != term) {
                self.offloaded.push(Position { index, term });
            }
        }
        self.advance_start(index);
        entries
    }

    fn advance_start(&mut self, index: Index) {
        if index <= self.start.index {
            return;
        }
        let term = self.term(index);
        let (Some(term), end) = (term, self.end(index)) else {
            unreachable!("compaction beyond the last entry is the caller's error: {index}")
        };
        self.slots.drain(..(index - self.start.index) as usize);
        self.slots.shrink_to(self.slots.len() * 4);
        self.start = Position { index, term };
        self.start_end = end;
    }

    /// Discards all entries and restarts the log after `start`.
    pub(crate) fn reset(&mut self, start: Position) {
        *self = Self::new(start);
    }

    fn end(&self, index: Index) -> u64 {
        self.slot(index).map_or(self.start_end, |slot| slot.end)
    }

    /// The size of the entries in `(after, up_to]`.
    pub(crate) fn bytes(&self, after: Index, up_to: Index) -> u64 {
        self.end(up_to).saturating_sub(self.end(after))
    }

    pub(crate) fn bytes_held(&self) -> u64 {
        self.bytes(self.start.index, self.last_index())
    }

    /// Entries in `from..=to`, limited to `max_bytes` but at least one. Commands are shared, not copied.
    pub(crate) fn slice(&self, from: Index, to: Index, max_bytes: usize) -> Vec<Entry> {
        let to = to.min(self.last_index());
        if from <= self.start.index || from > to {
            return Vec::new();
        }
        let first = (from - self.start.index - 1) as usize;
        let limit = self.end(from - 1).saturating_add(max_bytes as u64);
        let max = (to - from + 1) as usize;
        let fit = if self.end(to) <= limit {
            max
        } else {
            let fits = self
                .slots
                .range(first..first + max)
                .take_while(|slot| slot.end <= limit);
            fits.count().max(1)
        };
        self.slots
            .range(first..first + fit)
            .map(|slot| slot.entry.clone())
            .collect()
    }

    /// The highest index at or before `index` whose term is at most `term`. Entries of a higher term cannot match a log
    /// that has `term` there (paper, end of section 5.3). Both leader and follower use this, as in etcd. The result may be
    /// below the log start if all entries have a higher term.
    pub(crate) fn find_conflict_by_term(&self, index: Index, term: Term) -> Index {
        let index = index.min(self.last_index());
        let among_offloaded = |index: Index| {
            let later = self.offloaded.iter().find(|run| run.term > term);
            later.map_or(index, |run| index.min(run.index.saturating_sub(1)))
        };
        if index < self.start.index {
            return among_offloaded(index);
        }
        let held = (index - self.start.index) as usize;
        let fitting = self
            .slots
            .partition_point(|slot| slot.entry.term <= term)
            .min(held);
        if fitting == 0 && self.start.term > term {
            return among_offloaded(self.start.index.saturating_sub(1));
        }
        self.start.index + fitting as u64
    }

    /// Whether a log that ends in `other` is at least as up to date as this one (paper, section 5.4.1).
    pub(crate) fn is_up_to_date(&self, other: Position) -> bool {
        let last = self.last();
        (other.term, other.index) >= (last.term, last.index)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    fn log(start: Position, terms: &[Term]) -> Log {
        let mut log = Log::new(start);
        for (i, term) in terms.iter().enumerate() {
            let index = start.index + 1 + i as u64;
            log.push(Entry {
                index,
                term: *term,
                payload: Payload::Command(Bytes::from(vec![0; 36])),
            });
        }
        log
    }

    #[test]
    fn slice_respects_byte_limit_but_returns_at_least_one_entry() {
        let log = log(Position { index: 5, term: 1 }, &[1, 1, 2, 2]);
        assert_eq!(log.slice(6, 9, 1).len(), 1);
        assert_eq!(log.slice(6, 9, 299).len(), 2);
        assert_eq!(log.slice(6, 9, 300).len(), 3);
        assert_eq!(log.slice(6, 7, 1000).len(), 2);
        assert_eq!(log.slice(5, 7, 1000).len(), 0);
        assert_eq!(log.slice(10, 12, 1000).len(), 0);
    }

    #[test]
    fn compaction_keeps_the_term_of_the_last_entry_it_takes() {
        let mut log = log(Position::default(), &[1, 1, 2, 3]);
        let held = log.bytes_held();
        log.compact(3);
        assert_eq!(log.start(), Position { index: 3, term: 2 });
        assert_eq!(
            (log.term(2), log.term(3), log.term(4), log.term(5)),
            (None, Some(2), Some(3), None)
        );
        assert_eq!(log.bytes_held(), held / 4);
        log.compact(2);
        assert_eq!(log.start().index, 3);
    }

    #[test]
    fn offloaded_entries_keep_their_terms_until_they_are_compacted() {
        let mut log = log(Position { index: 1, term: 1 }, &[1, 2, 2, 3, 3]);
        let terms = |log: &Log| [0, 1, 2, 3, 4, 5, 6].map(|at| log.any_term(at).unwrap_or(0));
        assert_eq!((log.offload(3).len(), log.offload(5).len()), (2, 2));
        assert_eq!((log.offloaded_start(), log.start().index), (1, 5));
        assert_eq!(terms(&log), [0, 1, 1, 2, 2, 3, 3]);
        let conflicts = [(6, 1), (4, 1), (6, 2), (3, 2)];
        let conflicts = conflicts.map(|(index, term)| log.find_conflict_by_term(index, term));
        assert_eq!(conflicts, [2, 2, 4, 3]);
        log.compact(4);
        log.compact(2);
        assert_eq!(terms(&log), [0, 0, 0, 0, 2, 3, 3]);
        log.compact(5);
        assert_eq!((log.offloaded_start(), log.any_term(4)), (5, None));
    }

    proptest! {
        #[test]
        fn highest_at_most_is_what_a_walk_finds(
            start_term in 1u64..4, steps in prop::collection::vec(0u64..3, 0..12), index in 0u64..20, term in 0u64..20,
        ) {
            let mut terms = Vec::new();
            let mut last = start_term;
            for step in steps {
                last += step;
                terms.push(last);
            }
            let log = log(Position { index: 4, term: start_term }, &terms);
            let mut walk = index.min(log.last_index());
            while log.term(walk).is_some_and(|found| found > term) {
                walk -= 1;
            }
            prop_assert_eq!(log.find_conflict_by_term(index, term), walk);
        }
    }
}
