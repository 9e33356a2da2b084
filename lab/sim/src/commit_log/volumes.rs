//! Faults that cost a broker its records: a lost volume, a restored volume snapshot and deleted
//! files. One broker at a time is affected, so no acknowledged record may be lost.

use quorate_commit_log_core::PartitionId;
use quorate_store::{FileSystem, MemFs};

use super::faults::SETTLE_TIME;
use super::files::{copy, log_dir, manifest};
use super::state::{Event, World};
use crate::queue::ms;

impl World {
    /// Replaces a disk, with the logs and the Raft data on it. No other fault follows until the
    /// broker has registered.
    pub(super) fn replace_disk(&mut self, at: usize) {
        if self.lose_volume(at) {
            self.counters.add("disks replaced");
            self.await_registration(at);
            self.start_after(ms(1), at);
        }
    }

    /// Fault: a volume is lost in the middle of other faults, once in a run. With
    /// `min.insync.replicas` of 2, every acknowledged record is on another disk.
    pub(super) fn lose_volume_during_faults(&mut self, at: usize) {
        let metadata = &self.kind.metadata;
        let is_tolerated = metadata.topics.values().all(|topic| {
            topic.min_isr > 1
                && topic.partitions.iter().all(|state| {
                    let mut others = state.replicas.iter().filter(|it| **it != at as i32);
                    others.any(|it| state.is_leader_candidate(*it))
                })
        });
        if is_tolerated
            && self.kind.faults.damaged.is_empty()
            && !metadata.topics.is_empty()
            && self.lose_volume(at)
        {
            self.counters.add("volumes lost during other faults");
        }
    }

    /// Returns false if the metadata group would not survive it.
    fn lose_volume(&mut self, at: usize) -> bool {
        let is_lost = self.lose_member_volume(at);
        if is_lost {
            self.mark_damaged(at, None);
            self.nodes[at].disk.fs = MemFs::default();
        }
        is_lost
    }

    /// Restores the snapshot that an earlier call has taken, or takes one, or deletes files.
    pub(super) fn make_disk_stale(&mut self, at: usize) {
        if let Some((at, snapshot)) = self.kind.faults.snapshot.take() {
            self.counters.add("volume snapshots restored");
            self.await_registration(at);
            self.kill(at);
            self.mark_damaged(at, None);
            self.nodes[at].disk.fs = snapshot;
            self.restart_with_stale_disk(at);
        } else if self.rng.u8(..3) > 0 {
            self.take_snapshot(at);
        } else {
            self.delete_topic_files(at);
        }
    }

    /// The broker then restarts, because it cannot detect a snapshot of its last process.
    fn take_snapshot(&mut self, at: usize) {
        if self.rng.bool() {
            let process = self.nodes[at].process.as_mut().expect("it is registered");
            process.broker.close().expect("its disk works");
        }
        self.kill(at);
        self.kind.faults.snapshot = Some((at, copy(&self.nodes[at].disk.fs)));
        self.kind.faults.repaired_at = self.now() + SETTLE_TIME;
        self.start_after(ms(1), at);
    }

    /// Deletes a topic's directory, or only its manifest.
    fn delete_topic_files(&mut self, at: usize) {
        let Some(topic) = self.rng.choice(self.kind.metadata.topics.values()) else {
            return;
        };
        let id = PartitionId {
            topic: topic.id,
            index: 0,
        };
        let log = log_dir(id);
        let dir = log.parent().expect("it is in its topic's directory");
        self.await_registration(at);
        self.kill(at);
        let disk = self.nodes[at].disk.fs.clone();
        // The broker may have no replica of the topic.
        if self.rng.bool() {
            self.mark_damaged(at, Some(dir));
            let is_deleted = disk.remove_dir_all(dir).is_ok();
            self.counters
                .add_if("topic directories deleted", is_deleted);
        } else {
            let is_deleted = disk.remove(&manifest(id)).is_ok();
            self.counters.add_if("manifests deleted", is_deleted);
        }
        self.restart_with_stale_disk(at);
    }

    /// Half of the time the other brokers lose power, so that the election must compare the logs.
    fn restart_with_stale_disk(&mut self, at: usize) {
        if self.rng.bool() {
            self.counters.add("stale disks in an outage");
            self.partial_outage(at);
        } else {
            self.start_after(ms(1), at);
        }
    }

    fn await_registration(&mut self, at: usize) {
        let registration = self.kind.metadata.brokers.get(&(at as i32));
        self.kind.faults.replaced = registration.map(|it| (at as i32, it.session));
    }

    /// Once a replaced disk is registered, nothing may depend on the old one. Half of the time a
    /// power loss tests that at once.
    pub(super) fn check_replaced_disk(&mut self) {
        let metadata = &self.kind.metadata;
        let replaced = &mut self.kind.faults.replaced;
        let registered = replaced.take_if(|(broker, old)| !metadata.is_registered(*broker, *old));
        if registered.is_some() && self.rng.bool() {
            let delay = self.rng.u64(..ms(1));
            let at = self.rng.usize(..self.nodes.len());
            self.after(delay, Event::PowerLoss { at });
        }
    }
}
