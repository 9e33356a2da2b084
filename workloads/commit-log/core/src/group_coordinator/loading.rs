//! Loads and unloads the group coordinator's `__consumer_offsets` partitions as their leadership moves. A coordinator serves a
//! group only after it has loaded the group's partition.

use quorate_kafka::{Batch, DecodeError, ErrorCode, Marker, Record};

use super::records::{CommittedOffset, OffsetCommitKey};
use super::{GroupCoordinator, consumer_protocol, group_store, reply};
use crate::clients::Clients;
use crate::cluster::PartitionId;
use crate::error_log::{ErrorLog, Task};
use crate::groups::Replies;
use crate::internal_topics::decode;

use crate::Millis;
use crate::offsets_topic::{self, partition_for};
use crate::partition::Partition;
use crate::planted::planted;
use crate::replica_manager::{Replay, ReplicaManager};

/// A partition that is being replayed in one leader epoch.
pub struct Loading {
    served: (PartitionId, i32),
    replay: Replay,
    /// Holds its groups until all are loaded. Timers must not expire a group that is incomplete.
    state: Box<GroupCoordinator>,
}

impl GroupCoordinator {
    /// Loads an offsets partition once this broker leads it and the high watermark covers all earlier epochs. Unloads it when the
    /// leader epoch changes.
    pub fn on_partition_changed(
        &mut self,
        replicas: &mut ReplicaManager,
        clients: &mut Clients,
        id: PartitionId,
        now: Millis,
    ) {
        if replicas
            .metadata()
            .partition_id(offsets_topic::NAME, id.index)
            != Ok(id)
        {
            return;
        }
        let partition = replicas.partitions().get(&id);
        let epoch = partition.and_then(|partition| partition.epoch().ok());
        let served = epoch.map(|epoch| (id, epoch));
        let loading = self.loading.remove(&id.index);
        let loading =
            loading.filter(|it| Some(it.served) == served && replicas.can_continue(&it.replay));
        if self.loaded.get(&id.index).copied() == served {
            return;
        }
        if self.loaded.remove(&id.index).is_some() {
            self.offsets
                .retain(|group, _| partition_for(group) != id.index);
            self.pending.remove_partition(id.index);
            self.consumer_groups
                .retain(|group, _| partition_for(group) != id.index);
            let moved = self
                .groups
                .extract_if(.., |group, _| partition_for(group) == id.index);
            let replies: Replies = moved
                .flat_map(|(_, mut group)| group.clear(ErrorCode::NOT_COORDINATOR))
                .collect();
            reply(clients, replies);
        }
        if partition.is_some_and(Partition::has_committed_previous_epochs)
            && let Some(served) = served
            && let Some(loading) = loading.or_else(|| self.begin_loading(replicas, served, now))
        {
            self.continue_loading(replicas, loading, now);
        }
    }

    /// Whether it is replaying a partition.
    pub fn is_replaying(&self) -> bool {
        !self.loading.is_empty()
    }

    /// Checks that this broker is a group's coordinator and has loaded it.
    pub(super) fn check_coordinator(
        &self,
        replicas: &ReplicaManager,
        group: &str,
    ) -> Result<(), ErrorCode> {
        // Record keys store the id with a 16-bit length. A longer one could be loaded as the key of another group.
        i16::try_from(group.len()).map_err(|_| ErrorCode::INVALID_GROUP_ID)?;
        let partition = replicas.replica(offsets_topic::NAME, partition_for(group));
        let partition = partition.ok_or(ErrorCode::NOT_COORDINATOR)?;
        let leads = partition.epoch();
        leads.map_err(|_| ErrorCode::NOT_COORDINATOR)?;
        let log = partition.log();
        log.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        if planted!(OffsetsBeforeLoaded) {
            return Ok(());
        }
        match self.loaded.contains_key(&partition_for(group)) {
            true => Ok(()),
            false => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        }
    }

    /// Whether this offsets partition is loaded.
    pub fn has_loaded(&self, index: i32) -> bool {
        self.loaded.contains_key(&index)
    }

