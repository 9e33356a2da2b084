//! The broker's transaction coordinator. It serves the transactional ids whose `__transaction_state` partition this broker leads.
//!
//! # Invariants
//! 1. **Nothing leaves before it is committed.** A change applies in memory when it is appended. Responses and markers wait, in
//!    log order, for the high watermark. A new leader epoch discards the memory.
//! 2. **A transaction begins only after the previous one's markers are committed** in all its partitions.
//! 3. **A leader opens a transaction in a partition only with the coordinator's verdict** (KIP-890), so each gets a marker.
//! 4. **Verdicts and markers never overtake each other.** A broker drops reordered messages of one sender, and those from any
//!    coordinator epoch or for any leader epoch but the one in its metadata.

mod describe;
mod markers;
mod metadata;
mod pause;
mod requests;
mod shard;

use std::collections::{BTreeMap, VecDeque};

use quorate_kafka::ErrorCode;

use crate::Millis;
use crate::clients::RequestId;
use crate::cluster::{MarkersWritten, PartitionId};
use crate::internal_topics::TRANSACTION_STATE;
use crate::offsets_topic::partition_for;
use crate::replica_manager::ReplicaManager;
use metadata::ProducerIds;
use shard::{Context, Loading, Shard};

pub use requests::MAX_TRANSACTION_TIMEOUT_MS;
pub use shard::Output;

/// The transactions that this broker coordinates.
#[derive(Default)]
pub struct TransactionCoordinator {
    /// The loaded partitions, by index.
    shards: BTreeMap<i32, Shard>,
    /// The partitions that it is still replaying.
    loading: BTreeMap<i32, Loading>,
    producer_ids: ProducerIds,
    awaits_producer_ids: bool,
    outputs: VecDeque<Output>,
}

impl TransactionCoordinator {
    /// Takes the oldest response or message.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Whether the broker must ask for a block of producer ids now.
    pub fn begin_allocation(&mut self) -> bool {
        !self.shards.is_empty()
            && self.producer_ids.is_empty()
            && !std::mem::replace(&mut self.awaits_producer_ids, true)
    }

    /// Takes the block, which is empty after a failure.
    pub fn end_allocation(&mut self, ids: ProducerIds) {
        (self.producer_ids, self.awaits_producer_ids) = (ids, false);
    }

    /// Loads or unloads a partition as its leadership moves, and releases what waits for its high watermark.
    pub fn on_partition_changed(
        &mut self,
        replicas: &mut ReplicaManager,
        id: PartitionId,
        now: Millis,
    ) {
        let metadata = replicas.metadata();
        if !metadata.has_transactions
            || metadata.partition_id(TRANSACTION_STATE, id.index) != Ok(id)
        {
            return;
        }
        let partition = replicas
            .partitions()
            .get(&id)
            .filter(|one| one.fault().is_none() && one.has_committed_previous_epochs());
        let epoch = partition.and_then(|one| one.epoch().ok());
        let loading = self.loading.remove(&id.index);
        let loading =
            loading.filter(|it| Some(it.epoch) == epoch && replicas.can_continue(&it.replay));
        if self.shards.get(&id.index).map(|shard| shard.epoch) != epoch {
            self.outputs.extend(
                self.shards
                    .remove(&id.index)
                    .into_iter()
                    .flat_map(Shard::unload),
            );
            if let Some(mut loading) = loading.or_else(|| Loading::begin(replicas, id, epoch?)) {
                match loading.step(replicas, now) {
                    Ok(true) => {
                        let loaded = Shard::load(replicas, id, loading, now);
                        self.shards.extend(loaded.map(|shard| (id.index, shard)));
                    }
                    Ok(false) => drop(self.loading.insert(id.index, loading)),
                    // The partition has recorded the error. Its next change starts another attempt.
                    Err(_) => {}
                }
            }
        }
        self.with_shard(replicas, id.index, now, Shard::release);
    }

    /// Whether it is replaying a partition.
    pub fn is_replaying(&self) -> bool {
        !self.loading.is_empty()
    }

    /// Handles a leader's report that a marker is committed.
    pub fn on_markers_written(
        &mut self,
        replicas: &mut ReplicaManager,
        written: &MarkersWritten,
        now: Millis,
    ) {
        self.with_shard(
            replicas,
            partition_for(&written.transaction),
            now,
            |shard, context| shard.on_markers_written(context, written),
        );
    }

    /// Aborts transactions that have timed out, resends markers and expires idle ids.
    pub fn tick(&mut self, replicas: &mut ReplicaManager, now: Millis) {
        for index in self.shards.keys().copied().collect::<Vec<_>>() {
            self.with_shard(replicas, index, now, Shard::tick);
        }
    }

    /// When to call [`TransactionCoordinator::tick`].
    pub fn deadline(&self) -> Option<Millis> {
        self.shards.values().filter_map(Shard::deadline).min()
    }

    /// The requests that wait for the log.
    pub fn delayed_requests(&self) -> impl Iterator<Item = RequestId> {
        self.shards.values().flat_map(Shard::delayed_requests)
    }

    fn with_shard(
        &mut self,
        replicas: &mut ReplicaManager,
        index: i32,
        now: Millis,
        act: impl FnOnce(&mut Shard, &mut Context<'_>),
    ) {
        if let Some(shard) = self.shards.get_mut(&index) {
            act(
                shard,
                &mut Context {
                    replicas,
                    producer_ids: &mut self.producer_ids,
                    outputs: &mut self.outputs,
                    now,
                },
            );
        }
    }

    fn shard(&self, replicas: &ReplicaManager, index: i32) -> Result<&Shard, ErrorCode> {
        self.shards.get(&index).ok_or_else(|| {
            match replicas
                .replica(TRANSACTION_STATE, index)
                .is_some_and(|one| one.epoch().is_ok())
            {
                true => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                false => ErrorCode::NOT_COORDINATOR,
            }
        })
    }
}
