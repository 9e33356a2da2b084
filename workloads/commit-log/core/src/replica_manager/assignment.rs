//! Opens, creates, deletes and repairs a broker's partition replicas as the cluster metadata requires.
//!
//! The manifest (the file `kept`) in a topic's directory lists its local partitions. It is written after their logs exist, so a
//! log that goes missing is detected.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use quorate_store::LogError;

use super::log_memory::LogMemory;
use super::replication::Announcements;
use super::salvage::Salvage;
use super::{Effect, ReplicaManager};
use crate::cluster::{BrokerRegistration, ClusterMetadata, PartitionId, PartitionState, Topic};
use crate::error_log::Task;
use crate::executor::Executor;
use crate::log::{Log, QuarantinedLog, is_full};
use crate::log_dirs::{TOPICS_DIR, log_dir, topic_dir};
use crate::partition::Partition;
use crate::planted::planted;
use crate::settings::TopicSettings;
use crate::{Millis, document, standalone_metadata};

pub const MANIFEST_FILE: &str = "kept";

quorate_kafka::message! {
    /// The manifest of a topic.
    struct Manifest {
        /// The partitions with a local replica.
        partitions: BTreeSet<i32>,
    }
}

impl ReplicaManager {
    /// Opens all local logs. They get their roles when the metadata arrives.
    pub(super) fn open_partitions(
        &mut self,
        executor: &impl Executor,
        now: Millis,
    ) -> Result<(), LogError> {
        let io = |source| LogError::Io {
            file: TOPICS_DIR.into(),
            source,
        };
        self.disk
            .create_dir_all(Path::new(TOPICS_DIR))
            .map_err(io)?;
        let quarantined = QuarantinedLog::list(&self.disk).map_err(io)?;
        self.quarantined = quarantined.into_iter().map(Into::into).collect();
        let mut ids = Vec::new();
        for name in self.disk.list(Path::new(TOPICS_DIR)).map_err(io)? {
            let Ok(topic) = u128::from_str_radix(&name, 16) else {
                continue;
            };
            let kept =
                document::read::<Manifest>(&*self.disk, &topic_dir(topic).join(MANIFEST_FILE))?;
            let kept = kept.map_or_else(|| self.migrate_manifest(topic), |kept| Ok(Some(kept)))?;
            let kept = kept.map_or_else(|| self.recover_manifest(topic), |kept| Ok(Some(kept)))?;
            // The creation of the logs was interrupted, and none was ever used.
            let Some(kept) = kept else {
                self.disk.remove_dir_all(&topic_dir(topic)).map_err(io)?;
                continue;
            };
            // Besides the manifest, it may hold logs whose deletion was interrupted.
            if self.disk.list(&topic_dir(topic)).map_err(io)?.len() > kept.partitions.len() + 1 {
                self.to_delete.insert(topic);
            }
            ids.extend(
                kept.partitions
                    .into_iter()
                    .map(|index| PartitionId { topic, index }),
            );
        }
        let memory = Mutex::new(LogMemory::default());
        let (disk, tuning) = (&self.disk, &self.tuning);
        let segment_bytes = self.settings.topic.segment_bytes;
        let logs = executor.map(ids, |id| {
            let opened = Log::open(Arc::clone(disk), log_dir(id), segment_bytes, now);
            let log = opened.map(|(mut log, _)| {
                // The summaries hold what the last process had dropped to stay within its memory.
                let mut memory = memory.lock().expect("a panic ends the process");
                memory.add(&log);
                memory.trim(&mut log, tuning, now);
                log
            });
            (id, log)
        });
        self.memory = memory.into_inner().expect("a panic ends the process");
        for (id, log) in logs {
            let partition = match log {
                // The log is intact. As an offline replica, it would be emptied or wait for a restart.
                Err(error) if is_full(&error) => return Err(error),
                log => Partition::new(log),
            };
            self.partitions.insert(id, partition);
        }
        Ok(())
    }

