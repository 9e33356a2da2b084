//! The replica manager: opens, creates, deletes and repairs local replicas as the metadata requires.
//!
//! Each topic has a directory named by its id, with one subdirectory per local partition. The `kept` file lists these partitions.
//! It is written after their logs exist, so a log that goes missing is detected.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_kafka::ErrorCode;
use quorate_store::LogError;

use super::replicas::Greetings;
use super::{Broker, PartitionId, inherited};
use crate::cluster::{Command, Forfeit, Member, State, Topic};
use crate::log::Log;
use crate::partition::Partition;
use crate::settings::TopicSettings;
use crate::{Millis, document};

/// The directory of all topics.
pub const FOLDER: &str = "topics";
const FILE: &str = "kept";
/// Logs created per tick. Each needs several fsyncs, and a thousand at once would delay heartbeats until the broker is fenced.
const MADE_AT_A_TIME: usize = 16;

quorate_kafka::message! {
    /// The `kept` file of a topic.
    struct Kept {
        /// The partitions with a local replica.
        partitions: BTreeSet<i32>,
    }
}

fn folder(topic: u128) -> PathBuf {
    Path::new(FOLDER).join(format!("{topic:032x}"))
}

fn log_of(id: PartitionId) -> PathBuf {
    folder(id.topic).join(id.index.to_string())
}

impl Broker {
    /// Opens all local logs. They get their roles when the metadata arrives.
    pub(super) fn open_partitions(&mut self, now: Millis) -> Result<(), LogError> {
        let io = |source| LogError::Io {
            file: FOLDER.into(),
            source,
        };
        self.disk.create_dir_all(Path::new(FOLDER)).map_err(io)?;
        for name in self.disk.list(Path::new(FOLDER)).map_err(io)? {
            let Ok(topic) = u128::from_str_radix(&name, 16) else {
                continue;
            };
            let kept = document::read::<Kept>(&*self.disk, &folder(topic).join(FILE))?;
            let kept = kept.map_or_else(|| self.inherit(topic), |kept| Ok(Some(kept)))?;
            // Without the manifest, no log in the directory was ever used.
            let Some(kept) = kept else {
                self.disk.remove_dir_all(&folder(topic)).map_err(io)?;
                continue;
            };
            for index in kept.partitions {
                let id = PartitionId { topic, index };
                let segment_bytes = self.settings.topic.segment_bytes;
                let log = Log::open(Arc::clone(&self.disk), log_of(id), segment_bytes, now);
                let partition = Partition::new(log.map(|(log, _)| log));
                self.partitions.insert(id, partition);
            }
        }
        Ok(())
    }

    /// Writes the manifest of a format 1 topic, which has all partitions locally. A topic that was being deleted is removed again
    /// when the metadata arrives.
    fn inherit(&self, topic: u128) -> Result<Option<Kept>, LogError> {
        let Some(partitions) = inherited::partitions(&*self.disk, &folder(topic))? else {
            return Ok(None);
        };
        if self.settings.broker != 0 && self.settings.brokers > 1 {
            let why = "this disk belongs to a standalone broker, and the cluster would not know its topics: only broker 0 can \
                       bring existing topics";
            return Err(LogError::Io {
                file: FOLDER.into(),
                source: std::io::Error::other(why),
            });
        }
        let kept = Kept {
            partitions: (0..partitions).collect(),
        };
        document::write(&*self.disk, &folder(topic).join(FILE), &kept)?;
        Ok(Some(kept))
    }

    /// Applies the metadata to the local replicas and deletes those no longer assigned. Deleting is safe because metadata that
    /// contains this process's registration is newer than anything on the disk.
    pub(super) fn assign(&mut self, before: &State, now: Millis) {
        let (state, own) = (Arc::clone(&self.seat.state), self.settings.broker);
        self.lacks_logs = false;
        if !self.is_member() || !self.belongs(state.birth) {
            self.partitions.values_mut().for_each(Partition::resign);
            return self.look_after_all(now);
        }
        self.let_go_of_beginning();
        let mut kept = BTreeSet::new();
        let (mut greetings, mut to_make) = (Greetings::new(), MADE_AT_A_TIME);
        for topic in state.topics.values() {
            // Stored configs were validated. If an older build cannot parse them, it uses the defaults.
            let settings = self.settings.topic.with(&topic.settings);
            let settings = settings.unwrap_or_else(|_| self.settings.topic.clone());
            let of_topic = (0..).zip(&topic.partitions);
            let here = of_topic.filter(|(_, keepers)| keepers.replicas.contains(&own));
            let here: Vec<_> = here.collect();
            let ids = here.iter().map(|(index, _)| PartitionId {
                topic: topic.id,
                index: *index,
            });
            let ids: Vec<_> = ids.collect();
            to_make -= self.make(topic, &ids, &settings, to_make, now);
            for (id, (_, keepers)) in ids.iter().zip(here) {
                let least = topic.least_in_sync as usize;
                let Some(partition) = self.partitions.get_mut(id) else {
                    continue;
                };
                let led = partition.epoch();
                let is_changed = partition.assign(own, keepers, least, &settings);
                if partition.wants_flush() {
                    self.dirty.insert(*id);
                }
                if let Ok(epoch) = partition.epoch() {
                    let others = keepers.replicas.iter().filter(|other| **other != own);
                    let is_new = |other: &&i32| {
                        led != Ok(epoch) || !is_same(before.brokers.get(other), &state, **other)
                    };
                    for other in others.filter(is_new) {
                        greetings.entry(*other).or_default().push((*id, epoch));
                    }
                }
                if partition.has_rivals() {
                    self.seat.hurry(now);
                }
                if is_changed {
                    self.changed(*id);
                    self.look_after(*id, now);
                }
            }
            kept.extend(ids);
        }
        self.greet(greetings);
        let gone = self.partitions.keys().filter(|id| !kept.contains(id));
        let gone: Vec<_> = gone.copied().collect();
        for id in &gone {
            if let Some(partition) = self.partitions.get_mut(id) {
                partition.resign();
                self.look_after(*id, now);
            }
            self.partitions.remove(id);
        }
        let topics: BTreeSet<_> = gone.iter().map(|id| id.topic).collect();
        // The next start removes whatever cannot be removed now.
        topics.iter().for_each(|topic| drop(self.clear(*topic)));
    }

