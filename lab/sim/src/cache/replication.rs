//! Checks every copy of the data at the step that changes it.
//!
//! - A node with a position has exactly what that epoch's primary had at that offset. This holds
//!   for every setting, and whether the data came from a stream, a snapshot or a disk.
//! - Every process that is or could become a failover candidate has all acknowledged writes.

use quorate_cache_core::cluster::{Acknowledge, Command, Position, Role};

use super::state::World;
use super::store::{KEYS, expires, keys_in, slot_of};

impl World {
    /// Records a primary's current values as the truth at its offset.
    pub(super) fn record_all_keys(&mut self, at: usize) {
        let now = self.now();
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let Role::Primary { shard, epoch } = process.node.role() else {
            return;
        };
        let changes = &mut self.kind.oracle.epoch(shard, epoch).changes;
        for key in 0..KEYS {
            let is_own = process
                .node
                .shard()
                .is_some_and(|it| it.slots.contains(slot_of(key)));
            let value = is_own.then(|| process.store.peek(key, now));
            // A read can evict keys. They are missing only from the offset of their deletion on.
            process.node.on_executed(&mut process.store.data(now));
            changes.push((process.node.offset(), key, value));
        }
    }

    /// Exempts the keys that a primary has just evicted, if its policy allows that.
    pub(super) fn record_evictions(&mut self, at: usize) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let evicted = process.store.engine.statistics().evicted;
        if std::mem::replace(&mut process.evicted, evicted) == evicted {
            return;
        }
        let Role::Primary { shard, .. } = process.node.role() else {
            panic!("eviction: n-{at} evicts as a replica")
        };
        let is_volatile = self.kind.parameters.is_volatile;
        self.counters
            .add_if("evictions with a volatile policy", is_volatile);
        let shards = &process.node.map().shards;
        let imports = shards
            .iter()
            .flat_map(|it| &it.migration)
            .filter(|it| it.to == shard);
        for key in imports
            .map(|it| &it.slots)
            .chain([&shards[shard as usize].slots])
            .flat_map(keys_in)
        {
            if (expires(key) || !is_volatile) && !process.store.contains(key) {
                self.kind.oracle.on_removed(key);
            }
        }
    }

    /// Checks the served ones of these keys against the node's position.
    pub(super) fn check_keys(&mut self, at: usize, keys: impl IntoIterator<Item = u8>) {
        if let Some(position) = self.nodes[at]
            .process
            .as_ref()
            .and_then(|it| it.node.position())
        {
            self.check_keys_at(at, position, keys);
        }
    }

    fn check_keys_at(&mut self, at: usize, position: Position, keys: impl IntoIterator<Item = u8>) {
        let now = self.now();
        let oracle = &self.kind.oracle;
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let shard = process.node.role().shard_number();
        let Some(truth) = shard.and_then(|shard| oracle.epochs.get(&(shard, position.epoch)))
        else {
            return;
        };
        for key in keys {
            if let Some(original) = truth.value_at(key, position.offset)
                && let Some(value) = process.store.read(key, now)
            {
                oracle.check_read(key, value, now);
                assert!(
                    oracle.is_copy(key, value, original, now),
                    "divergence: n-{at} has {value:?} of key {key} at {position:?}, not {original:?}"
                );
                process.store.check_watcher(key, now, &mut self.counters);
            }
        }
    }

    /// Checks what an input has changed on a node that had this role and position.
    pub(super) fn check_step(&mut self, at: usize, old_role: Role, before: Option<Position>) {
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let role = process.node.role();
        let Some(position) = process.node.position() else {
            assert!(
                process.store.engine.served_slots().is_empty(),
                "phantom: n-{at} serves an incomplete snapshot"
            );
            let shard = role
                .shard(&self.kind.map)
                .filter(|_| before.is_some() && role == old_role);
            assert!(
                shard.is_none_or(|it| !it.has_in_sync(process.node.id())),
                "durability: n-{at} discards its data while it is in sync"
            );
            return;
        };
        match role {
            Role::Primary { .. } if role != old_role => {
                process.imported_offset = 0;
                if let Some(before) = before
                    && old_role.shard_number() == role.shard_number()
                {
                    self.check_keys_at(at, before, 0..KEYS);
                }
            }
            Role::Replica { shard, .. } if (old_role, before) != (role, Some(position)) => {
                let truth = self.kind.oracle.epoch(shard, position.epoch);
                truth.replicated = truth.replicated.max(position.offset);
                let Some(before) =
                    before.filter(|it| role == old_role && it.epoch == position.epoch)
                else {
                    return self.check_keys(at, 0..KEYS);
                };
                let applied =
                    truth.count_changes(before.offset)..truth.count_changes(position.offset);
                let keys: Vec<u8> = truth.changes[applied]
                    .iter()
                    .map(|(_, key, _)| *key)
                    .collect();
                self.check_keys(at, keys);
            }
            _ => {}
        }
    }

    /// Checks that a shard's primary has the acknowledged writes of these keys. With `Replica`, so
    /// must its in-sync set, and every set that could still be committed.
    pub(super) fn check_candidates(&mut self, number: u32, keys: impl Iterator<Item = u8> + Clone) {
        let now = self.now();
        let oracle = &self.kind.oracle;
        let state = &self.kind.map.shards[number as usize];
        let is_replicated = self.kind.parameters.settings.acknowledge == Acknowledge::Replica;
        for process in self.nodes.iter_mut().flat_map(|it| &mut it.process) {
            let id = process.node.id();
            let proposes = |command: &Command| matches!(command, Command::UpdateInSync { shard, in_sync, .. } if *shard == number && in_sync.get(&id.name) == Some(&id.incarnation));
            let is_candidate = state.primary.as_ref() == Some(id)
                || is_replicated
                    && (state.has_in_sync(id) || oracle.requested.iter().any(proposes));
            // A proposed node may have been unassigned since. It then reports no position.
            if !is_candidate
                || !process.node.is_complete()
                || process.node.role().shard_number() != Some(number)
            {
                continue;
            }
            for key in keys.clone().filter(|key| oracle.floor(*key) > 0) {
                let floor = oracle.floor(key);
                assert!(
                    oracle.includes(key, process.store.peek(key, now), floor),
                    "durability: write {floor} of key {key} is acknowledged, but {id} lacks it and may be promoted"
                );
            }
        }
        self.counters.add_if("durability checks", is_replicated);
    }

    /// Checks that a planned failover loses nothing, even with `acknowledge: Primary`.
    pub(super) fn check_drained(&self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        let primary = &process.node;
        let (true, Role::Primary { .. }, Some(state)) = (
            primary.is_about_to_resign(),
            primary.role(),
            primary.shard(),
        ) else {
            return;
        };
        assert!(
            primary.admits(true, self.clock(at)).is_err(),
            "handover: n-{at} still accepts writes"
        );
        for replica in self
            .nodes
            .iter()
            .flat_map(|it| &it.process)
            .map(|it| &it.node)
        {
            let is_behind = replica
                .position()
                .is_some_and(|it| it.epoch <= state.epoch && it.offset < primary.offset());
            assert!(
                !(is_behind
                    && state.has_in_sync(replica.id())
                    && replica.role().shard_number() == primary.role().shard_number()),
                "handover: n-{at} resigns before {} has caught up",
                replica.id()
            );
        }
    }
}
