//! The safety checks that need more than the clients' history.

use std::time::Duration;

use quorate_check::geo_store::{Outcome as HistoryOutcome, Tag, Tags, Update};
use quorate_geo_store_core::api::{Command, Item, Outcome, WriteLevel};
use quorate_geo_store_core::causal::{Dependencies, Partition, VersionVector};
use quorate_geo_store_core::node::TICK_INTERVAL;
use quorate_geo_store_core::replica::Replica;
use quorate_store::{MapStore, Read};

use super::keys;
use super::state::{Pending, Ring, World};

impl World {
    /// The ID of a region's set of replicas, unless its ring is changing.
    ///
    /// A former replica serves until its handoff. That is safe only if a quorum needs more than its own copy.
    pub(super) fn quorum_id(&self, region: usize) -> Option<u64> {
        let (state, copies) = (&self.kind.regions[region], self.kind.ring(region)?.copies());
        let intersects = copies > 1 || copies == 1 && state.is_settled;
        (intersects && self.agrees_on_ring(region)).then_some(state.quorum_id)
    }

    /// A number that changes with every restart in a region. `None` while one of its members is catching up.
    pub(super) fn caught_up_id(&self, region: usize) -> Option<u64> {
        let nodes = &self.nodes[self.kind.parameters.nodes_of(region)];
        let mut partitions = nodes.iter().flat_map(|node| &node.process).flat_map(|it| {
            (0..self.kind.parameters.layout.partitions())
                .map(|partition| it.node.partition_status(partition))
        });
        partitions
            .all(|it| it.is_recovered || !it.is_owned)
            .then(|| nodes.iter().map(|node| node.generation).sum())
    }

    pub(super) fn agrees_on_ring(&self, region: usize) -> bool {
        let state = &self.kind.regions[region];
        let is_current = |at: usize| {
            let loaded = self.nodes[at].process.as_ref().map(|it| it.revision);
            !self.nodes[at].is_wanted
                || loaded.unwrap_or(self.kind.machines[at].revision) >= state.changed_in
        };
        self.kind.parameters.nodes_of(region).all(is_current)
    }

