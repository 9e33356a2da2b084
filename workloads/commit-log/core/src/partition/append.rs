//! The leader's append path: validates and appends a producer's batch.

use quorate_kafka::{BadBatch, Batch, ErrorCode};

use super::{Partition, Until};
use crate::log::MOST_UNPACKED;
use crate::planted::planted;
use crate::{Millis, Offset};

impl Partition {
    /// Appends a producer's batch and returns its base offset and end offset. A duplicate from an idempotent producer returns the
    /// original offsets. With `acks=all`, nothing is appended while the ISR is below its minimum.
    ///
    /// # Errors
    /// The batch is invalid, this broker is not the leader, the ISR is too small, or an I/O error occurred.
    pub fn append(
        &mut self,
        records: &[u8],
        until: Until,
        now: Millis,
    ) -> Result<(Offset, Offset), ErrorCode> {
        let lead = self.lead()?;
        let (epoch, has_enough) = (lead.epoch, lead.has_enough());
        let append_time = self.append_time(now);
        let log = self
            .log
            .as_mut()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        let batch = Batch::first(records).map_err(|bad| match bad {
            BadBatch::Magic(_) => ErrorCode::INVALID_RECORD,
            _ => ErrorCode::CORRUPT_MESSAGE,
        })?;
        let head = &batch.head;
        let is_one = batch.bytes.len() == records.len() && batch.is_sound();
        if !is_one || head.is_control() || head.is_transactional() {
            return Err(ErrorCode::INVALID_RECORD);
        }
        if records.len() > self.most_bytes {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }
        if self.compacts.is_some() && !keyless(&batch).is_empty() {
            return Err(ErrorCode::INVALID_RECORD);
        }
        if until == Until::Everywhere && !has_enough {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }
        let is_forgotten = planted!(ProducersForgotten) && log.last_epoch() != Some(epoch);
        if !is_forgotten && let Some(last) = log.check_sequence(head)? {
            return Ok((last - i64::from(head.last_delta), last + 1));
        }
        let anew = match append_time {
            Some(time) => Some(batch.appended_at(time)),
            None => dated(&batch, now),
        };
        let anew = anew.as_deref().map(Batch::first).and_then(Result::ok);
        let appended = log.append(&anew.unwrap_or(batch), epoch, now);
        let end = log.end();
        self.judged(appended).map(|first| (first, end))
    }

    /// The indexes of the records that caused [`ErrorCode::INVALID_RECORD`]: a compacted topic rejects records without a key.
    pub fn blamed(&self, records: &[u8]) -> Vec<i32> {
        let batch = Batch::first(records).ok();
        let batch = batch.filter(|_| self.compacts.is_some());
        batch.map_or_else(Vec::new, |batch| keyless(&batch))
    }

    /// The log append time, if the topic uses `LogAppendTime`.
    pub fn append_time(&self, now: Millis) -> Option<Millis> {
        self.has_append_time.then_some(now)
    }
}

/// A copy of the batch with its max timestamp filled in, if the header lacks it. Some clients leave that to the broker, and
/// retention would delete such a batch at once.
fn dated(batch: &Batch<'_>, now: Millis) -> Option<Vec<u8>> {
    if batch.head.newest_timestamp >= batch.head.base_timestamp.max(0) {
        return None;
    }
    let mut newest = -1;
    batch.each(MOST_UNPACKED, |record, _| {
        newest = record.timestamp.max(newest)
    });
    Some(batch.with_newest(if newest < 0 { now } else { newest }))
}

/// The indexes of the records without a key.
fn keyless(batch: &Batch<'_>) -> Vec<i32> {
    let (mut keyless, mut place) = (Vec::new(), 0);
    batch.each(MOST_UNPACKED, |record, _| {
        if record.key.is_none() {
            keyless.push(place);
        }
        place += 1;
    });
    keyless
}
