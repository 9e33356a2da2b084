//! The documented exceptions to the guarantees, and the operations to which they apply.
//!
//! - An update is lost if every disk that had it is lost or restored.
//! - A replica that starts on an empty or old disk, or that gains a partition, gives no session guarantees for it if it can reach
//!   no other replica. That lasts until it has caught up.
//! - A counter whose tombstone a deletion has deferred may be stale at any read level. Its final value is exact.

use quorate_check::geo_store::Update;
use quorate_geo_store_core::causal::{Dot, Partition, VersionVector, is_running};

use super::state::{GeoStore, Process, World};

impl GeoStore {
    /// Exempts from the first copy check the updates between two versions that an outdated member
    /// lacks. They stay exempt after it has caught up, because another replica may have copied it.
    pub(super) fn record_missed(
        &mut self,
        at: usize,
        process: Option<&Process>,
        partition: usize,
        from: &VersionVector,
        to: &VersionVector,
    ) {
        let machine = &self.machines[at];
        if !machine.may_be_outdated {
            return;
        }
        let own = &machine.disk.versions[partition];
        let status = process.map(|it| it.node.partition_status(partition as Partition));
        let may_serve = !own.is_empty() || status.is_some_and(|it| it.is_owned || it.is_recovered);
        let may_serve_from_source = self.migration.has_started && !machine.disk.is_migrated;
        if may_serve || may_serve_from_source {
            for Dot { actor, seq } in to.dots() {
                let lacking = own.get(actor).max(from.get(actor)) + 1..=seq;
                self.updates[partition]
                    .missed
                    .extend(lacking.map(|seq| Dot { actor, seq }));
            }
        }
    }

    /// Lets reads be stale after the deletion of a map whose counters get their tombstones later.
    pub(super) fn exempt_deferred_resets(&mut self) {
        if !self.parameters.defers_resets() {
            return;
        }
        let deletions = self.history.iter();
        let deletions = deletions.filter(|it| matches!(it.update, Some(Update::Delete(None))));
        let keys = deletions.map(|it| it.key);
        let keys = Vec::from_iter(keys.filter(|key| self.keys[*key as usize].has_counter_field()));
        for operation in self.history.iter_mut().filter(|it| keys.contains(&it.key)) {
            operation.is_exempt_from_session = true;
            operation.read_quorum = None;
        }
    }

    /// A key is deleted once the listed replicas confirm that they have no renewal. That misses one
    /// which a restored disk has forgotten, or which an unlisted region has.
    pub(super) fn exempt_expiries(&mut self) {
        self.expiring.exempt_unstable(|versions| {
            let mut partitions = self.updates.iter().zip(versions);
            partitions.all(|(updates, version)| updates.stable.dominates(version))
        });
    }
}

impl World {
    /// Whether a node's region has no members in a topology that some member has or has yet to load.
    pub(super) fn is_unlisted(&self, at: usize) -> bool {
        let region = self.kind.parameters.region_of(at);
        let nodes = self.nodes.iter().zip(&self.kind.machines);
        let loaded = nodes
            .filter(|(node, _)| node.is_wanted)
            .map(|(node, machine)| {
                node.process
                    .as_ref()
                    .map_or(machine.revision, |it| it.revision)
            });
        let mut revisions = self.kind.revisions.iter().skip(loaded.min().unwrap_or(0));
        revisions.any(|rings| rings[region].is_none_or(|it| it.members == 0))
    }

    /// Notes the partitions that a process recovers without another replica. Runs at every tick.
    pub(super) fn record_recovery(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let has_stable = |node: usize, partition: usize| {
            self.kind.machines[node].disk.versions[partition]
                .dominates(&self.kind.updates[partition].stable)
        };
        let is_alone = |&partition: &usize| {
            let status = process.node.partition_status(partition as Partition);
            if !status.is_owned || has_stable(at, partition) {
                return false;
            }
            let mut sources = (0..self.nodes.len()).filter(|other| has_stable(*other, partition));
            process.recovered_alone.contains(&partition)
                || !status.is_recovered && !sources.any(|other| self.are_connected(at, other))
        };
        let alone = (0..self.kind.updates.len()).filter(is_alone).collect();
        if let Some(process) = &mut self.nodes[at].process {
            process.recovered_alone = alone;
        }
        self.exempt_sessions(self.kind.parameters.region_of(at));
    }