    /// Deletes the standalone metadata once the cluster has it. If the cluster's metadata were lost and bootstrapped from this
    /// file again, newer topics would look deleted.
    fn let_go_of_beginning(&mut self) {
        if self.beginning != State::default() {
            let removed = self.disk.remove(Path::new(inherited::AGREED));
            if removed
                .and_then(|()| self.disk.sync_dir(Path::new("")))
                .is_ok()
            {
                self.beginning = State::default();
            }
        }
    }

    /// Creates a limited number of a topic's missing logs. Returns how many.
    fn make(
        &mut self,
        topic: &Topic,
        ids: &[PartitionId],
        settings: &TopicSettings,
        most: usize,
        now: Millis,
    ) -> usize {
        let missing = ids.iter().filter(|id| !self.partitions.contains_key(id));
        let mut missing: Vec<_> = missing.copied().collect();
        let later: BTreeSet<_> = missing.drain(most.min(missing.len())..).collect();
        self.lacks_logs |= !later.is_empty();
        if missing.is_empty() {
            return 0;
        }
        let (count, mut made) = (missing.len(), Vec::new());
        for id in missing {
            let disk = Arc::clone(&self.disk);
            // An earlier attempt may have left files behind.
            let log = Log::replace(disk, log_of(id), 0, settings.segment_bytes, now);
            made.push((id, log));
        }
        let there = ids.iter().filter(|id| !later.contains(id));
        let kept = Kept {
            partitions: there.map(|id| id.index).collect(),
        };
        let noted = document::write(&*self.disk, &folder(topic.id).join(FILE), &kept);
        let noted = noted.map_err(|error| error.to_string());
        for (id, log) in made {
            let log = noted.clone().map_err(not_noted).and(log);
            self.partitions.insert(id, Partition::new(log));
        }
        count
    }

    /// Deletes the directories of a topic's partitions that are no longer assigned.
    fn clear(&self, topic: u128) -> std::io::Result<()> {
        let folder = folder(topic);
        let rest = self.partitions.range(PartitionId::all_of(topic));
        let partitions: BTreeSet<_> = rest.map(|(id, _)| id.index).collect();
        if partitions.is_empty() {
            self.disk.remove(&folder.join(FILE))?;
            self.disk.sync_dir(&folder)?;
            return self.disk.remove_dir_all(&folder);
        }
        let names: BTreeSet<_> = partitions.iter().map(i32::to_string).collect();
        let noted = document::write(&*self.disk, &folder.join(FILE), &Kept { partitions });
        noted.map_err(std::io::Error::other)?;
        let old = self.disk.list(&folder)?.into_iter();
        let mut old = old.filter(|name| name != FILE && !names.contains(name));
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
        if !self.is_member() {
            return;
        }
        for id in damaged {
            self.repairing.insert(id);
            let forfeit = Forfeit {
                topic: id.topic,
                index: id.index,
                broker: self.settings.broker,
                session: self.seat.session,
            };
            self.ask(
                vec![Command::Forfeit(forfeit)],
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
                    if is_given_up && !broker.counts_here(id) {
                        broker.replace(id, now);
                    }
                }),
            );
        }
    }

    /// Whether this broker may hold the only copy of a record of this partition.
    fn counts_here(&self, id: PartitionId) -> bool {
        let topic = self.seat.state.topic(id.topic);
        let keepers = topic.and_then(|(_, topic)| topic.partitions.get(id.index as usize));
        keepers.is_none_or(|keepers| keepers.counts_on(self.settings.broker))
    }

    fn replace(&mut self, id: PartitionId, now: Millis) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            let segment_bytes = self.settings.topic.segment_bytes;
            let disk = Arc::clone(&self.disk);
            partition.replace_log(Log::replace(disk, log_of(id), 0, segment_bytes, now));
            partition.resign();
            let state = Arc::clone(&self.seat.state);
            self.assign(&state, now);
        }
    }
}

/// Whether a broker still has the session that it had before.
fn is_same(before: Option<&Member>, state: &State, broker: i32) -> bool {
    before.is_some_and(|before| state.knows(broker, before.session))
}

fn not_noted(why: String) -> LogError {
    LogError::Io {
        file: FILE.into(),
        source: std::io::Error::other(why),
    }
}
