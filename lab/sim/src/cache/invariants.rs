//! Checks every reply and every change of the cluster map against the oracle, for example for lost
//! writes.

use std::sync::Arc;

use bytes::Bytes;
use quorate_cache_core::SLOTS;
use quorate_cache_core::aof::{AppendFsync, Provenance};
use quorate_cache_core::cluster::{Acknowledge, ClusterMap, MapStateMachine, Role, Shard};

use super::op::Kind;
use super::process::{Owner, PendingReply};
use super::state::World;
use super::store::{KEYS, expires, keys_in, slot_of};

impl World {
    /// Checks a node's memory and every key that it serves, whether or not a client reads it.
    pub(super) fn audit_node(&mut self, at: usize) {
        let kind = &self.kind;
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let usage = process.store.engine.memory_usage();
        assert!(
            usage.used() <= kind.parameters.memory + kind.parameters.memory / 10,
            "memory: n-{at} uses {usage:?} as {:?}",
            process.node.role()
        );
        self.counters.add_if(
            "memory checks after evictions",
            process.store.engine.statistics().evicted > 0,
        );
        self.counters.add_if(
            "fields expired",
            process.store.engine.statistics().expired_fields > 0,
        );
        self.check_keys(at, 0..KEYS);
    }

    pub(super) fn check_reply(&mut self, at: usize, reply: &PendingReply) {
        let PendingReply {
            op, value, owner, ..
        } = *reply;
        self.check_has_lease(at);
        let Some(id) = self.id(at) else { return };
        let map = self.kind.map.clone();
        assert!(
            owner != Owner::Another,
            "one primary: {id} answers {op:?}, which was another shard's when it was executed"
        );
        // A request that ran before a migration committed may be acknowledged after it.
        let own = match owner {
            Owner::Own(number) => map.shard(number).map(|state| (number, state)),
            _ => None,
        };
        if let Some((number, state)) = own {
            assert!(
                state.primary.as_ref() == Some(&id),
                "one primary: {id} answers for shard {number}, which has {:?} since epoch {}",
                state.primary,
                state.epoch
            );
        }
        if op.kind == Kind::Read {
            let floor = op.floor.min(self.kind.oracle.floor(op.key));
            assert!(
                self.kind.oracle.includes(op.key, value, floor),
                "lost: key {} shows write {}, but {floor} was acknowledged",
                op.key,
                value.write
            );
            self.counters
                .add_if("reads of keys with a TTL", expires(op.key));
            return self.counters.add("reads");
        }
        self.counters.add("writes acknowledged");
        self.kind
            .oracle
            .served
            .extend(own.map(|(number, _)| number));
        if let Some((number, _)) = own {
            let acknowledged = self.kind.oracle.acknowledged.entry(number).or_default();
            *acknowledged = reply.offset.max(*acknowledged);
            self.kind.changed_nodes.extend(0..self.nodes.len());
        }
        if expires(op.key) {
            return;
        }
        let floor = &mut self.kind.oracle.floor[usize::from(op.key)];
        *floor = value.write.max(*floor);
        let floor = *floor;
        let now = self.now();
        self.kind.oracle.floors.insert((op.key, now), floor);
        if let Some(fsync) = self.kind.parameters.fsync {
            self.kind.oracle.unsynced.insert((at, op.key), value.write);
            if fsync == AppendFsync::Always {
                self.kind.oracle.on_synced(at);
            }
        }
        let replicated = self.kind.parameters.settings.acknowledge == Acknowledge::Replica;
        if let Some((number, state)) = own.filter(|_| replicated) {
            assert!(
                self.kind.oracle.epoch(number, state.epoch).replicated >= reply.offset,
                "durability: {id} acknowledges {op:?}, which no replica has had"
            );
            // If the slot migrated before the reply was sent, check its new shard.
            let holder = map
                .shards
                .iter()
                .position(|it| it.slots.contains(slot_of(op.key)));
            let holder = holder.expect("every slot has an owner");
            for process in self.nodes.iter().flat_map(|it| &it.process) {
                let other = process.node.id();
                assert!(
                    process.node.is_complete() || !map.shards[holder].has_in_sync(other),
                    "durability: {id} acknowledges {op:?} while {other} is in sync without data"
                );
            }
            self.check_candidates(holder as u32, std::iter::once(op.key));
        }
    }

