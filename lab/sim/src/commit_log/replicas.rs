//! Compares the replicas with the committed logs after every step of a broker. These are the
//! invariants of the core's `cluster` and `partition` modules.

use std::collections::BTreeSet;

use quorate_commit_log_core::log::Log;
use quorate_commit_log_core::{Offset, PartitionId};
use quorate_kafka::{AbortedFilter, Batch};

use super::committed_log::LogSlice;
use super::files::{durable_end, is_in_manifest, log_dir};
use super::state::{ReplicaView, World};
use crate::queue::{Time, ms};

impl World {
    /// The log of a replica that is online.
    pub(super) fn log(&self, at: usize, id: PartitionId) -> Option<&Log> {
        let broker = &self.nodes[at].process.as_ref()?.broker;
        broker.partitions().get(&id)?.log().ok()
    }

    /// A partition's leader, if it runs and knows that it leads the current epoch.
    pub(super) fn current_leader(&self, topic: &str, index: i32) -> Option<usize> {
        let state = self.kind.metadata.partition(topic, index)?;
        let at = usize::try_from(state.leader).ok()?;
        let known = self.nodes[at].process.as_ref()?.broker.cluster_metadata();
        (known.partition(topic, index)?.epoch == state.epoch && !self.nodes[at].is_paused())
            .then_some(at)
    }

    /// Checks the replicas that a broker's last step has changed.
    pub(super) fn observe_replicas(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let partitions = process.broker.partitions();
        process.views.resize(partitions.len(), None);
        let (mut changed, mut offline) = (Vec::new(), Vec::new());
        for ((id, partition), last) in partitions.iter().zip(&mut process.views) {
            let led = partition.epoch().ok().zip(partition.high_watermark().ok());
            let (Ok(log), Ok(committed)) = (partition.log(), partition.committed_range()) else {
                offline.extend(led.map(|led| (*id, led)));
                continue;
            };
            let view = ReplicaView {
                id: *id,
                start: log.start_offset(),
                committed: committed.end,
                flushed: log.flushed(),
                end: log.end_offset(),
                bytes: log.bytes(),
                led,
            };
            if *last != Some(view) {
                let before = last.replace(view).filter(|it| it.id == *id);
                if let (Some(before), Ok(_)) = (before, partition.epoch()) {
                    self.kind.written_bytes += view.bytes.saturating_sub(before.bytes);
                }
                changed.push((view, before));
            }
        }
        for (id, led) in offline {
            if self.kind.logs.get(&id).is_some_and(|it| led.1 > it.end()) {
                self.commit_offline(at, id, led);
            }
        }
        for (view, before) in changed {
            match before {
                None => self.check_manifest(at, view.id),
                // The replica has given up all that it had, and copies the log from its start.
                Some(before) if view.end < before.end && view.end == view.start => {
                    let item = view.id.topic as u64 ^ view.id.index as u64;
                    self.count_transfer(at, "the log with hash", item);
                }
                Some(before) => self.check_retained_bytes(before, view),
            }
            if self
                .kind
                .logs
                .get(&view.id)
                .is_some_and(|it| view.led.is_some_and(|led| led.1 > it.end()))
            {
                self.commit(at, view);
            }
            self.check_view(at, view);
            self.check_durability(view.id, Some(at));
            // This reads the disk, so it runs for a sample of the steps.
            if self.rng.u8(..32) == 0 && !self.kind.faults.damaged.contains(&(at, view.id)) {
                let end = self.durable_end(at, view.id);
                assert!(
                    end >= view.flushed,
                    "flush: broker {at} has {end} records on disk, but {view:?}"
                );
            }
        }
    }

    /// Extends a committed log to a leader's new high watermark.
    fn commit(&mut self, at: usize, view: ReplicaView) {
        let (epoch, end) = view.led.expect("only a leader commits");
        let committed = &self.kind.logs[&view.id];
        let log = self.log(at, view.id).expect("it has a view");
        let process = self.nodes[at].process.as_ref().expect("it has a view");
        let topic = &process.broker.cluster_metadata().topics[&committed.topic];
        let isr = &topic.partitions[view.id.index as usize].isr;
        assert!(
            committed.is_in(log, committed.end()) && end <= view.end,
            "divergence: broker {at} commits {view:?} without the earlier records"
        );
        assert!(
            isr.len() >= topic.min_isr as usize,
            "min.insync.replicas: the ISR {isr:?} commits {view:?}"
        );
        if isr.len() == 1 {
            self.check_checkpoint(at, view.id);
        }
        // The leader's own file may be damaged.
        let slice = std::iter::once(at)
            .chain(0..self.nodes.len())
            .filter_map(|node| self.log(node, view.id))
            .filter(|other| other.epoch_at(end - 1) == log.epoch_at(end - 1))
            .find_map(|log| LogSlice::read(log, committed.end()..end));
        self.append_committed(at, view.id, epoch, slice);
    }

