//! A local partition replica: its log, its role as leader or follower, and its delayed operations.

mod append;
mod lead;
mod limits;
mod look;
mod parted;
mod scrub;
#[cfg(test)]
mod tests;
mod waiting;

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use quorate_kafka::{Batch, ErrorCode};
use quorate_store::LogError;

use crate::clients::Ticket;
use crate::cluster::{Keepers, Piece, Position, Step};
use crate::log::{Clean, Compaction, Fetched, Flush, Found, Log, Retention};
use crate::planted::planted;
use crate::settings::TopicSettings;
use crate::{Millis, Offset};
use lead::Lead;
use limits::RecordLimits;

pub use waiting::{Place, Progress, Until, Waiting};

/// A topic that does not wait for fsync is flushed after this many bytes. That bounds the blocking sync of a segment roll.
const UNFLUSHED_BYTES: u64 = 4 << 20;

/// This broker's role for a partition.
#[derive(Clone, Debug)]
enum Role {
    /// No leader is known.
    Idle,
    /// It accepts produce requests.
    Leads(Lead),
    /// It replicates from the leader.
    Follows { leader: i32, epoch: i32 },
}

/// A partition replica on this broker.
pub struct Partition {
    /// The log, or the error that took it offline.
    log: Result<Log, LogError>,
    role: Role,
    /// The revision of the last partition state applied.
    revision: i64,
    /// The highest high watermark that any leader has reported.
    told: Offset,
    /// Local records below this offset are committed and identical on all replicas.
    settled: Offset,
    /// `max.message.bytes`.
    most_bytes: usize,
    /// The compaction policy of a compacted topic.
    compacts: Option<Compaction>,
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
    waiting: Waiting,
}

impl Partition {
    /// Creates a replica that has no role yet.
    pub fn new(log: Result<Log, LogError>) -> Self {
        Self {
            log,
            role: Role::Idle,
            revision: -1,
            told: 0,
            settled: 0,
            most_bytes: 0,
            compacts: None,
            segment_age: Millis::MAX,
            rolled_at: Millis::MIN,
            record_limits: RecordLimits::of(&TopicSettings::default()),
            is_unflushed: false,
            has_append_time: false,
            scrubbed: None,
            waiting: Waiting::default(),
        }
    }

    /// Applies the partition state from the metadata; `own` is this broker's id. Returns false if the revision is unchanged.
    pub fn assign(
        &mut self,
        own: i32,
        keepers: &Keepers,
        least: usize,
        settings: &TopicSettings,
    ) -> bool {
        if keepers.revision == self.revision {
            return false;
        }
        self.revision = keepers.revision;
        // Keep the high watermark, in case this broker leads again before it learns a newer one.
        let acknowledged = self.high_watermark().unwrap_or(0);
        self.told = self.told.max(acknowledged);
        self.settled = self.settled.max(acknowledged);
        self.most_bytes = settings.max_message_bytes;
        self.is_unflushed = settings.is_unflushed;
        self.has_append_time = settings.has_append_time;
        self.compacts = settings.compaction();
        self.segment_age = settings.segment_age();
        self.record_limits = RecordLimits::of(settings);
        if let Ok(log) = &mut self.log {
            log.divide(settings.segment_bytes);
        }
        let Keepers { leader, epoch, .. } = *keepers;
        match &mut self.role {
            Role::Leads(lead) if (leader, epoch) == (own, lead.epoch) => {
                lead.update(keepers, least);
            }
            role if leader == own => {
                let first = self.log.as_ref().map_or(0, Log::end);
                *role = Role::Leads(Lead::new(keepers, least, first));
            }
            role if leader == Keepers::NOBODY => *role = Role::Idle,
            role => *role = Role::Follows { leader, epoch },
        }
        true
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
        self.lead().map(|lead| lead.epoch)
    }

