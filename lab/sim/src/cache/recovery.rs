//! Checks the promotions in shards that have no in-sync process left.

use quorate_cache_core::aof::{AppendFsync, Provenance};
use quorate_cache_core::cluster::{Position, Shard};

use super::state::World;
use super::store::keys_in;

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
        let has_lost_disk = self.kind.oracle.has_lost_volume;
        assert!(
            loss.is_none() || fsync.is_none() || has_lost_disk || !self.has_durable_key(old),
            "recovery: {loss:?} is recorded, although the disks are intact"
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
        loss.is_some() || self.kind.oracle.may_hide_losses && (fsync.is_none() || has_lost_disk)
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