    /// Like [`World::commit`], for a leader that advanced its high watermark and found damage in the
    /// same step. The records come from the other ISR members.
    fn commit_offline(&mut self, at: usize, id: PartitionId, (epoch, end): (i32, Offset)) {
        let committed = &self.kind.logs[&id];
        let process = self.nodes[at].process.as_ref().expect("it leads");
        let topic = &process.broker.cluster_metadata().topics[&committed.topic];
        let isr = topic.partitions[id.index as usize].isr.iter();
        let slice = isr
            .filter_map(|broker| self.log(*broker as usize, id))
            .filter(|log| log.end_offset() >= end && log.epoch_at(end - 1) <= Some(epoch))
            .find_map(|log| LogSlice::read(log, committed.end()..end));
        self.append_committed(at, id, epoch, slice);
    }

    /// `slice` is `None` if no replica can read the records.
    fn append_committed(
        &mut self,
        at: usize,
        id: PartitionId,
        epoch: i32,
        slice: Option<LogSlice>,
    ) {
        let Some(slice) = slice else {
            assert!(
                self.kind.faults.damaged.contains(&(at, id)),
                "storage: broker {at} cannot read the records of {id:?} that it commits"
            );
            self.counters
                .add("partitions whose committed records were unreadable");
            self.kind.logs.remove(&id);
            return;
        };
        let now = self.now();
        for batch in Batch::all(&slice.batches) {
            self.kind
                .transactions
                .model
                .on_commit(&self.kind.logs, id, &batch, now);
            let committed = self.kind.logs.get_mut(&id).expect("it was found");
            committed.append(&batch, &slice.batches, now);
            committed.leader_epoch = committed.leader_epoch.max(epoch);
        }
        self.check_durability(id, None);
        self.counters.add("durability checks");
    }

    /// A sole ISR member must be able to tell damage to committed records from a torn tail.
    pub(super) fn check_checkpoint(&self, at: usize, id: PartitionId) {
        if let Some(process) = &self.nodes[at].process
            && let Some(partition) = process.broker.partitions().get(&id)
            && let (Ok(log), Ok(committed)) = (partition.log(), partition.high_watermark())
        {
            assert!(
                log.checkpointed() >= committed || self.kind.parameters.is_unflushed,
                "recovery point: broker {at} is the only ISR member of {id:?}, without a checkpoint at {committed}"
            );
        }
    }

    /// The next start would replace an unlisted log with an empty one.
    fn check_manifest(&self, at: usize, id: PartitionId) {
        assert!(
            self.log(at, id).is_none() || is_in_manifest(&self.nodes[at].disk.fs, id),
            "manifest: broker {at} uses {id:?} without listing it"
        );
    }

    fn check_view(&self, at: usize, view: ReplicaView) {
        let (Some(committed), Some(log)) = (self.kind.logs.get(&view.id), self.log(at, view.id))
        else {
            return;
        };
        let name = &committed.topic;
        let stable = committed.last_stable();
        assert!(
            committed.is_in(log, view.committed),
            "divergence: broker {at} takes other records of {name} for committed: {view:?}"
        );
        assert!(
            view.start <= committed.deletable_below,
            "retention: broker {at} has deleted records of {name} without a reason: {view:?}"
        );
        assert!(
            view.start.max(log.cleaned()) <= stable,
            "retention: offset {stable} of {name} is deleted while its transaction is open: {view:?}"
        );
        if let Some((epoch, end)) = view.led
            && epoch >= committed.leader_epoch
        {
            assert_eq!(
                (end, log.last_stable(end)),
                (committed.end(), stable),
                "high watermark and LSO: broker {at} leads {name} with {view:?}"
            );
        }
    }

