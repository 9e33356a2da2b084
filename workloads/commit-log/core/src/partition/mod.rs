//! A partition on this broker: its log, what the broker is to it, and who waits for it.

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

/// Where nobody waits for the disk so much is flushed at a time: the end of a segment waits for the rest, and all else with it.
const UNFLUSHED_BYTES: u64 = 4 << 20;

/// What a broker is to a partition that it keeps.
#[derive(Clone, Debug)]
enum Role {
    /// Nobody leads it, as far as this broker knows.
    Idle,
    /// It takes records.
    Leads(Lead),
    /// It gets them from the leader.
    Follows { leader: i32, epoch: i32 },
}

/// See the module.
pub struct Partition {
    /// Or why it cannot be used.
    log: Result<Log, LogError>,
    role: Role,
    /// The latest that the cluster has said of it.
    revision: i64,
    /// Everything below is acknowledged, as leaders have told.
    told: Offset,
    /// Everything below is acknowledged, and the same here as everywhere.
    settled: Offset,
    /// The largest batch.
    most_bytes: usize,
    /// The compaction policy of a compacted topic.
    compacts: Option<Compaction>,
    /// `segment.ms`.
    segment_age: Millis,
    /// When a segment was last closed for its age.
    rolled_at: Millis,
    record_limits: RecordLimits,
    /// Whether a replica has a record when it has written it, flushed or not.
    is_unflushed: bool,
    /// Whether records get the time at which they are appended.
    has_append_time: bool,
    /// When all that it has was verified last.
    scrubbed: Option<Millis>,
    waiting: Waiting,
}

impl Partition {
    /// One of which the cluster has said nothing yet.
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

    /// The cluster says who keeps and leads it; this broker has the number `own`. False if it has said so before.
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
        // It may lead again before it knows more.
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

    /// The cluster does not count on this broker any more.
    pub fn resign(&mut self) {
        self.role = Role::Idle;
        self.revision = -1;
    }

    /// Begins anew with a log that has nothing, in place of one that is damaged.
    pub fn replace_log(&mut self, log: Result<Log, LogError>) {
        self.log = log;
    }

    /// The leader's epoch, if it is this broker that leads.
    ///
    /// # Errors
    /// It is not.
    pub fn epoch(&self) -> Result<i32, ErrorCode> {
        self.lead().map(|lead| lead.epoch)
    }

    /// Everything below is acknowledged, and can be read.
    ///
    /// # Errors
    /// This broker does not lead, or does not know yet how far its predecessor had come: clients look for the leader again.
    pub fn high_watermark(&self) -> Result<Offset, ErrorCode> {
        let known = self.lead()?.high_watermark();
        known.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// Up to where somebody can read who is at an offset. A new leader that does not know yet how far its predecessor had come may have
    /// heard that from it, in part: whoever is behind that need not wait.
    fn readable(&self, from: Offset) -> Result<Offset, ErrorCode> {
        // After an unclean election the leader may have less than was acknowledged.
        let told = self.told.min(self.log.as_ref().map_or(self.told, Log::end));
        match self.high_watermark() {
            Err(_) if self.lead().is_ok() && from < told => Ok(told),
            known => known,
        }
    }

    /// Whether everything can be read that was acknowledged by an earlier leader.
    pub fn is_settled(&self) -> bool {
        let lead = self.lead().ok();
        lead.is_some_and(|lead| lead.high_watermark() >= Some(lead.first()))
    }

    /// Its log.
    ///
    /// # Errors
    /// It cannot be used.
    pub fn log(&self) -> Result<&Log, ErrorCode> {
        self.log
            .as_ref()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)
    }

    /// Why it cannot be used.
    pub fn fault(&self) -> Option<&LogError> {
        self.log.as_ref().err()
    }

    /// That a client which knows this epoch of the leader knows the right one; -1: it does not say.
    ///
    /// # Errors
    /// It does not, or this broker does not lead.
    pub fn check_epoch(&self, epoch: i32) -> Result<(), ErrorCode> {
        let own = self.epoch();
        match epoch {
            -1 => own.map(drop),
            _ if own.is_ok_and(|own| epoch < own) => Err(ErrorCode::FENCED_LEADER_EPOCH),
            _ if own.is_ok_and(|own| epoch > own) => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ => own.map(drop),
        }
    }

    /// Has somebody wait until everything below `end` is safe; false if it is.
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

    /// Has somebody look again when there is more to read; or no longer.
    pub fn watch(&mut self, ticket: Ticket, watches: bool) {
        self.waiting.watch(ticket, watches);
    }

    /// Whether nobody waits for a disk.
    pub fn is_unflushed(&self) -> bool {
        self.is_unflushed
    }

    /// Whether it has something that does not count as kept before a flush.
    pub fn wants_flush(&self) -> bool {
        let log = self.log.as_ref();
        log.is_ok_and(|log| self.kept(log) < log.end())
    }

    fn vouches(&self) -> bool {
        !self.is_unflushed && self.lead().is_ok_and(Lead::is_alone)
    }

    /// Everything below counts as kept here.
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