    /// Writes the manifest of a format 1 topic, which has all partitions locally. A topic that was being deleted is removed again
    /// when the metadata arrives.
    fn migrate_manifest(&self, topic: u128) -> Result<Option<Manifest>, LogError> {
        let Some(partitions) =
            standalone_metadata::legacy_partition_count(&*self.disk, &topic_dir(topic))?
        else {
            return Ok(None);
        };
        if self.settings.broker != 0 && self.settings.brokers > 1 {
            let reason = "this disk belongs to a standalone broker, and the cluster would not know its topics: only broker 0 can \
                       bring existing topics";
            return Err(LogError::Io {
                file: TOPICS_DIR.into(),
                source: std::io::Error::other(reason),
            });
        }
        let kept = Manifest {
            partitions: (0..partitions).collect(),
        };
        document::write(&*self.disk, &topic_dir(topic).join(MANIFEST_FILE), &kept)?;
        Ok(Some(kept))
    }

    /// Writes a missing manifest again, with the logs that have ever had a record. The file may have
    /// been lost, so only the metadata can tell that the topic was being deleted.
    fn recover_manifest(&self, topic: u128) -> Result<Option<Manifest>, LogError> {
        let folder = topic_dir(topic);
        let io = |source| LogError::Io {
            file: folder.display().to_string(),
            source,
        };
        let mut kept = Manifest::default();
        for name in self.disk.list(&folder).map_err(io)? {
            if let Ok(index) = name.parse()
                && Log::was_used(&self.disk, &folder.join(name)).map_err(io)?
            {
                kept.partitions.insert(index);
            }
        }
        if kept.partitions.is_empty() {
            return Ok(None);
        }
        document::write(&*self.disk, &folder.join(MANIFEST_FILE), &kept)?;
        Ok(Some(kept))
    }

    /// Applies the metadata to the local replicas and deletes those no longer assigned. Deleting is safe because metadata that
    /// contains this process's registration is newer than anything on the disk. Unless `is_member`, all replicas only resign.
    pub fn apply_metadata(&mut self, state: Arc<ClusterMetadata>, is_member: bool, now: Millis) {
        let before = std::mem::replace(&mut self.metadata, Arc::clone(&state));
        let own = self.settings.broker;
        self.has_missing_logs = false;
        self.is_deleting = false;
        self.update_quarantine(is_member, now);
        if !is_member {
            self.partitions.values_mut().for_each(Partition::resign);
            return self.complete_all_delayed(now);
        }

        let mut kept = BTreeSet::new();
        let (mut announcements, mut to_make) =
            (Announcements::new(), self.tuning.max_logs_created_per_tick);
        for topic in state.topics.values() {
            // Stored configs were validated. If an older build cannot parse them, it uses the defaults.
            let settings = self.settings.topic.with_overrides(&topic.settings);
            let settings = settings.unwrap_or_else(|_| self.settings.topic.clone());
            let of_topic = (0..).zip(&topic.partitions);
            let here =
                of_topic.filter(|(_, partition_state)| partition_state.replicas.contains(&own));
            let here: Vec<_> = here.collect();
            let ids = here.iter().map(|(index, _)| PartitionId {
                topic: topic.id,
                index: *index,
            });
            let ids: Vec<_> = ids.collect();
            to_make -= self.create_logs(topic, &ids, &settings, to_make, now);
            for (id, (_, partition_state)) in ids.iter().zip(here) {
                let min_isr = topic.min_isr as usize;
                let Some(partition) = self.partitions.get_mut(id) else {
                    continue;
                };
                let led = partition.epoch();
                let is_changed = partition.assign(own, partition_state, min_isr, &settings);
                if partition.needs_flush() {
                    self.dirty.insert(*id);
                }
                if let Ok(epoch) = partition.epoch() {
                    if led != Ok(epoch) {
                        self.unknown_producers.on_elected(*id, epoch, now);
                    }
                    let others = partition_state
                        .replicas
                        .iter()
                        .filter(|other| **other != own);
                    let is_new = |other: &&i32| {
                        led != Ok(epoch)
                            || !has_same_session(before.brokers.get(other), &state, **other)
                    };
                    for other in others.filter(is_new) {
                        announcements.entry(*other).or_default().push((*id, epoch));
                    }
                }
                if partition.has_candidates_outside_isr() {
                    self.effects.push_back(Effect::Heartbeat);
                }
                if is_changed {
                    self.schedule_replication(*id);
                    self.complete_delayed(*id, now);
                }
            }
            kept.extend(ids);
        }
        self.announce_leadership(announcements);
        let gone = self.partitions.keys().filter(|id| !kept.contains(id));
        let gone: Vec<_> = gone.copied().collect();
        for id in &gone {
            if let Some(partition) = self.partitions.get_mut(id) {
                partition.resign();
                self.complete_delayed(*id, now);
            }
            self.partitions.remove(id);
            self.uncreated.remove(id);
            self.awaiting_leader.remove(id);
            self.salvages.remove(id);
            self.to_delete.insert(id.topic);
        }
        self.delete_unassigned_logs();
        self.is_deleting = !self.to_delete.is_empty();
    }