    /// Checks that every replica that could be elected, or only the given one, has all committed
    /// records and no deleted ones.
    pub(super) fn check_durability(&self, id: PartitionId, only: Option<usize>) {
        let Some(committed) = self.kind.logs.get(&id).filter(|it| it.end() > 0) else {
            return;
        };
        let name = &committed.topic;
        let end = committed.end();
        let state = &self.kind.metadata.topics[name].partitions[id.index as usize];
        let is_unflushed = self.kind.parameters.is_unflushed;
        for &broker in state
            .isr
            .iter()
            .chain(&state.elr)
            .chain(state.unverified.keys())
        {
            let at = broker as usize;
            if only.is_some_and(|only| only != at) {
                continue;
            }
            let log = self.log(at, id);
            // Damage excuses a replica only until the controller relies on it again.
            let is_trusted = || {
                log.is_some() && self.is_registered(at) && !state.unverified.contains_key(&broker)
            };
            if self.kind.faults.damaged.contains(&(at, id)) && !is_trusted() {
                continue;
            }
            let is_complete = match log {
                Some(log) => committed.is_in(log, end) && (is_unflushed || log.flushed() >= end),
                None => is_unflushed || self.durable_end(at, id) >= end,
            };
            assert!(
                is_complete,
                "durability: on broker {at}, records are missing: {name}-{} is committed up to {end}, with {state:?}; \
                 its start, flushed and end offsets are {:?}, and its disk ends at {}",
                id.index,
                log.map(|log| (log.start_offset(), log.flushed(), log.end_offset())),
                self.durable_end(at, id)
            );
            assert!(
                log.is_none_or(|log| log.start_offset() >= committed.deleted_below),
                "DeleteRecords: broker {at} could lead with records below {}: {state:?}",
                committed.deleted_below
            );
        }
    }

    /// Whether the committed metadata has the registration of a node's running process.
    pub(super) fn is_registered(&self, at: usize) -> bool {
        let process = self.nodes[at].process.as_ref();
        process.is_some_and(|it| {
            self.kind
                .metadata
                .is_registered(at as i32, it.broker.lifecycle().session())
        })
    }

    fn durable_end(&self, at: usize, id: PartitionId) -> Offset {
        durable_end(&self.nodes[at].disk.fs, &log_dir(id)).unwrap_or(0)
    }

    /// Checks a broker's logs against their files, and all their records.
    pub(super) fn audit_broker(&mut self, at: usize) {
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        process.broker.audit();
        for id in self.kind.logs.keys() {
            self.check_records(at, *id);
            self.check_manifest(at, *id);
        }
        self.counters.add("replicas checked");
    }

    /// Compares a replica's committed records with the model.
    pub(super) fn check_records(&self, at: usize, id: PartitionId) {
        let (Some(committed), Some(log)) = (self.kind.logs.get(&id), self.log(at, id)) else {
            return;
        };
        let end = (0..=committed.end()).rfind(|end| committed.is_in(log, *end));
        let end = log.last_stable(end.expect("every log has the empty prefix"));
        let verdict = match LogSlice::read(log, log.start_offset()..end) {
            Some(slice) => committed.compare(slice, Offset::MAX, self.tombstone_expiry()),
            None if self.kind.faults.damaged.contains(&(at, id)) => Ok(()),
            None => Err("it cannot be read".into()),
        };
        verdict.unwrap_or_else(|why| {
            panic!(
                "replica: {}-{} on broker {at}: {why}",
                committed.topic, id.index
            )
        });
    }

    /// The range that compactions have cleaned has at most one record of each key.
    pub(super) fn check_cleaned_range(&mut self, at: usize, id: PartitionId) -> Option<()> {
        // A compaction skips the segments that it would have merged with a deleted one.
        let log = self.log(at, id).filter(|it| it.start_offset() == 0)?;
        let slice = LogSlice::read(log, 0..log.cleaned())?;
        let mut aborted = AbortedFilter::new(slice.aborted);
        let mut keys = BTreeSet::new();
        for batch in Batch::all(&slice.batches).filter(|it| aborted.is_visible(it)) {
            for record in batch.records().flatten() {
                assert!(
                    record.key.is_none_or(|key| keys.insert(key)),
                    "compaction: broker {at} has cleaned {id:?} up to {}, but keeps a record that offset {} supersedes",
                    slice.offsets.end,
                    record.offset
                );
            }
        }
        self.counters.add("cleaned ranges checked");
        Some(())
    }

    /// In a seed with compaction, the commit time up to which tombstones may have been removed.
    pub(super) fn tombstone_expiry(&self) -> Option<Time> {
        let parameters = &self.kind.parameters;
        let retention = if self.kind.skipped_ms == 0 {
            parameters.delete_retention
        } else {
            0
        };
        parameters
            .compacts
            .then_some((self.now() + ms(1)).saturating_sub(retention))
    }
}