    fn are_connected(&self, one: usize, other: usize) -> bool {
        [(one, other), (other, one)].into_iter().all(|(from, to)| {
            let process = self.nodes[from]
                .process
                .as_ref()
                .filter(|_| !self.nodes[from].is_paused());
            process.is_some_and(|it| self.kind.has_address(from, it.revision, to))
                && !self.network.is_cut(from, to)
        })
    }

    /// Exempts a region's pending operations on the partitions that one of its members has recovered alone.
    pub(super) fn exempt_sessions(&mut self, region: usize) {
        let nodes = self.kind.parameters.nodes_of(region);
        let mut running = self.nodes[nodes.clone()].iter().flat_map(|it| &it.process);
        if running.any(|it| !it.recovered_alone.is_empty()) {
            self.kind.exempt_retries(true);
        }
        let pending = self
            .kind
            .pending
            .values()
            .filter(|it| nodes.contains(&it.at));
        for index in pending.filter_map(|it| it.index) {
            let mut processes = self.nodes[nodes.clone()]
                .iter()
                .filter_map(|it| it.process.as_ref());
            let (partition, _) = &self.kind.dots_of[index];
            let has_moved = self.kind.has_moved(index);
            self.kind.history[index].is_exempt_from_session |= processes.any(|it| {
                it.recovered_alone.contains(partition)
                    || has_moved && !it.recovered_alone.is_empty()
            });
        }
    }

    /// Notes the version vectors that a process has just fsynced.
    pub(super) fn record_versions(&mut self, at: usize) {
        let now = self.now();
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let mut has_dropped = false;

        let on_disk = &mut self.kind.machines[at].disk.versions;
        for (partition, (updates, old)) in (0..).zip(self.kind.updates.iter_mut().zip(on_disk)) {
            let is_owned = process.node.partition_status(partition).is_owned;
            let version = process.node.replica().version(partition);
            if version == old {
                continue;
            }
            self.trace.event(now, &[10, at as u64], || {
                format!("n-{at} stores partition {partition} at {version:?}")
            });
            has_dropped |= !version.dominates(old);
            for Dot { actor, seq } in version.dots() {
                let new = updates.all.get(actor) + 1..=seq;
                for dot in new.map(|seq| Dot { actor, seq }) {
                    updates.dots.push(dot);
                    updates.contexts.insert(dot, version.clone());
                    if is_owned && is_running(actor, &[process.actor]) {
                        updates.authors.insert(dot, at);
                    }
                }
            }
            updates.all.join(version);
            updates.stored_by[at].join(version);
            old.clone_from(version);
        }
        if has_dropped {
            self.counters.add("partitions handed off");
            self.record_losses();
        }
    }

    /// Exempts the operations whose updates are on no disk of the store any more, if they were on one that was lost.
    ///
    /// A member may hand off to a disk whose loss it has not heard of yet, so this also runs after each handoff.
    pub(super) fn record_losses(&mut self) {
        self.record_losses_before_move();
        let kind = &mut self.kind;
        for (partition, updates) in kind.updates.iter_mut().enumerate() {
            let disks = kind
                .machines
                .iter()
                .zip(&self.nodes)
                .filter(|(_, node)| node.is_wanted);
            let is_stored = |dot: Dot| {
                disks
                    .clone()
                    .any(|(it, _)| it.disk.versions[partition].covers(dot))
            };
            for (position, &dot) in updates.dots.iter().enumerate() {
                if !updates.on_lost_disks.covers(dot) || is_stored(dot) {
                    continue;
                }
                self.counters.add_if(
                    "partitions that lost updates with their disks",
                    !updates.has_losses,
                );
                updates.has_losses = true;
                for (operation, (its_partition, dots)) in kind.history.iter_mut().zip(&kind.dots_of)
                {
                    operation.may_be_lost |=
                        *its_partition == partition && dots.contains(&position);
                }
            }
        }
    }
}