    /// Looks again how far everything is safe, and whose wait is over.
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

    /// See [`Log::read`]; what is not acknowledged is not read.
    ///
    /// # Errors
    /// It cannot be read.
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

    /// See [`Log::find`]; what is not acknowledged is not found.
    ///
    /// # Errors
    /// It cannot be read.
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

    /// See [`Log::retain`]. Followers keep what their leader does.
    pub fn retain(&mut self, keep: Retention, now: Millis) {
        if let (Ok(limit), Ok(log)) = (self.high_watermark(), &mut self.log) {
            let retained = log.retain(keep, limit, now);
            if !log.is_usable() {
                let _ = self.judged(retained);
            }
        }
    }

    /// See [`Log::begin_clean`]; what is not acknowledged stays, and supersedes nothing. Each replica does that for itself.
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

    /// See [`Log::start_at`]; what is not acknowledged stays.
    pub fn start_at(&mut self, start: Offset) {
        if let (Ok(limit), Ok(log)) = (self.high_watermark(), &mut self.log) {
            // If the disk refuses, the log begins where it did.
            let _ = log.start_at(start.min(limit));
        }
    }

    /// The least offset that any replica in sync may still serve.
    ///
    /// # Errors
    /// This broker does not lead, or cannot use its log.
    pub fn begins(&self) -> Result<Offset, ErrorCode> {
        let (lead, own) = (self.lead()?, self.log()?.start());
        Ok(lead.least_start().map_or(own, |least| least.min(own)))
    }

    /// Ends it, so that the next start is quick.
    ///
    /// # Errors
    /// The disk refused.
    pub fn close(self) -> Result<(), LogError> {
        self.log?.close()
    }

    /// The broker that this one follows.
    pub fn leader(&self) -> Option<i32> {
        match self.role {
            Role::Follows { leader, .. } => Some(leader),
            _ => None,
        }
    }

    /// How far this follower is, for the leader.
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

    /// Takes what the leader has sent; whether there may be something to flush.
    pub fn take(&mut self, from: i32, piece: Piece, now: Millis) -> bool {
        let (Role::Follows { leader, epoch }, Ok(log)) = (&self.role, &mut self.log) else {
            return false;
        };
        if (from, piece.epoch) != (*leader, *epoch) {
            return false;
        }
        self.told = self.told.max(piece.acknowledged);
        // A leader sends more only to who has nothing that it lacks.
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
        // A disk that is only full will have room again, and the leader is asked again.
        if !log.is_usable() {
            let _ = self.judged(taken);
        }
        true
    }

    /// Hears how far a follower is. Whether it lacks something.
    pub fn hear(&mut self, from: i32, session: i64, mut position: Position, now: Millis) -> bool {
        let (Role::Leads(lead), Ok(log)) = (&mut self.role, &self.log) else {
            return false;
        };
        if position.epoch != lead.epoch {
            return false;
        }
        // It is the leader who promises, and a follower may not know yet what.
        if self.is_unflushed {
            position.flushed = position.end;
        }
        let agrees = parted::parted(log, &position).is_none();
        // What is acknowledged comes with what follows; if nothing does, it is told when the follower repeats itself.
        let knows_less = Some(position.acknowledged) < lead.high_watermark();
        let lacks = !agrees || knows_less || lacks(log, &position);
        lead.hear(from, session, position, agrees, log.end(), now);
        lacks
    }

    /// The followers that lack something.
    pub fn behind(&self) -> Vec<i32> {
        let (Role::Leads(lead), Ok(log)) = (&self.role, &self.log) else {
            return Vec::new();
        };
        let others = lead.others().filter(|(_, position)| lacks(log, position));
        others.map(|(broker, _)| broker).collect()
    }

    /// What a follower lacks, no more than `most` bytes of it if no batch is larger.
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

    /// See [`Lead::wish`].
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

    /// Whether the group is to say, before anything is acknowledged, that it counts on nobody who would lack it.
    pub fn has_rivals(&self) -> bool {
        self.lead().is_ok_and(Lead::has_rivals)
    }

    fn lead(&self) -> Result<&Lead, ErrorCode> {
        match &self.role {
            Role::Leads(lead) => Ok(lead),
            _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        }
    }

    /// What is damaged must not be served: the partition is out of use from now on. A disk that is only full ends nothing.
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

/// Whether a follower whose log agrees with this one has less of it.
fn lacks(log: &Log, follower: &Position) -> bool {
    follower.end < log.end() || follower.start < log.start()
}

/// Appends the batches that come next, as they are. What is here already is passed over, and what does not fit ends it.
fn take_all(log: &mut Log, batches: &[u8], epoch: i32, now: Millis) -> Result<(), LogError> {
    let mut rest = batches;
    while let Ok(batch) = Batch::first(rest) {
        rest = &rest[batch.bytes.len()..];
        let head = &batch.head;
        let follows = head.leader_epoch >= log.last_epoch().unwrap_or(0);
        if head.last_offset() < log.end() {
            continue;
        }
        // Where no record is left a batch stands for several, of which some may be here.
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