    /// Whether an offsets partition led by this broker is not loaded yet.
    pub(super) fn is_loading(&self, replicas: &ReplicaManager) -> bool {
        let is_led = |index| {
            let partition = replicas.replica(offsets_topic::NAME, index);
            partition.is_some_and(|partition| partition.epoch().is_ok())
        };
        (0..offsets_topic::PARTITIONS)
            .any(|index| is_led(index) && !self.loaded.contains_key(&index))
    }

    fn begin_loading(
        &self,
        replicas: &ReplicaManager,
        served: (PartitionId, i32),
        now: Millis,
    ) -> Option<Loading> {
        Some(Loading {
            served,
            replay: replicas.begin_replay(served.0)?,
            state: Box::new(Self::new(self.settings.clone(), self.rng.clone(), now)),
        })
    }

    /// Replays the next part of an offsets partition, and serves its groups after the last.
    fn continue_loading(
        &mut self,
        replicas: &mut ReplicaManager,
        mut loading: Loading,
        now: Millis,
    ) {
        let index = loading.served.0.index;
        let mut errors = ErrorLog::default();
        let replayed = replicas.replay(&mut loading.replay, now, |batch| {
            loading.state.load(index, batch, &mut errors, now)
        });
        replicas.errors.append(&mut errors);
        match replayed {
            Ok(true) => {}
            Ok(false) => return drop(self.loading.insert(index, loading)),
            // The partition has recorded the error. Its next change starts another attempt.
            Err(_) => return,
        }
        let mut state = *loading.state;
        // Topics may have been deleted or recreated while these groups had no coordinator.
        let topics = &replicas.metadata().topics;
        let is_current = |topic: &String, offset: &CommittedOffset| {
            topics
                .get(topic)
                .is_some_and(|it| [0, it.id].contains(&offset.topic_id))
        };
        state.pending.retain(is_current);
        state.offsets.retain(|_, known| {
            known.retain(|(topic, _), offset| is_current(topic, offset));
            !known.is_empty()
        });
        self.pending.remove_partition(index);
        self.pending.extend(state.pending);
        self.offsets.extend(state.offsets);
        self.groups.extend(state.groups);
        self.consumer_groups.extend(state.consumer_groups);
        self.recount_offset_bytes();
        self.loaded.insert(index, loading.served);
    }

    fn load(&mut self, index: i32, batch: &Batch<'_>, errors: &mut ErrorLog, now: Millis) {
        if let Some(marker) = Marker::of(batch) {
            return self.end_transaction(index, marker);
        }
        let producer = batch
            .header
            .is_transactional()
            .then_some(batch.header.producer_id);
        for record in batch.records().map_while(Result::ok) {
            let loaded = match record.key.and_then(|key| decode(key).ok()) {
                Some(consumer_protocol::KEY_VERSION) => self.load_member(&record, now),
                Some(group_store::KEY_VERSION) => self.load_group(&record, now),
                _ => self.load_record(&record, producer),
            };
            if let Err(error) = loaded {
                let message = format!(
                    "the record at offset {} of __consumer_offsets-{index} is skipped: {error}",
                    record.offset
                );
                errors.record(Task::Coordinator, message);
            }
        }
    }

    fn load_record(
        &mut self,
        record: &Record<'_>,
        producer: Option<i64>,
    ) -> Result<(), DecodeError> {
        let key: OffsetCommitKey = decode(record.key.unwrap_or_default())?;
        let topic_partition = (key.topic, key.partition);
        if let (Some(producer), Some(value)) = (producer, record.value) {
            self.pending.insert(
                producer,
                &key.group,
                topic_partition,
                CommittedOffset::from_record(value)?,
            );
            return Ok(());
        }
        self.pending.supersede(&key.group, &topic_partition);
        let offsets = self.offsets.entry(key.group).or_default();
        match record.value {
            Some(value) => {
                drop(offsets.insert(topic_partition, CommittedOffset::from_record(value)?))
            }
            None => drop(offsets.remove(&topic_partition)),
        }
        Ok(())
    }
}