    /// Checks that `WAIT` would count no replica that lacks a write.
    pub(super) fn check_wait(&mut self, at: usize, reply: &PendingReply) {
        let node = |at: usize| self.nodes[at].process.as_ref().map(|it| &it.node);
        if let (Kind::Write { .. }, Some(primary)) = (reply.op.kind, node(at))
            && let Role::Primary { shard, epoch } = primary.role()
            && let Ok(count) = primary.count_acked_replicas(reply.barrier, self.clock(at))
        {
            // The primary cannot know yet that a replica has lost its data.
            let may_have = primary.replicas().filter(|(name, _)| {
                self.node_named(name).and_then(node).is_none_or(|replica| {
                    replica.role() != (Role::Replica { shard, epoch })
                        || !replica.is_complete()
// With a disk, a new process can be complete and still behind the old one.
|| self.kind.parameters.fsync.is_some() && primary.shard().is_none_or(|it| !it.has_in_sync(replica.id()))
                        || replica.offset() >= reply.offset
                })
            });
            assert!(
                count <= may_have.count(),
                "WAIT: n-{at} counts {count} replicas for {reply:?}"
            );
            self.counters.add_if("WAIT counts checked", count > 0);
        }
    }

    /// Checks that a write is in the log of every node that its acknowledgement waits for.
    pub(super) fn check_logged(&self, at: usize, reply: &PendingReply) {
        let role = self.nodes[at].process.as_ref().map(|it| it.node.role());
        let shard = role.and_then(|role| role.shard(&self.kind.map));
        let (Kind::Write { .. }, Some(shard)) = (reply.op.kind, shard) else {
            return;
        };
        let is_replicated = self.kind.parameters.settings.acknowledge == Acknowledge::Replica;
        for (other, host) in self.nodes.iter().enumerate() {
            if let Some(process) = &host.process
                && let Some(log) = &process.log
                && (other == at || is_replicated && shard.has_in_sync(process.node.id()))
            {
                let logged = log.file.end().provenance;
                assert!(
                    matches!(logged, Provenance::Shard { offset, .. } if offset >= reply.offset),
                    "log: {reply:?} is acknowledged, but n-{other} has logged only {logged:?}"
                );
            }
        }
    }

    /// Applies a committed command to the oracle's copy of the map.
    pub(super) fn on_commit(&mut self, command: Bytes) {
        let (now, before) = (self.now(), self.kind.map.clone());
        let map = Arc::make_mut(&mut self.kind.map);
        MapStateMachine::run(map, command).expect("a committed command decodes");
        self.trace.event(now, &[6, map.version], || {
            format!("the group has map {}: {}", map.version, describe(map))
        });
        if map.controller_epoch != before.controller_epoch {
            self.kind.oracle.activated_at = now;
        }
        self.check_outdated_requests();
        self.check_map_change(&before);
        self.forget_replaced_volumes();
        let map = self.kind.map.clone();
        self.kind.oracle.maps.insert(map.version, map.clone());
        self.kind.changed_nodes.extend(0..self.nodes.len());
        for (number, state) in (0..).zip(&map.shards) {
            if let Some(migration) = &state.migration {
                let revision = map.shards[migration.to as usize].revision;
                self.kind
                    .oracle
                    .target_revisions
                    .entry(migration.id)
                    .or_insert(revision);
            }
            if before
                .shard(number)
                .is_some_and(|old| old.revision != state.revision || old.slots != state.slots)
            {
                self.check_candidates(number, keys_in(&state.slots));
            }
        }
        for process in self.nodes.iter_mut().flat_map(|it| &mut it.process) {
            process.polled.clear();
        }
    }

