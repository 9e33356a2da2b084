//! Dots, version vectors and causal dependencies. Sequence numbers count per actor and partition, from 1 and without gaps.

use std::collections::BTreeMap;

/// The index of a partition.
pub type Partition = u16;

/// One run of a member process. A member draws a new actor at every start, so it never reuses a dot, even on a restored disk.
pub type Actor = u64;

/// The bits in which the actors of one process agree.
const PROCESS_BITS: u32 = 48;

/// A process's actor in a partition that it has dropped `generation` times. Continuing the earlier actor's sequence numbers would
/// leave a permanent gap if its updates were lost in the meantime.
#[must_use]
pub fn actor_in_generation(first: Actor, generation: u16) -> Actor {
    first ^ (u64::from(generation) << PROCESS_BITS)
}

/// Whether an actor belongs to the same process as one of the `running` actors.
#[must_use]
pub fn is_running(actor: Actor, running: &[Actor]) -> bool {
    running
        .iter()
        .any(|other| (actor ^ other).trailing_zeros() >= PROCESS_BITS)
}

/// The identity of an update within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The actor that made the update.
    pub actor: Actor,
    /// Its number among that actor's updates of the partition.
    pub seq: u64,
}

/// The highest sequence number of each actor up to which all updates are known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionVector(BTreeMap<Actor, u64>);

impl VersionVector {
    /// The actor's sequence number, or 0.
    #[must_use]
    pub fn get(&self, actor: Actor) -> u64 {
        self.0.get(&actor).copied().unwrap_or(0)
    }

    /// Whether the update is included.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        dot.seq <= self.get(dot.actor)
    }

    /// Whether it includes all updates of `other`.
    #[must_use]
    pub fn dominates(&self, other: &Self) -> bool {
        other.dots().all(|dot| self.covers(dot))
    }

    /// Includes the dot and all earlier ones of its actor.
    pub fn advance(&mut self, dot: Dot) {
        if !self.covers(dot) {
            self.0.insert(dot.actor, dot.seq);
        }
    }

    /// Excludes the dot and all later ones of its actor.
    pub fn truncate(&mut self, dot: Dot) {
        self.0.remove(&dot.actor);
        self.advance(Dot {
            seq: dot.seq - 1,
            ..dot
        });
    }

    /// Becomes the union with `other`.
    pub fn join(&mut self, other: &Self) {
        other.dots().for_each(|dot| self.advance(dot));
    }

    /// Becomes the intersection with `other`.
    pub fn meet(&mut self, other: &Self) {
        self.0.retain(|actor, seq| {
            *seq = other.get(*actor).min(*seq);
            *seq > 0
        });
    }

    /// The latest dot of each actor.
    pub fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().map(|(&actor, &seq)| Dot { actor, seq })
    }

    /// Whether it includes no update.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<Dot> for VersionVector {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut vector = Self::default();
        dots.into_iter().for_each(|dot| vector.advance(dot));
        vector
    }
}

/// The updates that a session has observed, or that a write depends on. Updates that all replicas have are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dependencies(BTreeMap<(Partition, Actor), u64>);

impl Dependencies {
    /// Includes the dot and all earlier ones of its actor in that partition.
    pub fn add(&mut self, partition: Partition, dot: Dot) {
        let seq = self.0.entry((partition, dot.actor)).or_default();
        *seq = dot.seq.max(*seq);
    }

    /// Becomes the union with `other`.
    pub fn join(&mut self, other: &Self) {
        other
            .iter()
            .for_each(|(partition, dot)| self.add(partition, dot));
    }

    /// Keeps the dependencies for which `keep` is true.
    pub fn retain(&mut self, keep: impl Fn(Partition, Dot) -> bool) {
        self.0
            .retain(|&(partition, actor), &mut seq| keep(partition, Dot { actor, seq }));
    }

    /// The latest dot of each partition and actor.
    pub fn iter(&self) -> impl Iterator<Item = (Partition, Dot)> + '_ {
        self.0
            .iter()
            .map(|(&(partition, actor), &seq)| (partition, Dot { actor, seq }))
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
