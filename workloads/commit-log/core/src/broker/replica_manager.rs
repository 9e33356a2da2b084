//! The replica manager: opens, creates, deletes and repairs local replicas as the metadata requires.
//!
//! Each topic has a directory named by its id, with one subdirectory per local partition. The `kept` file lists these partitions.
//! It is written after their logs exist, so a log that goes missing is detected.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_kafka::ErrorCode;
use quorate_store::LogError;

use super::replication::Announcements;
use super::{Broker, PartitionId, standalone_metadata};
use crate::cluster::{BrokerRegistration, ClusterMetadata, Command, ReplicaFailed, Topic};
use crate::log::Log;
use crate::partition::Partition;
use crate::settings::TopicSettings;
use crate::{Millis, document};

/// The directory of all topics.
pub const TOPICS_DIR: &str = "topics";
const MANIFEST_FILE: &str = "kept";
/// Logs created per tick. Each needs several fsyncs, and a thousand at once would delay heartbeats until the broker is fenced.
const MAX_LOGS_CREATED_PER_TICK: usize = 16;

quorate_kafka::message! {
    /// The `kept` file of a topic.
    struct Manifest {
        /// The partitions with a local replica.
        partitions: BTreeSet<i32>,
    }
}

fn topic_dir(topic: u128) -> PathBuf {
    Path::new(TOPICS_DIR).join(format!("{topic:032x}"))
}

fn log_dir(id: PartitionId) -> PathBuf {
    topic_dir(id.topic).join(id.index.to_string())
}

