//! Checks the promotions in shards that have no in-sync process left.

use quorate_cache_core::aof::{AppendFsync, Provenance};
use quorate_cache_core::cluster::{Name, Position, Shard};

use super::state::World;
use super::store::{KEYS, keys_in};

impl World {
    /// Checks a committed recovery. Returns whether it may lose durable writes.
    pub(super) fn check_recovery(&mut self, number: u32, state: &Shard, old: &Shard) -> bool {
        for process in self.nodes.iter().flat_map(|it| &it.process) {
            let id = process.node.id();
            assert!(
                !old.has_in_sync(id),
                "data loss: epoch {} recovers, although {id} holds the shard's keys",
                state.epoch
            );
        }
        let acknowledged = keys_in(&state.slots).any(|key| self.kind.oracle.floor(key) > 0);
        assert!(
            !(self.kind.parameters.one_crash && acknowledged),
            "data loss: epoch {} recovers after a single crash",
            state.epoch
        );
        let map = self.kind.map.clone();
        let loss = map.losses.get(&number).filter(|it| it.epoch == state.epoch);
        let fsync = self.kind.parameters.fsync;
        let lost_end = |name: &Name| {
            let end = self.kind.oracle.lost_volumes.get(&self.node_named(name)?);
            end.copied()
        };
        let lost_ends: Option<Vec<_>> = old.in_sync.keys().map(lost_end).collect();
        let has_lost_disks = lost_ends.is_some();
        if let Some(ends) = lost_ends.filter(|_| loss.is_none() && acknowledged) {
            self.check_reaches_lost_log(number, state, &ends);
        }
        assert!(
            loss.is_none() || fsync.is_none() || has_lost_disks || !self.has_durable_key(old),
            "recovery: {loss:?} is recorded, although an in-sync volume is intact"
        );
        self.check_most_complete(number, state, old, loss.is_some());
        let counter = match (loss, fsync) {
            (Some(loss), _) if loss.source.is_some() => {
                "shards that fell back to an out-of-sync copy"
            }
            (Some(_), _) | (None, None) => "shards that restarted empty",
            (None, Some(AppendFsync::Always)) => "shards recovered with Always",
            (None, Some(AppendFsync::EverySecond)) => "shards recovered with EverySecond",
        };
        self.counters.add_if(counter, old.epoch > 0);
        loss.is_some()
    }

    /// Checks that a node takes none of the keys on its volume into another shard.
    pub(super) fn check_loaded_keys(&mut self, at: usize) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let assigned = process.node.role().shard_number();
        let is_decided = assigned.is_some() || !process.node.is_complete();
        if let Some(loaded) = process.loaded_shard.take_if(|_| is_decided)
            && assigned != Some(loaded)
        {
            assert!(
                (0..KEYS).all(|key| !process.store.contains(key)),
                "phantom: n-{at} keeps keys of shard {loaded} as {:?}",
                process.node.role()
            );
            self.counters.add("loaded keys of a former shard discarded");
        }
    }

    /// Stops excusing the nodes that are in sync again.
    pub(super) fn forget_replaced_volumes(&mut self) {
        let shards = &self.kind.map.shards;
        self.kind.oracle.lost_volumes.retain(|at, _| {
            let process = self.nodes[*at].process.as_ref();
            process.is_none_or(|it| !shards.iter().any(|shard| shard.has_in_sync(it.node.id())))
        });
    }

    /// Checks a recovery that records no loss, although all in-sync logs are lost or damaged. The new
    /// primary must have as much as one of them had.
    fn check_reaches_lost_log(&mut self, number: u32, state: &Shard, ends: &[Position]) {
        let primary = state.primary.as_ref().expect("a node was promoted");
        let at = self.node_named(&primary.name).expect("the node exists");
        if self.id(at).as_ref() != Some(primary) {
            return;
        }
        let chosen = self.copy_on(&primary.name, number).unwrap_or_default();
        assert!(
            ends.iter()
                .any(|end| chosen >= *end || chosen.offset >= end.offset),
            "recovery: epoch {} starts from {chosen:?} without a recorded loss, but the in-sync logs ended at {ends:?}",
            state.epoch
        );
        self.counters.add_if(
            "shards recovered by a final position",
            !self.kind.oracle.lost_volumes.contains_key(&at),
        );
    }

    fn has_durable_key(&self, state: &Shard) -> bool {
        keys_in(&state.slots).any(|key| self.kind.oracle.durable[usize::from(key)] > 0)
    }

    /// Checks that no node that was in sync has more than the new primary. After a loss, no other
    /// member may either.
    fn check_most_complete(&self, number: u32, state: &Shard, old: &Shard, is_loss: bool) {
        let primary = state.primary.as_ref().expect("a node was promoted");
        let is_running = self.node_named(&primary.name).and_then(|at| self.id(at));
        if is_running.as_ref() != Some(primary) {
            return;
        }
        let chosen = self.copy_on(&primary.name, number);
        for name in old.holders() {
            let other = self.copy_on(name, number);
            assert!(
                other <= chosen || !is_loss && !old.in_sync.contains_key(name),
                "recovery: epoch {} starts from {chosen:?}, although {name} has {other:?}",
                state.epoch
            );
        }
    }

    /// The position of a running node's copy of a shard: in its log, or else in its memory.
    fn copy_on(&self, name: &str, number: u32) -> Option<Position> {
        let process = self.nodes[self.node_named(name)?].process.as_ref()?;
        let Some(log) = &process.log else {
            let is_member = process.node.role().shard_number() == Some(number);
            return process.node.position().filter(|_| is_member);
        };
        match log.file.end().provenance {
            Provenance::Shard {
                shard,
                epoch,
                offset,
            } if shard == number => Some(Position { epoch, offset }),
            _ => None,
        }
    }
}
