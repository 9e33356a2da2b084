//! Safety checks, run on every reply and every map change.

use std::collections::BTreeSet;

use quorate_cache_core::cluster::{Acknowledge, Map, Shard};

use super::client::{Kind, Op};
use super::process::Owner;
use super::store::{KEYS, Value, WALL_SKEW, expires, slot_of};
use super::world::World;
use crate::queue::{Time, ms};

/// The history of writes and acknowledgements.
#[derive(Debug, Default)]
pub struct Oracle {
    /// Per write: its expiry time, if its key expires.
    until: Vec<Time>,
    /// Every value that any node has stored for a key.
    had: BTreeSet<(u8, Value)>,
    /// Per key: the latest acknowledged write that must not be lost.
    floor: [u64; KEYS as usize],
    /// The shards that have acknowledged a write since the faults ended.
    pub served: BTreeSet<u32>,
}

impl Oracle {
    /// Allocates a write number. If the key expires, the value must not be visible after `until`.
    pub fn next_write(&mut self, until: Time) -> u64 {
        self.until.push(until);
        self.until.len() as u64
    }

    /// Records an executed write, or checks a read.
    pub fn executed(&mut self, op: Op, value: Value, now: Time) {
        match op.kind {
            Kind::Write { .. } => drop(self.had.insert((op.key, value))),
            _ => self.saw(op.key, value, now),
        }
    }

    pub fn floor(&self, key: u8) -> u64 {
        self.floor[usize::from(key)]
    }

    /// Checks that a value, however stale, was written and has not expired.
    pub fn saw(&self, key: u8, value: Value, now: Time) {
        if value == Value::default() {
            return;
        }
        assert!(
            self.had.contains(&(key, value)),
            "phantom: key {key} never had {value:?}"
        );
        let until = self.until[value.write as usize - 1] + ms(WALL_SKEW + 1);
        assert!(
            !expires(key) || now <= until,
            "expired: key {key} shows {value:?} {} us too late",
            now - until
        );
    }
}

pub(super) fn keys_of(place: &Shard) -> impl Iterator<Item = u8> + '_ {
    (0..KEYS).filter(|key| place.slots.contains(slot_of(*key)))
}

impl World {
    pub(super) fn judge_reply(&mut self, at: usize, op: Op, value: Value, owner: Owner) {
        let Some(id) = self.id(at) else { return };
        let map = self.group.map.clone();
        assert!(
            owner != Owner::Another,
            "one primary: {id} answers {op:?}, which was another shard's when it was executed"
        );
        // A request that ran before a migration committed may be acknowledged after it.
        let own = match owner {
            Owner::Own(number) => map.shard(number).map(|place| (number, place)),
            _ => None,
        };
        if let Some((number, place)) = own {
            assert!(
                place.primary.as_ref() == Some(&id),
                "one primary: {id} answers for shard {number}, which has {:?} since epoch {}",
                place.primary,
                place.epoch
            );
        }
        if op.kind == Kind::Read {
            let floor = op.floor.min(self.oracle.floor(op.key));
            assert!(
                value.write >= floor,
                "lost: key {} shows write {}, but {floor} was acknowledged",
                op.key,
                value.write
            );
            return self.counters.add("reads");
        }
        self.counters.add("writes acknowledged");
        self.oracle.served.extend(own.map(|(number, _)| number));
        if expires(op.key) {
            return;
        }
        let floor = &mut self.oracle.floor[usize::from(op.key)];
        *floor = value.write.max(*floor);
        let replicated = self.swarm.settings.acknowledge == Acknowledge::Replica;
        // If the slot migrated before the reply was sent, check its new shard.
        let mut places = map.shards.iter();
        let holder = places.find(|place| place.slots.contains(slot_of(op.key)));
        if let Some(place) = holder.filter(|_| replicated && own.is_some()) {
            self.judge_copies(place, op.key, value);
        }
    }

    /// Checks that every failover candidate has an acknowledged write.
    fn judge_copies(&mut self, place: &Shard, key: u8, value: Value) {
        let now = self.now();
        for other in &mut self.places {
            let process = other.process.as_mut();
            let Some(process) = process.filter(|it| place.has_in_sync(it.node.id())) else {
                continue;
            };
            // A node that does not serve the slot yet cannot be read.
            let held = process.store.read(key, now);
            assert!(
                process.node.is_whole() && held.is_none_or(|held| held.write >= value.write),
                "durability: write {} of key {key} is acknowledged, but {} lacks it and may be promoted",
                value.write,
                other.name
            );
        }
    }

    /// Checks a map change, and lowers the floors for writes that a failover is allowed to lose.
    pub(super) fn judge_map(&mut self, before: &Map) {
        let now = self.now();
        let map = self.group.map.clone();
        let gone = map.shards.len()..before.shards.len();
        let processes = self.places.iter_mut().filter_map(|it| it.process.as_mut());
        for held in processes.flat_map(|process| &mut process.replies) {
            if matches!(held.owner, Owner::Own(number) if gone.contains(&(number as usize))) {
                held.owner = Owner::Gone;
            }
        }
        for (place, old) in map.shards.iter().zip(&before.shards) {
            let handed = old.gives.is_some() && place.gives.is_none();
            self.counters.add_if("slot migrations", handed);
            if place.epoch == old.epoch {
                continue;
            }
            let emptied = place.emptied == place.epoch;
            let gave_way = old
                .primary
                .as_ref()
                .is_some_and(|id| !map.layout.keeps(&id.name));
            self.counters
                .add_if("surplus primaries replaced", gave_way && !emptied);
            if emptied {
                self.judge_emptied(place, old);
            }
            let primary = place.primary.as_ref();
            let processes = self.places.iter_mut().filter_map(|it| it.process.as_mut());
            let mut promoted = processes.filter(|it| primary == Some(it.node.id()));
            let mut promoted = promoted.next();
            let lossy = self.swarm.settings.acknowledge == Acknowledge::Primary;
            for key in keys_of(place) {
                let floor = &mut self.oracle.floor[usize::from(key)];
                if emptied {
                    *floor = 0;
                } else if lossy {
                    let held = promoted.as_mut().and_then(|it| it.store.read(key, now));
                    let held = held.map_or(0, |held| held.write);
                    *floor = held.min(*floor);
                }
            }
            self.counters
                .add_if("failovers", old.epoch > 0 && !emptied);
        }
    }

    /// Checks that a node removed by the operator holds no shard.
    pub(super) fn judge_departure(&self, at: usize) {
        let Some(id) = self.id(at) else { return };
        let holds = |(_, place): &(u32, &Shard)| {
            place.primary.as_ref() == Some(&id) || place.has_in_sync(&id)
        };
        let held = (0..).zip(&self.group.map.shards).find(holds);
        assert!(
            held.is_none(),
            "departure: {id} is removed while it holds shard {:?}",
            held.map(|(number, _)| number)
        );
    }

    fn judge_emptied(&mut self, place: &Shard, old: &Shard) {
        for other in &self.places {
            let Some(id) = other.process.as_ref().map(|process| process.node.id()) else {
                continue;
            };
            assert!(
                !old.has_in_sync(id),
                "emptied: epoch {} begins without its keys, which {id} holds",
                place.epoch
            );
        }
        let acknowledged = keys_of(place).any(|key| self.oracle.floor(key) > 0);
        assert!(
            !(self.swarm.one_crash && acknowledged),
            "lost: one crash, and epoch {} begins without its keys",
            place.epoch
        );
        self.counters
            .add_if("shards that restarted empty", old.epoch > 0);
    }
}