    /// Whether logs remain to be created or deleted. Applying the metadata again continues with them.
    pub fn has_pending_logs(&self) -> bool {
        self.has_missing_logs || self.is_deleting
    }

    /// Creates a limited number of a topic's missing logs. Returns how many.
    fn create_logs(
        &mut self,
        topic: &Topic,
        ids: &[PartitionId],
        settings: &TopicSettings,
        max: usize,
        now: Millis,
    ) -> usize {
        let missing = ids.iter().filter(|id| !self.partitions.contains_key(id));
        let mut missing: Vec<_> = missing.copied().collect();
        let later: BTreeSet<_> = missing.drain(max.min(missing.len())..).collect();
        self.has_missing_logs |= !later.is_empty();
        if missing.is_empty() {
            return 0;
        }
        let count = missing.len();
        let created = Mutex::new(BTreeMap::new());
        let disk = &self.disk;
        (self.for_each)(count, &|at| {
            let id = missing[at];
            // An earlier attempt may have left files behind.
            let log = Log::replace(
                Arc::clone(disk),
                log_dir(id),
                0,
                settings.segment_bytes,
                now,
            );
            let mut created = created.lock().expect("a panic ends the process");
            created.insert(id, log);
        });
        let created = created.into_inner().expect("a panic ends the process");
        let failed = created.iter().filter(|(_, log)| log.is_err());
        self.uncreated.extend(failed.map(|(id, _)| *id));
        let there = ids
            .iter()
            .filter(|id| !later.contains(id) && !self.uncreated.contains(id));
        let kept = Manifest {
            partitions: there.map(|id| id.index).collect(),
        };
        let written = document::write(&*self.disk, &topic_dir(topic.id).join(MANIFEST_FILE), &kept);
        let written = written.map_err(|error| error.to_string());
        for (id, log) in created {
            let log = written.clone().map_err(manifest_error).and(log);
            if log.is_err() {
                self.uncreated.insert(id);
            }
            self.partitions.insert(id, Partition::new(log));
        }
        count
    }

    /// Tries again to create the logs that no other replica can replace, which the controller never
    /// allows to be reset. Returns whether any was created; the metadata must then be applied again.
    pub fn retry_log_creation(&mut self, now: Millis) -> bool {
        let due = self
            .uncreated
            .iter()
            .copied()
            .filter(|id| !self.has_other_candidate(*id));
        let mut is_changed = false;
        for id in Vec::from_iter(due.take(self.tuning.max_logs_created_per_tick)) {
            // A failed write may have listed the log, and a crash must not find it half replaced.
            if self.write_manifest(id.topic).is_err() {
                break;
            }
            let segment_bytes = self.settings.topic.segment_bytes;
            let log = Log::replace(Arc::clone(&self.disk), log_dir(id), 0, segment_bytes, now);
            if log.is_ok() && self.add_to_manifest(id) {
                let partition = self.partitions.get_mut(&id).expect("it is assigned");
                partition.replace_log(log);
                partition.resign();
                self.repairing.remove(&id);
                is_changed = true;
            }
        }
        is_changed
    }

    /// Lists a replica in its topic's manifest. Returns whether that is durable.
    fn add_to_manifest(&mut self, id: PartitionId) -> bool {
        let was_uncreated = self.uncreated.remove(&id);
        if planted!(RepairSkipsManifest) {
            return true;
        }
        let written = self.write_manifest(id.topic);
        let written = written.inspect_err(|error| self.errors.record(Task::Storage, error));
        let is_written = written.is_ok();
        if was_uncreated && !is_written {
            self.uncreated.insert(id);
        }
        is_written
    }

    /// Lists a topic's local partitions durably.
    pub(super) fn write_manifest(&self, topic: u128) -> Result<(), LogError> {
        let partitions = self
            .partitions
            .range(PartitionId::all_of(topic))
            .filter(|(id, _)| !self.uncreated.contains(id))
            .map(|(id, _)| id.index)
            .collect();
        let folder = topic_dir(topic);
        self.disk
            .create_dir_all(&folder)
            .map_err(|error| manifest_error(error.to_string()))?;
        document::write(
            &*self.disk,
            &folder.join(MANIFEST_FILE),
            &Manifest { partitions },
        )
    }