    /// The high watermark: records below it are committed and readable.
    ///
    /// # Errors
    /// This broker is not the leader, or has not established the high watermark yet. Clients then refresh their metadata.
    pub fn high_watermark(&self) -> Result<Offset, ErrorCode> {
        let known = self.lead()?.high_watermark();
        known.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// The read limit for a consumer at `from`. Until a new leader has established its high watermark, it serves reads below the
    /// last one that it learned as a follower.
    fn readable(&self, from: Offset) -> Result<Offset, ErrorCode> {
        // After an unclean election the leader may have less than was acknowledged.
        let told = self.told.min(self.log.as_ref().map_or(self.told, Log::end));
        match self.high_watermark() {
            Err(_) if self.lead().is_ok() && from < told => Ok(told),
            known => known,
        }
    }

    /// Whether the high watermark covers all records that earlier leaders acknowledged.
    pub fn is_settled(&self) -> bool {
        let lead = self.lead().ok();
        lead.is_some_and(|lead| lead.high_watermark() >= Some(lead.first()))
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
    pub fn wait(&mut self, end: Offset, until: Until, ticket: Ticket, place: Place) -> bool {
        let reached = match until {
            Until::OnDisk => self.log.as_ref().ok().map(|log| self.kept(log)),
            Until::Everywhere => self.high_watermark().ok(),
        };
        let waits = reached < Some(end);
        if waits {
            self.waiting.wait(end, until, ticket, place);
        }
        waits
    }

    /// Registers or removes a delayed fetch, which is woken when the high watermark advances.
    pub fn watch(&mut self, ticket: Ticket, watches: bool) {
        self.waiting.watch(ticket, watches);
    }

    /// Whether the topic acknowledges without an fsync.
    pub fn is_unflushed(&self) -> bool {
        self.is_unflushed
    }

    /// Whether some records need a flush before they can be acknowledged.
    pub fn wants_flush(&self) -> bool {
        let log = self.log.as_ref();
        log.is_ok_and(|log| self.kept(log) < log.end())
    }

    fn vouches(&self) -> bool {
        !self.is_unflushed && self.lead().is_ok_and(Lead::is_alone)
    }

    /// The offset up to which this replica counts toward acknowledgements.
    fn kept(&self, log: &Log) -> Offset {
        match self.is_unflushed {
            true => log.end(),
            false if self.vouches() => log.vouched(),
            false => log.flushed(),
        }
    }

    /// See [`Log::begin_flush`].
    pub fn begin_flush(&mut self) -> Option<Flush> {
        let vouches = self.vouches();
        let log = self.log.as_mut().ok()?;
        if self.is_unflushed && log.unflushed_bytes() < UNFLUSHED_BYTES {
            return None;
        }
        log.begin_flush(vouches)
    }

    /// See [`Log::end_flush`].
    pub fn end_flush(&mut self, flush: Flush, became: io::Result<()>) {
        if let Ok(log) = &mut self.log
            && let Err(error) = log.end_flush(flush, became)
        {
            self.log = Err(error);
        }
    }

    /// Advances the high watermark and returns the delayed operations that can complete.
    pub fn progress(&mut self) -> Progress {
        let flushed = match &self.log {
            Ok(log) if planted!(AcknowledgedBeforeFlush) => log.end(),
            Ok(log) => self.kept(log),
            Err(_) => return self.waiting.give_up(ErrorCode::KAFKA_STORAGE_ERROR),
        };
        let Role::Leads(lead) = &mut self.role else {
            return self.waiting.give_up(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        };
        let is_further = lead.advance(flushed);
        let everywhere = lead.high_watermark();
        self.waiting.end(flushed, everywhere, is_further)
    }

    /// [`Log::read`] up to the high watermark.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn read(
        &mut self,
        from: Offset,
        most: usize,
        at_least_one: bool,
    ) -> Result<Bytes, ErrorCode> {
        let limit = self.readable(from)?;
        let log = self.log()?;
        if from < log.start() || from > log.end() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let read = log.read(from, limit, most, at_least_one);
        self.judged(read)
    }

    /// [`Log::fetch`] up to the high watermark.
    ///
    /// # Errors
    /// This broker does not lead, the offset is out of range, or the log cannot be read.
    pub fn fetch(
        &mut self,
        from: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Fetched, ErrorCode> {
        let limit = self.readable(from)?;
        let log = self.log()?;
        if from < log.start() || from > log.end() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let fetched = log.fetch(from, limit, max_bytes, at_least_one);
        self.judged(fetched)
    }

    /// The first committed record with the largest timestamp.
    ///
    /// # Errors
    /// This broker does not lead, or the log cannot be read.
    pub fn find_max_timestamp(&mut self) -> Result<Option<Found>, ErrorCode> {
        let limit = self.high_watermark()?;
        // Usually the largest timestamp in the index belongs to a readable record.
        if let Some(found) = self.find(self.log()?.newest().max(0))? {
            return Ok(Some(found));
        }
        let max = self.log()?.max_timestamp(limit);
        self.judged(max)?.map_or(Ok(None), |time| self.find(time))
    }

    /// [`Log::find_by_timestamp`] among the committed records.
    ///
    /// # Errors
    /// The data cannot be read.
    pub fn find(&mut self, time: Millis) -> Result<Option<Found>, ErrorCode> {
        let limit = self.high_watermark()?;
        let found = self.log()?.find(time);
        let found = self.judged(found)?;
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
            if self.judged(rolled) == Ok(true) {
                self.rolled_at = now;
                return true;
            }
        }
        false
    }

    /// Applies retention on the leader. Followers adopt the leader's log start offset.
    pub fn retain(&mut self, keep: Retention, now: Millis) {
        if let (Ok(limit), Ok(log)) = (self.high_watermark(), &mut self.log) {
            let retained = log.retain(keep, limit, now);
            if !log.is_usable() {
                let _ = self.judged(retained);
            }
        }
    }

    /// [`Log::begin_clean`] on the committed records only. Each replica compacts independently.
    pub fn begin_clean(&mut self, now: Millis) -> Option<Clean> {
        let policy = self.compacts?;
        let limit = self.high_watermark().unwrap_or(self.settled);
        let begun = self.log.as_mut().ok()?.begin_clean(limit, policy, now);
        self.judged(begun).ok().flatten()
    }

    /// See [`Log::end_clean`].
    pub fn end_clean(&mut self, clean: Clean, became: Result<(), LogError>) -> Option<Clean> {
        let ended = self.log.as_mut().ok()?.end_clean(clean, became);
        self.judged(ended).ok().flatten()
    }

    /// [`Log::advance_start_offset`], at most to the high watermark.
    pub fn start_at(&mut self, start: Offset) {
        if let (Ok(limit), Ok(log)) = (self.high_watermark(), &mut self.log) {
            // On an I/O error the log start offset stays unchanged.
            let _ = log.start_at(start.min(limit));
        }
    }

    /// The low watermark: the smallest log start offset in the ISR.
    ///
    /// # Errors
    /// This broker is not the leader, or the log is offline.
    pub fn begins(&self) -> Result<Offset, ErrorCode> {
        let (lead, own) = (self.lead()?, self.log()?.start());
        Ok(lead.least_start().map_or(own, |least| least.min(own)))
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
            Role::Follows { leader, .. } => Some(leader),
            _ => None,
        }
    }

    /// This follower's position, to report to the leader.
    pub fn position(&self, topic: u128, index: i32) -> Option<Position> {
        let (Role::Follows { epoch, .. }, Ok(log)) = (&self.role, &self.log) else {
            return None;
        };
        Some(Position {
            topic,
            index,
            epoch: *epoch,
            revision: self.revision,
            start: log.start(),
            end: log.end(),
            last_epoch: log.last_epoch().unwrap_or(-1),
            flushed: log.flushed(),
            acknowledged: self.told,
            forgotten: log.forgotten(),
        })
    }

    /// Applies replication data from the leader. Returns whether a flush may be needed.
    pub fn take(&mut self, from: i32, piece: Piece, now: Millis) -> bool {
        let (Role::Follows { leader, epoch }, Ok(log)) = (&self.role, &mut self.log) else {
            return false;
        };
        if (from, piece.epoch) != (*leader, *epoch) {
            return false;
        }
        self.told = self.told.max(piece.acknowledged);
        // The leader sends batches only to a follower whose log is a prefix of its own.
        let agrees = matches!(piece.step, Step::Append(_));
        let taken = match piece.step {
            Step::Append(batches) => take_all(log, &batches, piece.epoch, now),
            Step::Cut(common) => parted::cut(log, &common, now),
            Step::BeginAnew(first) => {
                let begun = log.begin_anew(first, now);
                begun.and_then(|()| log.forget(piece.forgotten))
            }
        };
        let taken = taken.and_then(|()| log.start_at(piece.start.min(log.end())));
        if agrees {
            self.settled = self.settled.max(piece.acknowledged.min(log.end()));
        } else if log.end() < self.settled {
            // Acknowledged records were truncated. After an unclean election their offsets are used again.
            (self.told, self.settled) = (piece.acknowledged, log.end());
        }
        // A full disk is temporary: the follower fetches the data again.
        if !log.is_usable() {
            let _ = self.judged(taken);
        }
        true
    }

    /// Records a follower's position. Returns whether the leader has something to send it.
    pub fn hear(&mut self, from: i32, session: i64, mut position: Position, now: Millis) -> bool {
        let (Role::Leads(lead), Ok(log)) = (&mut self.role, &self.log) else {
            return false;
        };
        if position.epoch != lead.epoch {
            return false;
        }
        // The leader's config decides, because the follower may not have seen a config change yet.
        if self.is_unflushed {
            position.flushed = position.end;
        }
        let agrees = parted::parted(log, &position).is_none();
        // The high watermark travels with the next batch. Without one, it is sent when the follower repeats its position.
        let knows_less = Some(position.acknowledged) < lead.high_watermark();
        let lacks = !agrees || knows_less || lacks(log, &position);
        lead.hear(from, session, position, agrees, log.end(), now);
        lacks
    }

    /// The followers that are behind.
    pub fn behind(&self) -> Vec<i32> {
        let (Role::Leads(lead), Ok(log)) = (&self.role, &self.log) else {
            return Vec::new();
        };
        let others = lead.others().filter(|(_, position)| lacks(log, position));
        others.map(|(broker, _)| broker).collect()
    }

    /// The next replication data for a follower, within the size limit unless a single batch is larger.
    pub fn feed(&mut self, to: i32, most: usize) -> Option<Piece> {
        let (Role::Leads(lead), Ok(log)) = (&self.role, &self.log) else {
            return None;
        };
        let position = lead.position(to)?;
        let piece = Piece {
            epoch: lead.epoch,
            start: log.start(),
            acknowledged: lead.high_watermark().unwrap_or(0),
            forgotten: log.forgotten(),
            ..Piece::default()
        };
        if let Some(step) = parted::parted(log, position) {
            return Some(Piece { step, ..piece });
        }
        let read = log.read(position.end, log.end(), most, true);
        let step = Step::Append(self.judged(read).ok()?);
        Some(Piece { step, ..piece })
    }

    /// See [`LeaderState::propose_isr`]. The first element is the leader epoch.
    pub fn wish(
        &mut self,
        lag: Millis,
        now: Millis,
        is_live: impl Fn(i32) -> bool,
    ) -> Option<(i32, i64, BTreeMap<i32, i64>)> {
        let (Role::Leads(lead), Ok(log)) = (&mut self.role, &self.log) else {
            return None;
        };
        let vouched = match self.is_unflushed {
            true => log.end(),
            false => log.vouched(),
        };
        let (revision, in_sync) = lead.wish(log.end(), vouched, lag, now, is_live)?;
        Some((lead.epoch, revision, in_sync))
    }

    /// Whether an ISR change must clear the ELR and the unverified set before more is acknowledged.
    pub fn has_rivals(&self) -> bool {
        self.lead().is_ok_and(Lead::has_rivals)
    }

    fn lead(&self) -> Result<&Lead, ErrorCode> {
        match &self.role {
            Role::Leads(lead) => Ok(lead),
            _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        }
    }

    /// Maps a log error to `KAFKA_STORAGE_ERROR`. Corruption or an unusable log takes the replica offline; a full disk does not.
    fn judged<T>(&mut self, result: Result<T, LogError>) -> Result<T, ErrorCode> {
        result.map_err(|error| {
            let is_damage = error.is_damage() && !planted!(LivesWithDamage);
            if is_damage || self.log.as_ref().is_ok_and(|log| !log.is_usable()) {
                self.log = Err(error);
            }
            ErrorCode::KAFKA_STORAGE_ERROR
        })
    }
}

/// Whether a non-divergent follower is behind in its log end offset or log start offset.
fn lacks(log: &Log, follower: &Position) -> bool {
    follower.end < log.end() || follower.start < log.start()
}

/// Appends replicated batches unchanged. Skips those already present, and stops at the first gap or epoch mismatch.
fn take_all(log: &mut Log, batches: &[u8], epoch: i32, now: Millis) -> Result<(), LogError> {
    let mut rest = batches;
    while let Ok(batch) = Batch::first(rest) {
        rest = &rest[batch.bytes.len()..];
        let head = &batch.head;
        let follows = head.leader_epoch >= log.last_epoch().unwrap_or(0);
        if head.last_offset() < log.end() {
            continue;
        }
        // An empty batch from compaction can span offsets that are partly present here.
        let is_here = head.count == 0 && head.base_offset < log.end();
        let rest_of_it = is_here.then(|| {
            let later = head.at(log.end(), head.leader_epoch);
            later.up_to(head.last_offset()).hollow()
        });
        let rest_of_it = rest_of_it.as_deref().map(Batch::first);
        let batch = rest_of_it.and_then(Result::ok).unwrap_or(batch);
        let head = &batch.head;
        if head.base_offset != log.end() || !follows || head.leader_epoch > epoch {
            break;
        }
        log.append(&batch, head.leader_epoch, now)?;
    }
    Ok(())
}