    /// Checks a map change, and stops requiring the writes that a failover is allowed to lose.
    fn check_map_change(&mut self, before: &ClusterMap) {
        let now = self.now();
        let map = self.kind.map.clone();
        assert!(
            map.layout.generation >= before.layout.generation,
            "layout: {:?} replaces the newer {:?}",
            map.layout,
            before.layout
        );
        let slots: usize = map.shards.iter().map(|it| it.slots.len()).sum();
        assert!(
            map.shards.is_empty() || slots == usize::from(SLOTS),
            "layout: the shards own {slots} slots"
        );
        let removed = map.shards.len()..before.shards.len();
        let acknowledged = &mut self.kind.oracle.acknowledged;
        acknowledged.retain(|number, _| map.shard(*number).is_some());
        let processes = self.nodes.iter_mut().filter_map(|it| it.process.as_mut());
        for held in processes.flat_map(|process| &mut process.replies) {
            if matches!(held.owner, Owner::Own(number) if removed.contains(&(number as usize))) {
                held.owner = Owner::Removed;
            }
        }
        for (number, (state, old)) in (0..).zip(map.shards.iter().zip(&before.shards)) {
            let migrated = old.migration.is_some() && state.migration.is_none();
            self.counters.add_if("slot migrations", migrated);
            if state.epoch == old.epoch {
                let is_primary_gone = old.primary.iter().any(|id| !before.is_registered(id));
                if is_primary_gone && state.in_sync != old.in_sync && map.needs_recovery(state) {
                    self.check_replicas_empty(old);
                }
                continue;
            }
            self.check_lease_ended(number, old.epoch);
            let truth = self.kind.oracle.epoch(number, old.epoch);
            truth.has_ended = true;
            assert!(
                self.kind.parameters.latency == 0 || truth.has_resigned || old.primary.is_none(),
                "liveness: shard {number} fails over although its primary is only slow"
            );
            let is_recovery = state.recovery_epoch == state.epoch;
            assert!(
                is_recovery || state.primary.iter().all(|id| old.has_in_sync(id)),
                "failover: {:?} is promoted from outside the in-sync set",
                state.primary
            );
            let stepped_down = old
                .primary
                .as_ref()
                .is_some_and(|id| !map.layout.keeps(&id.name));
            self.counters
                .add_if("surplus primaries replaced", stepped_down && !is_recovery);
            let mut is_loss = false;
            if is_recovery {
                is_loss = self.check_recovery(number, state, old);
            }
            let primary = state.primary.as_ref();
            let processes = self.nodes.iter_mut().filter_map(|it| it.process.as_mut());
            let mut promoted = processes.filter(|it| primary == Some(it.node.id()));
            let mut promoted = promoted.next();
            let lossy = self.kind.parameters.settings.acknowledge == Acknowledge::Primary;
            // The floors of the keys say what these promotions must keep.
            if is_recovery || lossy {
                self.kind.oracle.acknowledged.remove(&number);
            }
            for key in keys_in(&state.slots) {
                let mut floor = self.kind.oracle.floor(key);
                let durable = &mut self.kind.oracle.durable[usize::from(key)];
                self.kind
                    .oracle
                    .unsynced
                    .retain(|(_, other), _| *other != key);
                if !is_recovery
                    && (lossy || self.kind.parameters.fsync != Some(AppendFsync::Always))
                {
                    // The new primary need not have synced what the old one had.
                    *durable = 0;
                }
                if is_loss {
                    *durable = 0;
                }
                if is_recovery {
                    // A copy in memory that was in sync has every replicated write.
                    if is_loss || lossy || self.kind.parameters.fsync.is_some() {
                        floor = floor.min(*durable);
                    }
                    let held = promoted.as_mut().map(|it| it.store.peek(key, now));
                    assert!(
                        held.is_none_or(|held| self.kind.oracle.includes(key, held, floor)),
                        "recovery: key {key} restarts with {held:?}, but write {floor} was durable"
                    );
                } else if lossy {
                    floor = floor.min(
                        promoted
                            .as_mut()
                            .map_or(0, |it| it.store.peek(key, now).write),
                    );
                }
                self.kind.oracle.floor[usize::from(key)] = floor;
                for (_, earlier) in self.kind.oracle.floors.range_mut((key, 0)..(key + 1, 0)) {
                    *earlier = (*earlier).min(floor);
                }
            }
            self.counters
                .add_if("failovers", old.epoch > 0 && !is_recovery);
        }
    }

    /// Checks that a node removed by the operator holds no shard.
    pub(super) fn check_removal(&self, at: usize) {
        let Some(id) = self.id(at) else { return };
        let holds = |(_, state): &(u32, &Shard)| {
            state.primary.as_ref() == Some(&id) || state.has_in_sync(&id)
        };
        let held = (0..).zip(&self.kind.map.shards).find(holds);
        assert!(
            held.is_none(),
            "scale-in: {id} is removed while it holds shard {:?}",
            held.map(|(number, _)| number)
        );
    }

    /// Checks that the last replicas to leave the in-sync set of a dead primary have no data.
    fn check_replicas_empty(&mut self, old: &Shard) {
        self.counters.add("empty in-sync replicas removed");
        for process in self.nodes.iter().filter_map(|it| it.process.as_ref()) {
            let id = process.node.id();
            assert!(
                !old.has_in_sync(id) || !process.node.is_complete(),
                "data loss: {id} leaves the in-sync set with the only copy"
            );
        }
    }
}

/// The shards' primaries and in-sync sets, for the trace.
fn describe(map: &ClusterMap) -> String {
    let shards = map.shards.iter().map(|shard| {
        let primary = shard.primary.as_ref().map(|id| id.to_string());
        let in_sync: Vec<&str> = shard.in_sync.keys().map(|name| &**name).collect();
        let primary = primary.unwrap_or_else(|| "none".into());
        format!("epoch {} {primary} of {}", shard.epoch, in_sync.join("+"))
    });
    shards.collect::<Vec<_>>().join(", ")
}
