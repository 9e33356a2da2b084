//! The test oracle of the Cache simulation: the values that were written, and those that a read may
//! return.

use std::collections::{BTreeMap, BTreeSet};

use super::op::{Kind, Op};
use super::store::{KEYS, Value, WALL_SKEW, expires};
use crate::queue::{Time, ms};

/// The history of writes and acknowledgements.
#[derive(Debug, Default)]
pub struct Oracle {
    /// Per write: its expiry time, if its key expires.
    expiries: Vec<Time>,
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
    /// The shards that have acknowledged a write since the faults ended.
    pub served: BTreeSet<u32>,
    /// When a Raft voter last exited.
    pub voter_exited_at: Time,
}

impl Oracle {
    /// Allocates a write number. If the key expires, the value must not be visible after `until`.
    pub fn next_write(&mut self, until: Time) -> u64 {
        self.expiries.push(until);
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
        let until = self.expiries[value.write as usize - 1] + ms(WALL_SKEW + 1);
        assert!(
            !expires(key) || now <= until,
            "expired: key {key} shows {value:?} {} us too late",
            now - until
        );
    }
}
