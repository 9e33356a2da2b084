//! The test oracle of the Cache simulation: the values that were written, and those that a read may
//! return.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_cache_core::cluster::{ClusterMap, Command, Position};

use super::op::{Kind, Op};
use super::store::{JITTER_PERCENT, KEYS, Value, WALL_SKEW, expires};
use crate::harness::START_OF_RUN;
use crate::queue::{Time, ms};

/// The truth about one epoch of one shard.
#[derive(Debug, Default)]
pub struct Epoch {
    /// When the last lease that any controller has granted ends.
    pub lease_end: Time,
    pub has_resigned: bool,
    /// Whether the committed map has a later epoch.
    pub has_ended: bool,
    /// The primary's changes in order: offset, key and value. `None` while the shard does not own
    /// the key.
    pub changes: Vec<(u64, u8, Option<Value>)>,
    /// The primary's function libraries in order: offset and hash.
    pub libraries: Vec<(u64, u64)>,
    /// The highest offset that any replica has reached.
    pub replicated: u64,
}

impl Epoch {
    /// The number of changes up to an offset.
    pub fn count_changes(&self, offset: u64) -> usize {
        self.changes.partition_point(|(at, ..)| *at <= offset)
    }

    /// The primary's value of a key at an offset.
    pub fn value_at(&self, key: u8, offset: u64) -> Option<Value> {
        let changes = &self.changes[..self.count_changes(offset)];
        changes.iter().rfind(|(_, other, _)| *other == key)?.2
    }
}

/// The history of writes and acknowledgements.
#[derive(Debug, Default)]
pub struct Oracle {
    /// By shard and epoch.
    pub epochs: BTreeMap<(u32, u64), Epoch>,
    /// The committed maps, by version.
    pub maps: BTreeMap<u64, Arc<ClusterMap>>,
    /// By shard: the offset of the latest acknowledged write that must not be lost.
    pub acknowledged: BTreeMap<u32, u64>,
    /// What nodes have asked a controller to commit, for as long as the map could accept it.
    pub requested: Vec<Command>,
    /// Per migration: the revision of the target's in-sync set at its start.
    pub target_revisions: BTreeMap<u64, u64>,
    /// Per key: the latest write that a primary may have evicted or flushed.
    removed: [u64; KEYS as usize],
    /// Per write: its time, and its TTL if its key expires.
    expiries: Vec<(Time, Time)>,
    /// Per write: the number of its request.
    pub requests: BTreeMap<u64, u64>,
    /// Every value that any node has stored for a key.
    written: BTreeSet<(u8, Value)>,
    /// Per key: the latest acknowledged write that must not be lost.
    pub(super) floor: [u64; KEYS as usize],
    /// Per key: the latest acknowledged write that must outlast all processes of its shard.
    pub(super) durable: [u64; KEYS as usize],
    /// Per node and key: the latest write that the node has acknowledged since its last sync.
    pub(super) unsynced: BTreeMap<(usize, u8), u64>,
    /// Per key and time: the floor after an acknowledgement.
    pub(super) floors: BTreeMap<(u8, Time), u64>,
    /// The nodes whose volumes were lost or damaged, and that have not been in sync since. Each with
    /// the position at which its log ended.
    pub lost_volumes: BTreeMap<usize, Position>,
    /// The shards that have acknowledged a write since the faults ended.
    pub served: BTreeSet<u32>,
    /// When the current controller epoch was committed.
    pub activated_at: Time,
    /// When a Raft voter last exited.
    pub voter_exited_at: Time,
}

impl Oracle {
    pub fn epoch(&mut self, shard: u32, epoch: u64) -> &mut Epoch {
        self.epochs.entry((shard, epoch)).or_default()
    }

    /// Records that a primary has evicted or flushed a key.
    pub fn on_removed(&mut self, key: u8) {
        self.removed[usize::from(key)] = self.expiries.len() as u64;
    }

    /// Whether a value is at least as new as a write, or is rightly missing.
    pub fn includes(&self, key: u8, value: Value, write: u64) -> bool {
        value.write >= write || value == Value::default() && self.removed[usize::from(key)] >= write
    }

    /// Whether a copy has the value and the expiry of the original, or is rightly missing.
    pub fn is_copy(&self, key: u8, copy: Value, original: Value, now: Time) -> bool {
        let max_clock_ms = START_OF_RUN.as_millis() as u64 + now / 1000 + WALL_SKEW;
        let may_have_expired = |value: Value| {
            let (written, ttl) = self.expiries[value.write as usize - 1];
            value.expires_at.is_some_and(|at| at <= max_clock_ms)
                && written + ttl * u64::from(100 - JITTER_PERCENT) / 100 <= now + ms(WALL_SKEW + 1)
        };
        match (copy.write, original.write) {
            _ if copy == original => true,
            (0, write) => self.includes(key, copy, write) || may_have_expired(original),
            // The read that found the original expired precedes the replicated deletion.
            (_, 0) => may_have_expired(copy),
            _ => false,
        }
    }

    /// Allocates a write number.
    pub fn next_write(&mut self, now: Time, ttl: Time) -> u64 {
        self.expiries.push((now, ttl));
        self.expiries.len() as u64
    }

    /// Records an executed write, or checks a read.
    pub fn executed(&mut self, op: Op, value: Value, now: Time) {
        match op.kind {
            Kind::Write { .. } => drop(self.written.insert((op.key, value))),
            _ => self.check_read(op.key, value, now),
        }
    }

    pub fn on_synced(&mut self, at: usize) {
        for key in 0..KEYS {
            if let Some(write) = self.unsynced.remove(&(at, key)) {
                let durable = &mut self.durable[usize::from(key)];
                *durable = write.max(*durable);
            }
        }
    }

    pub fn floor(&self, key: u8) -> u64 {
        self.floor[usize::from(key)]
    }

    /// The latest write that was acknowledged before a time, and must not be lost.
    pub fn floor_before(&self, key: u8, time: Time) -> u64 {
        self.floors
            .range((key, 0)..(key, time))
            .next_back()
            .map_or(0, |(_, floor)| *floor)
    }

    /// Checks that a value, however stale, was written and has not expired.
    pub fn check_read(&self, key: u8, value: Value, now: Time) {
        if value == Value::default() {
            return;
        }
        assert!(
            self.written.contains(&(key, value)),
            "phantom: key {key} never had {value:?}"
        );
        let (written, ttl) = self.expiries[value.write as usize - 1];
        let until = written + ttl + ms(WALL_SKEW + 1);
        assert!(
            !expires(key) || now <= until,
            "expired: key {key} shows {value:?} {} us too late",
            now - until
        );
    }
}
