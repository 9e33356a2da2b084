//! A partition replica on this broker: its log, its role as leader or follower, and its delayed operations.
//!
//! # Invariants
//! 1. **The high watermark covers only what every electable replica has.** That includes followers
//!    whose joining is proposed, because the controller may commit the proposal at any time.
//! 2. **It never falls within a leader epoch.** A new leader has none until its ISR has reported.
//! 3. **A follower counts only while its log is a prefix of the leader's.** Otherwise it truncates
//!    first (KIP-101). Data and positions of another leader epoch are ignored.
//! 4. **The ISR changes only through the controller.** The leader proposes, and awaits the metadata.
//! 5. **Only a leader with a usable log acknowledges.** Any other replica fails its delayed writes.
//!
//! `committed_end` is not monotonic: an unclean election can truncate committed records.

mod append;
mod browse;
mod compaction;
mod divergence;
mod leader;
mod limits;
mod markers;
mod purgatory;
mod retention;
mod scrub;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use quorate_kafka::{Batch, ErrorCode};
use quorate_store::LogError;

use crate::clients::RequestId;
use crate::cluster::{PartitionData, PartitionState, ReplicaAction, ReplicaPosition};
use crate::error_log::{ErrorLog, Task};
use crate::log::{Compaction, Flush, Log, TimestampAndOffset};
use crate::planted::planted;
use crate::settings::TopicSettings;
use crate::{Millis, Offset};
use leader::LeaderState;
use limits::RecordLimits;

pub use purgatory::{Acks, Completed, Purgatory, ResponseSlot};

/// A topic that does not wait for fsync is flushed after this many bytes. That bounds the sync of a segment roll.
const UNFLUSHED_BYTES: u64 = 4 << 20;

/// This broker's role for a partition.
#[derive(Clone, Debug)]
enum Role {
    /// No leader is known.
    Idle,
    /// It accepts produce requests.
    Leader(LeaderState),
    /// It replicates from the leader.
    Follower { leader: i32, epoch: i32 },
}

/// A partition replica on this broker.
pub struct Partition {
    /// The log, or the error that took it offline.
    log: Result<Log, LogError>,
    role: Role,
    /// The revision of the last partition state applied.
    revision: i64,
    /// The highest high watermark that any leader has reported.
    known_high_watermark: Offset,
    /// Local records below this offset are committed and identical on all replicas.
    committed_end: Offset,
    /// `max.message.bytes`.
    max_message_bytes: usize,
    /// The compaction policy of a compacted topic.
    compaction: Option<Compaction>,
    /// The log end offset when a compaction was last requested.
    compaction_target: Offset,
    /// `segment.ms`.
    segment_age: Millis,
    /// When a segment was last closed for its age.
    rolled_at: Millis,
    record_limits: RecordLimits,
    /// Whether a written record counts as replicated without an fsync.
    is_unflushed: bool,
    /// Whether the topic uses `LogAppendTime`.
    has_append_time: bool,
    /// When the last full scrub finished.
    scrubbed: Option<Millis>,
    purgatory: Purgatory,
    /// The replicas that a move has added and that are not in sync. Their copying is throttled.
    throttled: Vec<i32>,
    /// Whether this replica is in the ISR.
    is_in_sync: bool,
    /// Why the last attempt to delete segments failed.
    retention_error: Option<String>,
    pub(crate) errors: ErrorLog,
}

impl Partition {
    /// Creates a replica that has no role yet.
    pub fn new(log: Result<Log, LogError>) -> Self {
        Self {
            log,
            role: Role::Idle,
            revision: -1,
            known_high_watermark: 0,
            committed_end: 0,
            max_message_bytes: 0,
            compaction: None,
            compaction_target: 0,
            segment_age: Millis::MAX,
            rolled_at: Millis::MIN,
            record_limits: RecordLimits::of(&TopicSettings::default()),
            is_unflushed: false,
            has_append_time: false,
            scrubbed: None,
            purgatory: Purgatory::default(),
            throttled: Vec::new(),
            is_in_sync: false,
            retention_error: None,
            errors: ErrorLog::default(),
        }
    }