impl Broker {
    /// Opens all local logs. They get their roles when the metadata arrives.
    pub(super) fn open_partitions(&mut self, now: Millis) -> Result<(), LogError> {
        let io = |source| LogError::Io {
            file: TOPICS_DIR.into(),
            source,
        };
        self.disk
            .create_dir_all(Path::new(TOPICS_DIR))
            .map_err(io)?;
        for name in self.disk.list(Path::new(TOPICS_DIR)).map_err(io)? {
            let Ok(topic) = u128::from_str_radix(&name, 16) else {
                continue;
            };
            let kept =
                document::read::<Manifest>(&*self.disk, &topic_dir(topic).join(MANIFEST_FILE))?;
            let kept = kept.map_or_else(|| self.migrate_manifest(topic), |kept| Ok(Some(kept)))?;
            // Without the manifest, no log in the directory was ever used.
            let Some(kept) = kept else {
                self.disk.remove_dir_all(&topic_dir(topic)).map_err(io)?;
                continue;
            };
            for index in kept.partitions {
                let id = PartitionId { topic, index };
                let segment_bytes = self.settings.topic.segment_bytes;
                let log = Log::open(Arc::clone(&self.disk), log_dir(id), segment_bytes, now);
                let partition = Partition::new(log.map(|(log, _)| log));
                self.partitions.insert(id, partition);
            }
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

    /// Applies the metadata to the local replicas and deletes those no longer assigned. Deleting is safe because metadata that
    /// contains this process's registration is newer than anything on the disk.
    pub(super) fn reconcile_replicas(&mut self, before: &ClusterMetadata, now: Millis) {
        let (state, own) = (Arc::clone(&self.lifecycle.metadata), self.settings.broker);
        self.has_missing_logs = false;
        if !self.is_registered() || !self.belongs_to(state.cluster_uid) {
            self.partitions.values_mut().for_each(Partition::resign);
            return self.complete_all_delayed(now);
        }
        self.discard_bootstrap_metadata();
        let mut kept = BTreeSet::new();
        let (mut announcements, mut to_make) = (Announcements::new(), MAX_LOGS_CREATED_PER_TICK);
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
                    self.lifecycle.heartbeat_now(now);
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
        }
        let topics: BTreeSet<_> = gone.iter().map(|id| id.topic).collect();
        // The next start removes whatever cannot be removed now.
        topics
            .iter()
            .for_each(|topic| drop(self.delete_unassigned_logs(*topic)));
    }

    /// Deletes the standalone metadata once the cluster has it. If the cluster's metadata were lost and bootstrapped from this
    /// file again, newer topics would look deleted.
    fn discard_bootstrap_metadata(&mut self) {
        if self.bootstrap_metadata != ClusterMetadata::default() {
            let removed = self
                .disk
                .remove(Path::new(standalone_metadata::METADATA_FILE));
            if removed
                .and_then(|()| self.disk.sync_dir(Path::new("")))
                .is_ok()
            {
                self.bootstrap_metadata = ClusterMetadata::default();
            }
        }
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
        let (count, mut created) = (missing.len(), Vec::new());
        for id in missing {
            let disk = Arc::clone(&self.disk);
            // An earlier attempt may have left files behind.
            let log = Log::replace(disk, log_dir(id), 0, settings.segment_bytes, now);
            created.push((id, log));
        }
        let there = ids.iter().filter(|id| !later.contains(id));
        let kept = Manifest {
            partitions: there.map(|id| id.index).collect(),
        };
        let written = document::write(&*self.disk, &topic_dir(topic.id).join(MANIFEST_FILE), &kept);
        let written = written.map_err(|error| error.to_string());
        for (id, log) in created {
            let log = written.clone().map_err(manifest_error).and(log);
            self.partitions.insert(id, Partition::new(log));
        }
        count
    }

    /// Deletes the directories of a topic's partitions that are no longer assigned.
    fn delete_unassigned_logs(&self, topic: u128) -> std::io::Result<()> {
        let folder = topic_dir(topic);
        let rest = self.partitions.range(PartitionId::all_of(topic));
        let partitions: BTreeSet<_> = rest.map(|(id, _)| id.index).collect();
        if partitions.is_empty() {
            self.disk.remove(&folder.join(MANIFEST_FILE))?;
            self.disk.sync_dir(&folder)?;
            return self.disk.remove_dir_all(&folder);
        }
        let names: BTreeSet<_> = partitions.iter().map(i32::to_string).collect();
        let written = document::write(
            &*self.disk,
            &folder.join(MANIFEST_FILE),
            &Manifest { partitions },
        );
        written.map_err(std::io::Error::other)?;
        let old = self.disk.list(&folder)?.into_iter();
        let mut old = old.filter(|name| name != MANIFEST_FILE && !names.contains(name));
        old.try_for_each(|name| self.disk.remove_dir_all(&folder.join(name)))
    }

    /// Reports offline replicas to the controller. If another replica has all acknowledged records, the log is emptied and
    /// replicated again.
    pub(super) fn repair(&mut self, now: Millis) {
        let damaged = self
            .partitions
            .iter()
            .filter(|(id, partition)| partition.fault().is_some() && !self.repairing.contains(id));
        let damaged: Vec<_> = damaged.map(|(id, _)| *id).collect();
        if !self.is_registered() {
            return;
        }
        for id in damaged {
            self.repairing.insert(id);
            let forfeit = ReplicaFailed {
                topic: id.topic,
                index: id.index,
                broker: self.settings.broker,
                session: self.lifecycle.session,
            };
            self.call_controller(
                vec![Command::ReplicaFailed(forfeit)],
                now,
                Box::new(move |broker, outcomes, now| {
                    let outcome = outcomes.and_then(|mut outcomes| outcomes.pop());
                    let is_given_up = outcome.is_some_and(|outcome| {
                        outcome.error == ErrorCode::NONE && outcome.number > 0
                    });
                    if is_given_up {
                        // Allow another report: the log may fail again, or the new metadata may not have arrived yet.
                        broker.repairing.remove(&id);
                    }
                    if is_given_up && !broker.is_leader_candidate(id) {
                        broker.reset_replica(id, now);
                    }
                }),
            );
        }
    }

    /// Whether this broker may hold the only copy of a record of this partition.
    fn is_leader_candidate(&self, id: PartitionId) -> bool {
        let topic = self.lifecycle.metadata.topic(id.topic);
        let partition_state = topic.and_then(|(_, topic)| topic.partitions.get(id.index as usize));
        partition_state
            .is_none_or(|partition_state| partition_state.is_leader_candidate(self.settings.broker))
    }

    fn reset_replica(&mut self, id: PartitionId, now: Millis) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            let segment_bytes = self.settings.topic.segment_bytes;
            let disk = Arc::clone(&self.disk);
            partition.replace_log(Log::replace(disk, log_dir(id), 0, segment_bytes, now));
            partition.resign();
            let state = Arc::clone(&self.lifecycle.metadata);
            self.reconcile_replicas(&state, now);
        }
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
