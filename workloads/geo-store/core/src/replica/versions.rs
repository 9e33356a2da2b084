//! Which updates of a partition a replica has: its version vector, and the runs of updates that it applied beyond a gap.

use std::collections::{BTreeMap, BTreeSet};

use crate::causal::{Actor, Dot, VersionVector, actor_in_generation};
use crate::planted::planted;

/// The most runs that are remembered. Anti-entropy makes up for a forgotten one.
const MAX_RUNS: usize = 256;

#[derive(Debug, Default)]
pub struct Versions {
    vector: VersionVector,
    /// The last sequence number of each run, by its first dot. They are not stored.
    runs: BTreeMap<Dot, u64>,
    /// The actors whose sequence number has not been stored yet.
    unsaved: BTreeSet<Actor>,
    /// See [`super::Replica::pruned`].
    pruned: VersionVector,
    unsaved_pruned: BTreeSet<Actor>,
    /// How often this process has dropped the partition after updating it.
    generation: u16,
}

impl Versions {
    pub fn new(vector: VersionVector, pruned: VersionVector) -> Self {
        Self {
            vector,
            pruned,
            ..Self::default()
        }
    }

    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    pub fn pruned(&self) -> &VersionVector {
        &self.pruned
    }

    /// Notes that the tombstones of these updates, and of their actors' earlier ones, may be gone.
    pub fn note_pruned(&mut self, dots: impl Iterator<Item = Dot>) {
        for dot in dots {
            if !self.pruned.covers(dot) {
                self.pruned.advance(dot);
                self.unsaved_pruned.insert(dot.actor);
            }
        }
    }

    /// The dot of the next update of this process, which started with the actor `first`.
    pub fn next_dot(&self, first: Actor) -> Dot {
        let actor = actor_in_generation(first, self.generation);
        Dot {
            actor,
            seq: self.vector.get(actor) + 1,
        }
    }

    /// Records an applied update. The version vector advances only if all earlier updates of the actor are there.
    pub fn record(&mut self, dot: Dot) {
        if planted!(IgnoresDeltaGap) {
            return self.advance(dot);
        }
        if dot.seq - 1 <= self.vector.get(dot.actor) {
            return self.advance(dot);
        }
        match self.runs.range_mut(..=dot).next_back() {
            Some((first, last)) if first.actor == dot.actor && dot.seq - 1 <= *last => {
                *last = dot.seq.max(*last)
            }
            _ => {
                if self.runs.len() == MAX_RUNS {
                    self.runs.pop_first();
                }
                self.runs.insert(dot, dot.seq);
            }
        }
    }

    /// Includes a dot, all earlier ones of its actor, and the runs that then follow without a gap.
    pub fn advance(&mut self, mut dot: Dot) {
        if self.vector.covers(dot) {
            return;
        }
        let actor = dot.actor;
        while let Some((&first, &last)) = self.runs.range(Dot { actor, seq: 0 }..).next()
            && first.actor == actor
            && first.seq - 1 <= dot.seq
        {
            dot.seq = dot.seq.max(last);
            self.runs.remove(&first);
        }
        self.vector.advance(dot);
        self.unsaved.insert(actor);
    }

    /// Takes back this process's updates from `first` on. They must not have left the replica.
    pub fn truncate(&mut self, first: Dot) {
        self.vector.truncate(first);
    }

    /// Forgets all updates. If this process made any, it continues with a new actor.
    pub fn clear(&mut self, first: Actor) {
        let has_updates = self.next_dot(first).seq > 1;
        let generation = self.generation.checked_add(has_updates.into());
        *self = Self {
            generation: generation.expect("a process sees fewer than 65,536 ring changes"),
            ..Self::default()
        };
    }

    /// Like [`Versions::pop_unsaved`], for the pruned updates.
    pub fn pop_unsaved_pruned(&mut self) -> Option<Dot> {
        let actor = self.unsaved_pruned.pop_first()?;
        let seq = self.pruned.get(actor);
        Some(Dot { actor, seq })
    }

    /// The next element of the version vector that has changed since it was last returned.
    pub fn pop_unsaved(&mut self) -> Option<Dot> {
        let actor = self.unsaved.pop_first()?;
        Some(Dot {
            actor,
            seq: self.vector.get(actor),
        })
    }
}