    /// Applies the partition state from the metadata; `own` is this broker's id. Returns false if the revision is unchanged.
    pub fn assign(
        &mut self,
        own: i32,
        partition_state: &PartitionState,
        min_isr: usize,
        settings: &TopicSettings,
    ) -> bool {
        if partition_state.revision == self.revision {
            return false;
        }
        self.revision = partition_state.revision;
        self.is_in_sync = partition_state.isr.contains(&own);
        self.throttled = partition_state
            .adding
            .difference(&partition_state.isr)
            .copied()
            .collect();
        // Keep the high watermark, in case this broker leads again before it learns a newer one.
        let acknowledged = self.high_watermark().unwrap_or(0);
        self.known_high_watermark = self.known_high_watermark.max(acknowledged);
        self.committed_end = self.committed_end.max(acknowledged);
        self.max_message_bytes = settings.max_message_bytes;
        self.is_unflushed = settings.is_unflushed;
        self.has_append_time = settings.has_append_time;
        self.compaction = settings.compaction();
        self.segment_age = settings.segment_age();
        self.record_limits = RecordLimits::of(settings);
        if let Ok(log) = &mut self.log {
            log.set_segment_bytes(settings.segment_bytes);
        }
        let PartitionState { leader, epoch, .. } = *partition_state;
        match &mut self.role {
            Role::Leader(lead) if (leader, epoch) == (own, lead.epoch) => {
                lead.update(partition_state, min_isr);
            }
            role if leader == own => {
                let first = self.log.as_ref().map_or(0, Log::end_offset);
                *role = Role::Leader(LeaderState::new(partition_state, min_isr, first));
            }
            role if leader == PartitionState::NO_LEADER => *role = Role::Idle,
            role => *role = Role::Follower { leader, epoch },
        }
        true
    }

    /// Whether it leads, and the rest of the ISR has all its records and could accept writes without it.
    pub fn can_hand_over(&self) -> bool {
        let (Ok(lead), Ok(log)) = (self.leader_state(), &self.log) else {
            return false;
        };
        let committed = self.high_watermark().unwrap_or(self.committed_end);
        lead.has_min_isr_without_leader() && committed == log.end_offset()
    }

    /// Gives up the leader or follower role.
    pub fn resign(&mut self) {
        self.role = Role::Idle;
        self.revision = -1;
    }

    /// Replaces a corrupt log with an empty one.
    pub fn replace_log(&mut self, log: Result<Log, LogError>) {
        self.log = log;
    }

    /// The leader epoch.
    ///
    /// # Errors
    /// This broker is not the leader.
    pub fn epoch(&self) -> Result<i32, ErrorCode> {
        self.leader_state().map(|lead| lead.epoch)
    }

    /// The high watermark: records below it are committed and readable.
    ///
    /// # Errors
    /// This broker is not the leader, or has not established the high watermark yet. Clients then refresh their metadata.
    pub fn high_watermark(&self) -> Result<Offset, ErrorCode> {
        let known = self.leader_state()?.high_watermark();
        known.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// The read limit for a consumer at `from`. Until a new leader has established its high watermark, it serves reads below the
    /// last one that it learned as a follower.
    fn readable(&self, from: Offset) -> Result<Offset, ErrorCode> {
        // After an unclean election the leader may have less than was acknowledged.
        let reported_watermark = self.known_high_watermark.min(
            self.log
                .as_ref()
                .map_or(self.known_high_watermark, Log::end_offset),
        );
        match self.high_watermark() {
            Err(_) if self.leader_state().is_ok() && from < reported_watermark => {
                Ok(reported_watermark)
            }
            known => known,
        }
    }

    /// Whether the high watermark covers all records that earlier leaders acknowledged.
    pub fn has_committed_previous_epochs(&self) -> bool {
        let lead = self.leader_state().ok();
        lead.is_some_and(|lead| lead.high_watermark() >= Some(lead.epoch_start_offset()))
    }

    /// Its log.
    ///
    /// # Errors
    /// The log is offline.
    pub fn log(&self) -> Result<&Log, ErrorCode> {
        self.log
            .as_ref()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)
    }

    /// Its log, if it is online.
    pub(crate) fn log_mut(&mut self) -> Option<&mut Log> {
        self.log.as_mut().ok()
    }

    /// Whether this replica is in the ISR.
    pub fn is_in_sync(&self) -> bool {
        self.is_in_sync
    }

    /// The error that took the log offline.
    pub fn fault(&self) -> Option<&LogError> {
        self.log.as_ref().err()
    }

