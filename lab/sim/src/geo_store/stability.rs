//! Checks what a member concludes from its peers' reports against their disks: that updates are
//! stable, that they may be pruned, and that a partition is handed off.

use quorate_geo_store_core::causal::{Dot, Partition, VersionVector};

use super::state::{GeoStore, Ring, World};

impl World {
    /// Runs after each tick, before its commit.
    pub(super) fn check_round(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let kind = &mut self.kind;
        let mut advances = Vec::new();
        for partition in 0..kind.updates.len() {
            let own = process
                .node
                .replica()
                .version(partition as Partition)
                .clone();
            let status = process.node.partition_status(partition as Partition);
            if !kind.updates[partition].stable.dominates(status.stable) {
                kind.check_stable(at, process.revision, partition, &own, status.stable);
                advances.push((
                    partition,
                    kind.updates[partition].stable.clone(),
                    status.stable.clone(),
                ));
                kind.updates[partition].stable.join(status.stable);
            }
            for region in 0..kind.regions.len() {
                if !kind.knows_replicas(at, process.revision, region) {
                    kind.updates[partition].mark_unconfirmed(kind.parameters.nodes_of(region));
                }
            }
            kind.check_frontier(at, partition, &own, status.frontier);
            if own.is_empty() {
                kind.check_handoff(at, process.revision, partition);
                if process.node.replica().tree(partition as Partition).root() == 0 {
                    kind.release_promises(at, partition as Partition);
                }
            }
        }
        for (partition, from, to) in advances {
            for (other, node) in self.nodes.iter().enumerate().filter(|(_, it)| it.is_wanted) {
                kind.record_missed(other, node.process.as_ref(), partition, &from, &to);
            }
        }
    }
}

impl GeoStore {
    /// Whether a member is sure to wait for every node of a region that accepts writes. It knows
    /// another resource's replicas only from reports, which may be of any earlier ring.
    fn knows_replicas(&self, at: usize, revision: usize, region: usize) -> bool {
        let state = &self.regions[region];
        let known = if self.is_remote(at, region) {
            0
        } else {
            revision
        };
        state.is_settled && known >= state.changed_in
    }

    /// How many of a region's nodes other than `at` have ever stored the update.
    fn other_copies(&self, at: usize, region: usize, partition: usize, dot: Dot) -> u32 {
        let stored_by = &self.updates[partition].stored_by;
        let nodes = self.parameters.nodes_of(region);
        nodes
            .filter(|it| *it != at && stored_by[*it].covers(dot))
            .count() as u32
    }

    /// An update becomes stable only when every replica in the member's topology has stored it.
    fn check_stable(
        &self,
        at: usize,
        revision: usize,
        partition: usize,
        own: &VersionVector,
        stable: &VersionVector,
    ) {
        for region in 0..self.regions.len() {
            let copies = |rings: &Vec<Option<Ring>>| rings[region].map_or(0, Ring::copies);
            let mut required = copies(&self.revisions[revision]);
            if self.is_remote(at, region) {
                // The member knows another resource's ring only from reports, which may be old.
                required = self.revisions.iter().map(copies).fold(required, u32::min);
            }
            let is_local = region == self.parameters.region_of(at);
            for dot in stable
                .dots()
                .filter(|dot| !self.updates[partition].stable.covers(*dot))
            {
                let found = self.other_copies(at, region, partition, dot)
                    + u32::from(is_local && own.covers(dot));
                assert!(
                    found >= required,
                    "stability: n-{at} takes {dot:?} of partition {partition} for stable, which {found} of {required} replicas in region {region} have"
                );
            }
        }
    }

    /// A member has every update that is concurrent with one that it may prune.
    fn check_frontier(
        &self,
        at: usize,
        partition: usize,
        own: &VersionVector,
        frontier: &VersionVector,
    ) {
        let updates = &self.updates[partition];
        for last in updates.all.dots().filter(|dot| !own.covers(*dot)) {
            let missing = Dot {
                seq: own.get(last.actor) + 1,
                ..last
            };
            let Some(&author) = updates.authors.get(&missing) else {
                continue;
            };
            // A replica no longer reports what it has lost or handed off, and a new or restored one
            // writes without the updates that were stable before.
            let unconfirmed = &updates.unconfirmed_by[author];
            let context = &updates.contexts[&missing];
            assert!(
                unconfirmed.covers(missing)
                    || frontier
                        .dots()
                        .all(|dot| context.covers(dot) || unconfirmed.covers(dot)),
                "stability: n-{at} may prune {frontier:?} of partition {partition} without the concurrent {missing:?}"
            );
        }
    }

    /// A member drops a partition only when all its new replicas have the member's updates.
    fn check_handoff(&self, at: usize, revision: usize, partition: usize) {
        let region = self.parameters.region_of(at);
        let required = self.revisions[revision][region].map_or(0, Ring::copies);
        for dot in self.machines[at].disk.versions[partition].dots() {
            let copies = |region| self.other_copies(at, region, partition, dot);
            // A region without members hands off to another one.
            let is_kept = if required == 0 {
                (0..self.regions.len()).any(|other| other != region && copies(other) > 0)
            } else {
                copies(region) >= required
            };
            assert!(
                is_kept,
                "handoff: n-{at} drops {dot:?} of partition {partition} too early"
            );
        }
    }
}