    /// The offline replicas that have not been reported to the controller. They now count as reported.
    pub fn take_failed_replicas(&mut self) -> Vec<PartitionId> {
        let failed = self
            .partitions
            .iter()
            .filter(|(id, partition)| partition.fault().is_some() && self.repairing.insert(**id));
        failed.map(|(id, _)| *id).collect()
    }

    /// Empties a failed replica that the controller allows to be reset, unless it may hold the only copy of a record. Returns whether
    /// it did; the metadata must then be applied again.
    pub fn reset_replica(&mut self, id: PartitionId, now: Millis) -> bool {
        // Allow another report: the log may fail again, or the new metadata may not have arrived yet.
        self.repairing.remove(&id);
        let is_offline = self
            .partitions
            .get(&id)
            .and_then(Partition::fault)
            .is_some();
        if !is_offline || self.is_leader_candidate(id) {
            return false;
        }
        // The other copies are on silent brokers, which may never return. Until one does, there is
        // nothing to fetch either.
        if !self.has_leader(id) && !self.uncreated.contains(&id) {
            self.repairing.insert(id);
            self.awaiting_leader.insert(id);
            return false;
        }
        self.empty_replica(id, now)
    }

    /// Empties the replicas that have waited for a leader. That may be this broker, if an
    /// administrator has asked for an unclean election. Returns like [`Self::reset_replica`].
    pub fn reset_awaiting_replicas(&mut self, now: Millis) -> bool {
        let led = self
            .awaiting_leader
            .iter()
            .filter(|id| self.has_leader(**id));
        let mut is_changed = false;
        for id in Vec::from_iter(led.copied().take(self.tuning.max_logs_created_per_tick)) {
            self.repairing.remove(&id);
            is_changed |= self.empty_replica(id, now);
        }
        is_changed
    }

    fn empty_replica(&mut self, id: PartitionId, now: Millis) -> bool {
        // Another replica has been elected since the truncation was requested.
        if matches!(self.salvages.get(&id), Some(Salvage::Running(_))) {
            return false;
        }
        self.salvages.remove(&id);
        // The replica may have failed because the manifest was not written. The next start would then delete the new log.
        if !self.add_to_manifest(id) {
            return false;
        }
        // The leader may have damage that it has not found yet.
        if let Err(error) = self.quarantine(id, now) {
            let message = format!("cannot move {} aside: {error}", log_dir(id).display());
            self.errors.record(Task::Storage, message);
            return false;
        }
        self.awaiting_leader.remove(&id);
        let Some(partition) = self.partitions.get_mut(&id) else {
            return false;
        };
        let segment_bytes = self.settings.topic.segment_bytes;
        let disk = Arc::clone(&self.disk);
        partition.replace_log(Log::replace(disk, log_dir(id), 0, segment_bytes, now));
        partition.resign();
        true
    }

    /// Whether this broker may hold the only copy of a record of this partition.
    fn is_leader_candidate(&self, id: PartitionId) -> bool {
        self.partition_state_of(id)
            .is_none_or(|state| state.is_leader_candidate(self.settings.broker))
    }

    fn has_leader(&self, id: PartitionId) -> bool {
        self.partition_state_of(id)
            .is_some_and(|state| state.leader != PartitionState::NO_LEADER)
    }

    /// Whether another broker can lead this partition.
    pub(super) fn has_other_candidate(&self, id: PartitionId) -> bool {
        self.partition_state_of(id).is_some_and(|state| {
            let mut others = state
                .replicas
                .iter()
                .filter(|one| **one != self.settings.broker);
            others.any(|other| state.is_leader_candidate(*other))
        })
    }

    pub(super) fn partition_state_of(&self, id: PartitionId) -> Option<&PartitionState> {
        let (_, topic) = self.metadata.topic(id.topic)?;
        topic.partitions.get(id.index as usize)
    }
}

/// Whether a broker still has the session that it had before.
fn has_same_session(
    before: Option<&BrokerRegistration>,
    state: &ClusterMetadata,
    broker: i32,
) -> bool {
    before.is_some_and(|before| state.is_registered(broker, before.session))
}

fn manifest_error(reason: String) -> LogError {
    LogError::Io {
        file: MANIFEST_FILE.into(),
        source: std::io::Error::other(reason),
    }
}