    /// Validates a client's current leader epoch; -1 skips the comparison.
    ///
    /// # Errors
    /// The epoch differs, or this broker is not the leader.
    pub fn check_epoch(&self, epoch: i32) -> Result<(), ErrorCode> {
        let own = self.epoch();
        match epoch {
            -1 => own.map(drop),
            _ if own.is_ok_and(|own| epoch < own) => Err(ErrorCode::FENCED_LEADER_EPOCH),
            _ if own.is_ok_and(|own| epoch > own) => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ => own.map(drop),
        }
    }

    /// Parks a request in the purgatory until the records below `end` satisfy `acks`. Returns false if they already do.
    pub fn delay_until_acked(
        &mut self,
        end: Offset,
        until: Acks,
        request_id: RequestId,
        slot: ResponseSlot,
    ) -> bool {
        let reached = match until {
            Acks::Leader => self.log.as_ref().ok().map(|log| self.acked_locally(log)),
            Acks::All => self.high_watermark().ok(),
        };
        let waits = reached < Some(end);
        if waits {
            self.purgatory.wait(end, until, request_id, slot);
        }
        waits
    }

    /// Registers or removes a delayed fetch, which is woken when the high watermark advances.
    pub fn watch(&mut self, request_id: RequestId, watches: bool) {
        self.purgatory.watch(request_id, watches);
    }

    /// Whether the topic acknowledges without an fsync.
    pub fn is_unflushed(&self) -> bool {
        self.is_unflushed
    }

    /// Whether some records need a flush before they can be acknowledged, or a segment must be sealed.
    pub fn needs_flush(&self) -> bool {
        let log = self.log.as_ref();
        log.is_ok_and(|log| {
            self.acked_locally(log) < log.end_offset() || log.has_unsealed_segments()
        })
    }

    fn must_checkpoint(&self) -> bool {
        !self.is_unflushed && self.leader_state().is_ok_and(LeaderState::is_sole_isr)
    }

    /// The offset up to which this replica counts toward acknowledgements.
    fn acked_locally(&self, log: &Log) -> Offset {
        match self.is_unflushed {
            true => log.end_offset(),
            false if self.must_checkpoint() => log.checkpointed(),
            false => log.flushed(),
        }
    }

    /// See [`Log::begin_flush`].
    pub fn begin_flush(&mut self) -> Option<Flush> {
        let checkpoints = self.must_checkpoint();
        let log = self.log.as_mut().ok()?;
        if self.is_unflushed
            && log.unflushed_bytes() < UNFLUSHED_BYTES
            && !log.has_unsealed_segments()
        {
            return None;
        }
        log.begin_flush(checkpoints)
    }

    /// See [`Log::end_flush`].
    pub fn end_flush(&mut self, flush: Flush, result: io::Result<()>) {
        if let Ok(log) = &mut self.log
            && let Err(error) = log.end_flush(flush, result)
        {
            self.log = Err(error);
        }
    }

    /// Advances the high watermark and returns the delayed operations that can complete.
    pub fn complete_delayed(&mut self) -> Completed {
        let flushed = match &self.log {
            Ok(log) if planted!(AcknowledgedBeforeFlush) => log.end_offset(),
            Ok(log) => self.acked_locally(log),
            Err(_) => return self.purgatory.fail_all(ErrorCode::KAFKA_STORAGE_ERROR),
        };
        let Role::Leader(lead) = &mut self.role else {
            return self.purgatory.fail_all(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        };
        let is_further = lead.advance_high_watermark(flushed);
        let everywhere = lead.high_watermark();
        if let (Some(committed), Ok(log)) = (everywhere, &mut self.log) {
            log.stabilize(committed);
        }
        self.purgatory.complete(flushed, everywhere, is_further)
    }

    /// Reads batches up to the high watermark.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn read(
        &mut self,
        from: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Bytes, ErrorCode> {
        let read = self
            .log()?
            .reader()
            .read(from, self.read_limit(from)?, max_bytes, at_least_one);
        self.check_storage(read)
    }

    /// The offset below which a consumer at `from` may read.
    ///
    /// # Errors
    /// This broker does not lead, the offset is out of range, or the log cannot be read.
    pub fn read_limit(&self, from: Offset) -> Result<Offset, ErrorCode> {
        let limit = self.readable(from)?;
        let log = self.log()?;
        if from < log.start_offset() || from > log.end_offset() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        Ok(limit)
    }

    /// The first committed record with the largest timestamp.
    ///
    /// # Errors
    /// This broker does not lead, or the log cannot be read.
    pub fn find_max_timestamp(&mut self) -> Result<Option<TimestampAndOffset>, ErrorCode> {
        let limit = self.high_watermark()?;
        // Usually the largest timestamp in the index belongs to a readable record.
        if let Some(found) = self.find_by_timestamp(self.log()?.max_indexed_timestamp().max(0))? {
            return Ok(Some(found));
        }
        let max = self.log()?.max_timestamp(limit);
        self.check_storage(max)?
            .map_or(Ok(None), |time| self.find_by_timestamp(time))
    }

    /// [`Log::find_by_timestamp`] among the committed records.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn find_by_timestamp(
        &mut self,
        time: Millis,
    ) -> Result<Option<TimestampAndOffset>, ErrorCode> {
        let limit = self.high_watermark()?;
        let found = self.log()?.find_by_timestamp(time);
        let found = self.check_storage(found)?;
        Ok(found.filter(|found| found.offset < limit))
    }

