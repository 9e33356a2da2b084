//! Which Merkle leaves of a partition need maintenance. A leaf is scanned only if the scan may find something new to do.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Maintenance;
use super::entry::Kind;
use super::fold::{COUNTERS, carrier};
use super::row::Row;
use crate::causal::{Actor, Dot, Partition, VersionVector, is_running};

/// What may be left to do in a leaf.
#[derive(Debug, Default)]
struct Leaf {
    /// It has tombstones, masks, dependencies or unused markers, which wait for the frontier.
    has_garbage: bool,
    /// It has a counter with several entries.
    has_shared_counter: bool,
    /// Some of those entries belong to stopped actors.
    can_fold: bool,
    /// One of its stored dependencies. They can become stable while this partition's frontier stands still.
    dependency: Option<(Partition, Dot)>,
    expires_at_ms: Option<u64>,
    /// The epoch of its last scan, unless it has changed since.
    scanned_in: Option<u64>,
}

/// The earliest events that can make a leaf due.
#[derive(Debug, Default)]
struct Idle {
    expires_at_ms: Option<u64>,
    dependencies: BTreeMap<(Partition, Actor), u64>,
}

#[derive(Debug, Default)]
pub struct Schedule {
    leaves: BTreeMap<u16, Leaf>,
    /// Counts the changes of the three fields below.
    epoch: u64,
    frontier: VersionVector,
    /// The running actors when this replica was last allowed to fold.
    running_actors: Option<Vec<Actor>>,
    /// Whether this replica folds, and whether it deletes expired keys.
    roles: (bool, bool),
    /// Set while no leaf is due.
    idle: Option<Idle>,
    /// The leaf that was started last.
    current: u16,
    /// The storage key at which an unfinished scan of `current` continues.
    resume_at: Option<Bytes>,
}

impl Schedule {
    /// Notes what a written row needs. `may_be_unused` tells that a marker in the leaf may have no children.
    pub fn note_write(&mut self, leaf: u16, row: &Row, may_be_unused: bool) {
        if let Some(state) = self.note(leaf, row, may_be_unused) {
            state.scanned_in = None;
        }
    }

    /// Notes what a scan has left to do in a row.
    pub fn note_scan(&mut self, leaf: u16, row: &Row, is_unused: bool) {
        let epoch = self.epoch;
        let is_new = !self.leaves.contains_key(&leaf);
        if let Some(state) = self.note(leaf, row, is_unused).filter(|_| is_new) {
            state.scanned_in = Some(epoch);
        }
    }

    fn note(&mut self, leaf: u16, row: &Row, is_unused: bool) -> Option<&mut Leaf> {
        let has_tombstones = row.entries.iter().any(|entry| !entry.is_live());
        let dependency = row.dependencies.iter().next();
        let idempotency_keys = row.live(Kind::IdempotencyKey).map(|entry| entry.time);
        let expires_at_ms = idempotency_keys.chain(row.expires_at_ms()).min();
        let has_garbage = is_unused || row.has_masks() || has_tombstones || dependency.is_some();
        let has_shared_counter = COUNTERS.iter().any(|kind| row.live(*kind).nth(1).is_some());
        if !has_garbage && !has_shared_counter && expires_at_ms.is_none() {
            return None;
        }
        let can_fold = self.running_actors.as_ref().is_some_and(|running| {
            let mut kinds = COUNTERS.iter();
            kinds.any(|kind| {
                carrier(row, *kind, |entry| !is_running(entry.id.actor, running)).is_some()
            })
        });
        self.idle = None;
        let state = self.leaves.entry(leaf).or_default();
        state.has_garbage |= has_garbage;
        state.has_shared_counter |= has_shared_counter;
        state.can_fold |= can_fold;
        state.dependency = state.dependency.or(dependency);
        state.expires_at_ms = earliest(state.expires_at_ms, expires_at_ms);
        Some(state)
    }

    /// Takes in the replication layer's current knowledge.
    pub fn refresh(&mut self, maintenance: Maintenance<'_>) {
        let roles = (
            maintenance.running_actors.is_some(),
            maintenance.deletes_expired,
        );
        let running = maintenance.running_actors;
        let has_new_actors = running.is_some() && running != self.running_actors.as_deref();
        if has_new_actors {
            self.running_actors = running.map(<[Actor]>::to_vec);
            for state in self.leaves.values_mut() {
                state.can_fold = state.has_shared_counter;
            }
        }
        if has_new_actors || roles != self.roles || *maintenance.frontier != self.frontier {
            self.frontier.clone_from(maintenance.frontier);
            self.roles = roles;
            self.epoch += 1;
            self.idle = None;
        }
    }

    /// The next leaf to scan, in round-robin order, and where to continue if its scan is unfinished.
    pub fn next(&mut self, maintenance: Maintenance<'_>) -> Option<(u16, Option<Bytes>)> {
        if let Some(key) = self.resume_at.take() {
            return Some((self.current, Some(key)));
        }
        let has_expired = |time: Option<u64>| {
            maintenance.deletes_expired && time.is_some_and(|time| time <= maintenance.confirmed_ms)
        };
        if let Some(idle) = &self.idle {
            let mut dependencies = idle.dependencies.iter();
            if !has_expired(idle.expires_at_ms)
                && !dependencies.any(|(&(partition, actor), &seq)| {
                    (maintenance.is_stable)(partition, Dot { actor, seq })
                })
            {
                return None;
            }
        }
        let is_due = |state: &Leaf| {
            let has_work = state.has_garbage || (state.can_fold && self.roles.0);
            (has_work && state.scanned_in != Some(self.epoch))
                || has_expired(state.expires_at_ms)
                || state
                    .dependency
                    .is_some_and(|(partition, dot)| (maintenance.is_stable)(partition, dot))
        };
        let first = self.current.wrapping_add(1);
        let mut leaves = self.leaves.range(first..).chain(self.leaves.range(..first));
        let Some((&leaf, _)) = leaves.find(|(_, state)| is_due(state)) else {
            self.idle = Some(self.earliest_events());
            return None;
        };
        self.leaves.remove(&leaf);
        self.current = leaf;
        self.idle = None;
        Some((leaf, None))
    }

    /// Interrupts the scan of the current leaf before a storage key.
    pub fn pause(&mut self, key: Bytes) {
        self.resume_at = Some(key);
    }

    fn earliest_events(&self) -> Idle {
        let mut idle = Idle::default();
        for state in self.leaves.values() {
            idle.expires_at_ms = earliest(idle.expires_at_ms, state.expires_at_ms);
            if let Some((partition, dot)) = state.dependency {
                let seq = idle
                    .dependencies
                    .entry((partition, dot.actor))
                    .or_insert(dot.seq);
                *seq = dot.seq.min(*seq);
            }
        }
        idle
    }
}

fn earliest(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    a.into_iter().chain(b).min()
}
