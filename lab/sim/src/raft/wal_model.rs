//! A reference model of a Raft member's write-ahead log (WAL), which the simulation uses to check what survives a crash.

use std::collections::BTreeMap;

use quorate_multi_raft_core::Record;
use quorate_raft::{Index, MemberId, Raft, Term, Vote};

/// The durable log and vote of one identity, and what was written to it since the last sync.
#[derive(Clone, Debug, Default)]
pub struct WalModel {
    durable: Image,
    pending: Vec<Record>,
}

#[derive(Clone, Debug, Default)]
struct Image {
    vote: Vote,
    entries: BTreeMap<Index, Term>,
}

impl Image {
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Vote { vote, .. } => self.vote = *vote,
            Record::Start { start, .. } => {
                let keep = if start.drop_suffix {
                    BTreeMap::new()
                } else {
                    self.entries.split_off(&(start.index + 1))
                };
                self.entries = keep;
            }
            Record::Entries { entries, .. } => {
                if let Some(first) = entries.first() {
                    self.entries.split_off(&first.index);
                }
                self.entries
                    .extend(entries.iter().map(|entry| (entry.index, entry.term)));
            }
        }
    }

    /// Whether the member's state shows that these entries were overwritten, from its log start on.
    fn is_overwritten(&self, raft: &Raft) -> bool {
        let start = raft.log_start();
        let term = self.entries.get(&start.index);
        term.is_some_and(|term| *term != start.term)
    }

    /// Whether `raft` could have been recovered from this image. Its log may start later because of compaction, and it may
    /// have a higher term without a vote, learned from its entries or its state.
    fn explains(&self, raft: &Raft) -> bool {
        let vote = raft.vote();
        let same = vote == self.vote;
        let raised = vote.term > self.vote.term && vote.voted_for.is_none();
        if !same && !raised {
            return false;
        }
        let start = raft.log_start();
        if self.is_overwritten(raft) {
            return raft.last_index() == start.index;
        }
        let last = self
            .entries
            .last_key_value()
            .map_or(start.index, |(index, _)| *index)
            .max(start.index);
        raft.last_index() == last
            && self
                .entries
                .range(start.index + 1..)
                .all(|(index, term)| raft.term_at(*index) == Some(*term))
    }
}

impl WalModel {
    /// Records an append.
    pub fn append(&mut self, records: &[Record]) {
        self.pending.extend_from_slice(records);
    }

    /// Marks the appended records as durable, and returns their entries.
    pub fn sync(&mut self) -> Vec<(Index, Term)> {
        let mut entries = Vec::new();
        for record in self.pending.drain(..) {
            self.durable.apply(&record);
            if let Record::Entries { entries: new, .. } = &record {
                entries.extend(new.iter().map(|entry| (entry.index, entry.term)));
            }
        }
        entries
    }

    /// The durable term.
    pub fn term(&self) -> Term {
        self.durable.vote.term
    }

    /// Whether the vote is durable, so that a crash cannot make the member vote for another candidate in `term`.
    pub fn has_voted(&self, term: Term, candidate: MemberId) -> bool {
        let vote = self.durable.vote;
        vote.term > term || (vote.term == term && vote.voted_for == Some(candidate))
    }

    /// Checks that a restart recovered all durable records plus a prefix of the others. Adopts the result as durable and
    /// returns its entries.
    pub fn restart(&mut self, raft: Option<&Raft>) -> Vec<(Index, Term)> {
        let mut image = self.durable.clone();
        let Some(raft) = raft else {
            let nothing = image.entries.is_empty() && image.vote == Vote::default();
            assert!(
                nothing,
                "durability: a member forgot its group; it held {image:?}"
            );
            self.pending.clear();
            return Vec::new();
        };
        let mut pending = std::mem::take(&mut self.pending).into_iter();
        while !image.explains(raft) {
            let Some(record) = pending.next() else {
                panic!(
                    "durability: a member came back with vote {:?}, log {:?} to {:?}; durable were {:?}",
                    raft.vote(),
                    raft.log_start(),
                    raft.last(),
                    self.durable
                );
            };
            image.apply(&record);
        }
        // The shortest prefix that explains the member may end before the record of its term.
        if pending.any(|record| matches!(record, Record::Vote { vote, .. } if vote == raft.vote()))
        {
            image.vote = raft.vote();
        }
        // It may also end before the record that drops these entries, which is then not written again.
        if image.is_overwritten(raft) {
            image.entries.clear();
        }
        self.durable = image;
        self.durable
            .entries
            .iter()
            .map(|(index, term)| (*index, *term))
            .collect()
    }
}