    /// Applies `segment.ms`, on leaders and followers. Records with old timestamps close at most one segment per period.
    /// Returns whether a segment was closed.
    pub fn roll(&mut self, now: Millis) -> bool {
        let time = now.saturating_sub(self.segment_age);
        if let Ok(log) = &mut self.log
            && self.rolled_at < time
        {
            let rolled = log.roll_if_older(time);
            if self.check_storage(rolled) == Ok(true) {
                self.rolled_at = now;
                return true;
            }
        }
        false
    }

    /// The low watermark: the smallest log start offset among the replicas that could lead next.
    ///
    /// # Errors
    /// This broker is not the leader, or the log is offline.
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        let (lead, own) = (self.leader_state()?, self.log()?.start_offset());
        Ok(lead
            .min_follower_start_offset()
            .map_or(own, |min_isr| min_isr.min(own)))
    }

    /// Closes the log cleanly, so that the next start is fast.
    ///
    /// # Errors
    /// An I/O error.
    pub fn close(self) -> Result<(), LogError> {
        self.log?.close()
    }

    /// The leader, if this broker is a follower.
    pub fn leader(&self) -> Option<i32> {
        match self.role {
            Role::Follower { leader, .. } => Some(leader),
            _ => None,
        }
    }

    /// This follower's position, to report to the leader.
    pub fn position(&self, topic: u128, index: i32) -> Option<ReplicaPosition> {
        let (Role::Follower { epoch, .. }, Ok(log)) = (&self.role, &self.log) else {
            return None;
        };
        Some(ReplicaPosition {
            topic,
            index,
            epoch: *epoch,
            revision: self.revision,
            start: log.start_offset(),
            end: log.end_offset(),
            last_epoch: log.last_epoch().unwrap_or(-1),
            flushed: log.flushed(),
            high_watermark: self.known_high_watermark,
            tombstone_horizon: log.tombstone_horizon(),
        })
    }

    /// Applies replication data from the leader. Returns whether a flush may be needed.
    pub fn apply_from_leader(&mut self, from: i32, piece: PartitionData, now: Millis) -> bool {
        let (Role::Follower { leader, epoch }, Ok(log)) = (&self.role, &mut self.log) else {
            return false;
        };
        if (from, piece.epoch) != (*leader, *epoch) {
            return false;
        }
        self.known_high_watermark = self.known_high_watermark.max(piece.high_watermark);
        // The leader sends batches only to a follower whose log is a prefix of its own.
        let agrees = matches!(piece.action, ReplicaAction::Append(_));
        let taken = match piece.action {
            ReplicaAction::Append(batches) => {
                append_as_follower(log, &batches, piece.epoch, piece.high_watermark, now)
            }
            ReplicaAction::Truncate(common) => divergence::truncate_to_epoch(log, &common, now),
            ReplicaAction::TruncateFully(first) => {
                let started = log.truncate_fully(first, now);
                started.and_then(|()| log.raise_tombstone_horizon(piece.tombstone_horizon))
            }
        };
        let start = piece.start.min(log.end_offset());
        let deleted =
            (taken.is_ok() && start > log.start_offset()).then(|| log.advance_start_offset(start));
        if agrees {
            self.committed_end = self
                .committed_end
                .max(piece.high_watermark.min(log.end_offset()));
            log.stabilize(self.committed_end);
        } else if log.end_offset() < self.committed_end {
            // Acknowledged records were truncated. After an unclean election their offsets are used again.
            (self.known_high_watermark, self.committed_end) =
                (piece.high_watermark, log.end_offset());
        }
        match taken {
            // A full disk is temporary: the follower fetches the data again.
            Err(error) if log.is_usable() => self.errors.record(Task::Storage, error),
            Err(error) => self.fail(Task::Storage, error),
            Ok(()) => {}
        }
        if let Some(deleted) = deleted {
            self.end_deletion(deleted);
        }
        true
    }

    /// Records a follower's position. Returns whether the leader has something to send it.
    pub fn update_follower(
        &mut self,
        from: i32,
        session: i64,
        mut position: ReplicaPosition,
        now: Millis,
    ) -> bool {
        let (Role::Leader(lead), Ok(log)) = (&mut self.role, &self.log) else {
            return false;
        };
        if position.epoch != lead.epoch || lead.is_from_removed_replica(from, &position) {
            return false;
        }
        // The leader's config decides, because the follower may not have seen a config change yet.
        if self.is_unflushed {
            position.flushed = position.end;
        }
        let agrees = divergence::find_divergence(log, &position).is_none();
        // The high watermark travels with the next batch. Without one, it is sent when the follower repeats its position.
        let has_stale_watermark = Some(position.high_watermark) < lead.high_watermark();
        let lacks = !agrees || has_stale_watermark || is_behind(log, &position);
        lead.update_follower(from, session, position, agrees, log.end_offset(), now);
        lacks
    }

    /// Whether the copying to a follower is throttled. It is not once producers wait for that follower.
    pub fn is_throttled(&self, follower: i32) -> bool {
        self.throttled.contains(&follower)
            && self
                .leader_state()
                .is_ok_and(|lead| !lead.is_joining(follower))
    }

    /// The followers that are behind.
    pub fn lagging_followers(&self) -> Vec<i32> {
        let (Role::Leader(lead), Ok(log)) = (&self.role, &self.log) else {
            return Vec::new();
        };
        let others = lead
            .follower_positions()
            .filter(|(_, position)| is_behind(log, position));
        others.map(|(broker, _)| broker).collect()
    }

    /// The leader epoch and the offset from which a follower needs batches. `None` if it must truncate first.
    pub fn follower_offset(&self, follower: i32) -> Option<(i32, Offset)> {
        let lead = self.leader_state().ok()?;
        let position = lead.position(follower)?;
        let agrees = divergence::find_divergence(self.log().ok()?, position).is_none();
        agrees.then_some((lead.epoch, position.end))
    }

    /// The log start offset that a follower has reported.
    pub fn follower_start(&self, follower: i32) -> Option<Offset> {
        Some(self.leader_state().ok()?.position(follower)?.start)
    }

    /// The next replication data for a follower, within the size limit unless a single batch is larger. `batches` were already
    /// read from [`Partition::follower_offset`].
    pub fn read_for_follower(
        &mut self,
        to: i32,
        max_bytes: usize,
        batches: Option<Bytes>,
    ) -> Option<PartitionData> {
        let (Role::Leader(lead), Ok(log)) = (&self.role, &self.log) else {
            return None;
        };
        let position = lead.position(to)?;
        let piece = PartitionData {
            epoch: lead.epoch,
            start: log.start_offset(),
            high_watermark: lead.high_watermark().unwrap_or(0),
            tombstone_horizon: log.tombstone_horizon(),
            ..PartitionData::default()
        };
        if let Some(step) = divergence::find_divergence(log, position) {
            return Some(PartitionData {
                action: step,
                ..piece
            });
        }
        let read = batches.map_or_else(
            || {
                log.reader()
                    .read(position.end, log.end_offset(), max_bytes, true)
            },
            Ok,
        );
        let step = ReplicaAction::Append(self.check_storage(read).ok()?);
        Some(PartitionData {
            action: step,
            ..piece
        })
    }

    /// See [`LeaderState::propose_isr`]. The first element is the leader epoch.
    pub fn propose_isr(
        &mut self,
        lag: Millis,
        now: Millis,
        is_live: impl Fn(i32) -> bool,
    ) -> Option<(i32, i64, BTreeMap<i32, i64>)> {
        let (Role::Leader(lead), Ok(log)) = (&mut self.role, &self.log) else {
            return None;
        };
        let checkpointed = match self.is_unflushed {
            true => log.end_offset(),
            false => log.checkpointed(),
        };
        // A follower that still has deleted records must not become a leader candidate.
        let outdated: Vec<_> = lead
            .follower_positions()
            .filter(|(_, position)| position.start < log.start_offset())
            .map(|(broker, _)| broker)
            .collect();
        let may_join = |broker| is_live(broker) && !outdated.contains(&broker);
        let (revision, isr) =
            lead.propose_isr(log.end_offset(), checkpointed, lag, now, may_join)?;
        Some((lead.epoch, revision, isr))
    }

    /// Whether an ISR change must clear the ELR and the unverified set before more is acknowledged.
    pub fn has_candidates_outside_isr(&self) -> bool {
        self.leader_state()
            .is_ok_and(LeaderState::has_candidates_outside_isr)
    }

    fn leader_state(&self) -> Result<&LeaderState, ErrorCode> {
        match &self.role {
            Role::Leader(lead) => Ok(lead),
            _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        }
    }

    /// Maps a log error to `KAFKA_STORAGE_ERROR`. Corruption or an unusable log takes the replica offline; a full disk does not.
    pub fn check_storage<T>(&mut self, result: Result<T, LogError>) -> Result<T, ErrorCode> {
        result.map_err(|error| {
            self.fail(Task::Storage, error);
            ErrorCode::KAFKA_STORAGE_ERROR
        })
    }

    /// Records an error, and takes the replica offline if the log is corrupt or unusable.
    fn fail(&mut self, task: Task, error: LogError) {
        self.errors.record(task, &error);
        let mut is_damage = error.is_damage();
        if planted!(CorruptReplicaStaysOnline) {
            is_damage = false;
        }
        if is_damage || self.log.as_ref().is_ok_and(|log| !log.is_usable()) {
            self.log = Err(error);
        }
    }
}