    /// A replica's Merkle trees, version vectors and statistics equal those that a restart would compute from its disk.
    pub(super) fn audit_replica(&mut self, at: usize) {
        // A process has unwritten changes until its first commit, and while one is scheduled.
        self.commit(at);
        let stored = self.open_disk(at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let live = process.node.replica();
        assert_eq!(
            live.stats(),
            stored.stats(),
            "audit: the statistics of n-{at}"
        );
        assert_eq!(
            live.unindexed_partitions(),
            stored.unindexed_partitions(),
            "audit: the index checkpoints of n-{at}"
        );
        for partition in 0..self.kind.parameters.layout.partitions() {
            let live = summarize(live, partition);
            let stored = summarize(&stored, partition);
            assert_eq!(live, stored, "audit: partition {partition} of n-{at}");
        }
    }

    /// The additions to an operation's key that every replica has had. A replica on an empty volume
    /// gets them with its first copy, so a read at any level must see them.
    pub(super) fn stable_tags(&self, index: usize) -> Tags {
        let (kind, key) = (&self.kind, self.kind.history[index].key);
        if !kind.keys[key as usize].only_grows() {
            return Tags::new();
        }
        let updates = &kind.updates[kind.dots_of[index].0];
        let operations = kind.history.iter().zip(&kind.dots_of).enumerate();
        operations
            .filter(|(index, _)| !kind.has_moved(*index))
            .map(|(_, operation)| operation)
            .filter(|(_, (partition, _))| *partition == kind.dots_of[index].0)
            .filter(|(it, _)| it.key == key && matches!(it.outcome, HistoryOutcome::Ok(_)))
            .filter(|(_, (_, dots))| {
                updates.dots[dots.clone()]
                    .iter()
                    .all(|dot| updates.stable.covers(*dot) && !updates.missed.contains(dot))
            })
            .filter_map(|(it, _)| match it.update {
                Some(Update::Add(_, tag)) if !it.may_be_lost => Some(tag),
                _ => None,
            })
            .collect()
    }

    /// Every request gets a response.
    pub(super) fn check_response_times(&mut self, at: usize) {
        let parameters = &self.kind.parameters;
        let limit =
            2 * (parameters.request_timeout + parameters.session_timeout) + Duration::from_secs(1);
        for (id, pending) in self.kind.pending.iter_mut().filter(|(_, it)| it.at == at) {
            pending.ticks += 1;
            assert!(
                TICK_INTERVAL * pending.ticks <= limit,
                "n-{at} does not respond to request {id}"
            );
        }
    }

    /// An acknowledged addition is on as many disks as its write level says.
    pub(super) fn check_durability(&mut self, region: usize, index: usize, level: WriteLevel) {
        let write = &self.kind.history[index];
        let key = write.key as usize;
        let Some(Update::Add(_, tag)) = write.update else {
            return;
        };
        let may_be_removed = self
            .kind
            .history
            .iter()
            .filter(|it| it.key == write.key)
            .any(|it| match it.update {
                Some(Update::Remove(_) | Update::Delete(_)) => {
                    !matches!(it.outcome, HistoryOutcome::Ok(end) if end < write.start)
                }
                Some(Update::Expire) => true,
                _ => false,
            });
        if may_be_removed {
            return;
        }
        let (found, copies) = self.durable_copies(region, key, tag);
        let required = match level {
            WriteLevel::One => 1,
            WriteLevel::All => copies,
            _ => copies / 2 + 1,
        };
        assert!(
            found >= required,
            "durability: {tag} of key {key} is acknowledged at write={level} with {found} of {copies} copies"
        );
        self.counters.add("durability checks");
        let regions = self.kind.regions.len();
        let required = match level {
            _ if !self.kind.has_original_replicas() => return,
            WriteLevel::MajorityRegions => regions / 2 + 1,
            WriteLevel::AllRegions => regions,
            _ => return,
        };
        let counts = (0..regions).map(|region| self.durable_copies(region, key, tag));
        let found = counts.filter(|(found, copies)| 2 * found > *copies).count();
        assert!(
            found >= required,
            "durability: {tag} of key {key} has a quorum in {found} regions at write={level}"
        );
        self.counters.add("durability checks across regions");
    }

    /// How many of a region's disks have a tag, and how many replicas the region has.
    fn durable_copies(&mut self, region: usize, key: usize, tag: Tag) -> (u32, u32) {
        let mut found = 0;
        for at in self.kind.parameters.nodes_of(region) {
            let name = self.kind.keys[key].name.clone();
            let item = match &mut self.nodes[at].process {
                // Opening a disk is slow, and this process has nothing that its disk lacks.
                Some(process) if !process.is_commit_scheduled => {
                    read(process.node.replica(), name, 0)
                }
                _ => read(&mut self.open_disk(at), name, 0),
            };
            found += u32::from(self.kind.keys[key].tags(item.as_ref()).contains(&tag));
        }
        (found, self.kind.ring(region).map_or(0, Ring::copies))
    }

    fn open_disk(&self, at: usize) -> Replica<MapStore> {
        let config = self.kind.parameters.node_config(at, 0).replica;
        let replica = Replica::open(self.kind.machines[at].disk.rows.clone(), config);
        replica.unwrap_or_else(|error| panic!("the disk of n-{at}: {error}"))
    }

    /// A region serves a session only with its updates, and a token drops only stable ones.
    pub(super) fn check_session(&self, pending: &Pending, token: &Dependencies) {
        let kind = &self.kind;
        let served = pending
            .index
            .filter(|it| !kind.has_moved(*it))
            .map(|it| kind.dots_of[it].0);
        let nodes = kind
            .parameters
            .nodes_of(kind.parameters.region_of(pending.at));
        for (partition, dot) in pending.request.session.iter().flat_map(|it| it.iter()) {
            let updates = &kind.updates[usize::from(partition)];
            // A token also holds markers that are no updates.
            if !updates.all.covers(dot) || updates.has_losses && updates.on_lost_disks.covers(dot) {
                continue;
            }
            assert!(
                served != Some(usize::from(partition))
                    || updates.stored_by[nodes.clone()]
                        .iter()
                        .any(|it| it.covers(dot)),
                "session: {:?} is served in a region without {dot:?}",
                pending.request
            );
            let is_kept = token
                .iter()
                .any(|(of, it)| of == partition && it.actor == dot.actor && it.seq >= dot.seq);
            assert!(
                is_kept || updates.stable.covers(dot),
                "session: {token:?} drops the unstable {dot:?} of partition {partition}"
            );
        }
    }
}

/// A partition's version vector, Merkle leaves and Merkle root.
pub fn summarize(
    replica: &Replica<impl Read>,
    partition: Partition,
) -> (&VersionVector, &[u64], u64) {
    let tree = replica.tree(partition);
    (replica.version(partition), tree.leaves(), tree.root())
}

/// Reads a whole key from one replica.
pub fn read(replica: &mut Replica<impl Read>, key: bytes::Bytes, now_ms: u64) -> Option<Item> {
    let command = Command::Key {
        key,
        steps: vec![keys::get()],
    };
    match replica
        .execute(&command, None, &|_, _| false, now_ms)
        .map(|mut it| it.outcomes.pop())
    {
        Ok(Some(Outcome::Value(item))) => item,
        other => panic!("{command:?} returns {other:?}"),
    }
}
