//! Checks a slot migration from the request for its commit on, because the commit can then happen
//! at any time.

use quorate_cache_core::aof::Provenance;
use quorate_cache_core::cluster::{Acknowledge, Command, Role};

use super::state::World;
use super::store::{Value, expires, keys_in, slot_of};

impl World {
    /// Checks that the target and its in-sync replicas have exactly the source's keys.
    pub(super) fn check_imported(&mut self, source: usize, shard: u32) {
        let now = self.now();
        let shards = &self.kind.map.shards;
        let oracle = &self.kind.oracle;
        let migration = shards[shard as usize]
            .migration
            .as_ref()
            .expect("the request is current");
        let target = &shards[migration.to as usize];
        let store = &mut self.nodes[source]
            .process
            .as_mut()
            .expect("the source runs")
            .store;
        let originals: Vec<_> = keys_in(&migration.slots)
            .map(|key| (key, store.peek(key, now)))
            .collect();
        // With `Primary`, a replica may join the in-sync set before it has caught up.
        let has_waited = self.kind.parameters.settings.acknowledge == Acknowledge::Replica
            || oracle.target_revisions[&migration.id] == target.revision;
        for process in self.nodes.iter_mut().flat_map(|it| &mut it.process) {
            let id = process.node.id();
            let is_primary = target.primary.as_ref() == Some(id);
            if !(is_primary || has_waited && target.has_in_sync(id) && process.node.is_complete()) {
                continue;
            }
            for &(key, original) in &originals {
                let copy = process.store.peek(key, now);
                assert!(
                    oracle.is_copy(key, copy, original, now),
                    "migration: {id} has {copy:?} of key {key}, and the source {original:?}"
                );
            }
            if let Some(log) = process.log.as_ref().filter(|_| is_primary) {
                assert!(
                    matches!(log.synced.provenance, Provenance::Shard { offset, .. } if offset >= process.imported_offset),
                    "migration: {id} has not synced the imported keys"
                );
            }
        }
        self.counters.add("imports compared with their source");
    }

    /// The keys with a TTL that a node has imported and does not own yet.
    pub(super) fn expiring_imports(&self, at: usize) -> Vec<u8> {
        let Some(process) = &self.nodes[at].process else {
            return Vec::new();
        };
        let own = process.node.role().shard_number();
        let migrations = process
            .node
            .map()
            .shards
            .iter()
            .flat_map(|it| &it.migration);
        migrations
            .filter(|it| Some(it.to) == own)
            .flat_map(|it| keys_in(&it.slots))
            .filter(|key| expires(*key) && process.store.contains(*key))
            .collect()
    }

    /// Checks that a round has expired none of these. The source may have extended their TTLs.
    pub(super) fn check_imports_kept(&self, at: usize, keys: &[u8]) {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        if process.store.engine.statistics().evicted > process.evicted {
            return;
        }
        for key in keys {
            assert!(
                process.store.contains(*key),
                "migration: n-{at} expires key {key}, which it does not own yet"
            );
        }
    }

    /// Exempts an edit of a migrating key that the target has evicted. The target gets only the
    /// change, so the key stays evicted.
    pub(super) fn record_edit_of_evicted_import(&mut self, key: u8) {
        if self.kind.parameters.is_volatile && !expires(key) {
            return;
        }
        let shards = &self.kind.map.shards;
        let mut migrations = shards.iter().flat_map(|it| &it.migration);
        let migration = migrations.find(|it| it.slots.contains(slot_of(key)));
        let importer = migration.and_then(|it| shards[it.to as usize].primary.as_ref());
        let importer =
            importer.and_then(|id| self.nodes[self.node_named(&id.name)?].process.as_ref());
        let is_missing = importer.is_some_and(|it| it.evicted > 0 && !it.store.contains(key));
        let oracle = &mut self.kind.oracle;
        if is_missing && oracle.includes(key, Value::default(), oracle.floor(key)) {
            oracle.on_removed(key);
        }
    }

    /// Checks that a current primary serves no slot that another shard owns or could get now.
    pub(super) fn check_served_slots(&self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("the node runs");
        let Role::Primary { shard: own, epoch } = process.node.role() else {
            return;
        };
        let Some(state) = self.kind.map.shard(own).filter(|it| it.epoch == epoch) else {
            return;
        };
        let finishes = |command: &Command| matches!(command, Command::FinishMigration { shard, .. } if *shard == own);
        let leaving = state
            .migration
            .as_ref()
            .filter(|_| self.kind.oracle.requested.iter().any(finishes));
        for slot in keys_in(process.store.engine.served_slots()).map(slot_of) {
            assert!(
                state.slots.contains(slot) && leaving.is_none_or(|it| !it.slots.contains(slot)),
                "one primary: n-{at} serves slot {slot}, which another shard may own"
            );
        }
    }
}