/// Whether a non-divergent follower is behind in its log end offset or log start offset.
fn is_behind(log: &Log, follower: &ReplicaPosition) -> bool {
    follower.end < log.end_offset() || follower.start < log.start_offset()
}

/// Appends replicated batches unchanged. Skips those already present, and stops at the first gap or epoch mismatch.
/// Those below `committed` were acknowledged without this replica.
pub fn append_as_follower(
    log: &mut Log,
    batches: &[u8],
    epoch: i32,
    committed: Offset,
    now: Millis,
) -> Result<(), LogError> {
    let mut rest = batches;
    while let Ok(batch) = Batch::parse(rest) {
        rest = &rest[batch.bytes.len()..];
        let header = &batch.header;
        let follows = header.leader_epoch >= log.last_epoch().unwrap_or(0);
        if header.last_offset() < log.end_offset() {
            continue;
        }
        // DeleteRecords can put the log start offset inside a batch. An empty log restarts at that batch, and the caller then
        // advances the start offset again.
        let mut restarts =
            header.count > 0 && header.base_offset < log.end_offset() && log.bytes() == 0;
        if planted!(RejectsPartlyDeletedBatch) {
            restarts = false;
        }
        if restarts {
            let horizon = log.tombstone_horizon();
            log.truncate_fully(header.base_offset, now)?;
            log.raise_tombstone_horizon(horizon)?;
        }
        // An empty batch from compaction can span offsets that are partly present here.
        let is_here = header.count == 0 && header.base_offset < log.end_offset();
        let rest_of_it = is_here.then(|| {
            let later = header.at(log.end_offset(), header.leader_epoch);
            later.spanning_to(header.last_offset()).empty_batch()
        });
        let rest_of_it = rest_of_it.as_deref().map(Batch::parse);
        let batch = rest_of_it.and_then(Result::ok).unwrap_or(batch);
        let header = &batch.header;
        if header.base_offset != log.end_offset() || !follows || header.leader_epoch > epoch {
            break;
        }
        log.append(&batch, header.leader_epoch, now)?;
        if header.last_offset() < committed {
            log.backdate_producer(header, now);
        }
    }
    Ok(())
}
