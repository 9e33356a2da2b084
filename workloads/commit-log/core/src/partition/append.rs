//! A partition leader's append path: validates and appends a producer's batch.

use quorate_kafka::{Batch, BatchError, ErrorCode};

use super::{Acks, Partition};
use crate::log::MAX_DECOMPRESSED_BYTES;
use crate::planted::planted;
use crate::{Millis, Offset};

/// Limit on a decompressed record of a compacted topic. Compaction holds it in several copies.
const MAX_COMPACTED_RECORD_BYTES: usize = 16 << 20;

impl Partition {
    /// Appends a producer's batch and returns its base offset and end offset. A duplicate from an idempotent producer returns the
    /// original offsets. With `acks=all`, nothing is appended while the ISR is below its minimum.
    ///
    /// # Errors
    /// The batch is invalid, this broker is not the leader, the ISR is too small, or an I/O error occurred.
    pub fn append(
        &mut self,
        records: &[u8],
        until: Acks,
        now: Millis,
    ) -> Result<(Offset, Offset), ErrorCode> {
        let lead = self.leader_state()?;
        let (epoch, has_enough) = (lead.epoch, lead.has_min_isr());
        let append_time = self.append_time(now);
        let log = self
            .log
            .as_mut()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        let batch = Batch::parse(records).map_err(|bad| match bad {
            BatchError::Magic(_) => ErrorCode::INVALID_RECORD,
            _ => ErrorCode::CORRUPT_MESSAGE,
        })?;
        let header = &batch.header;
        let is_one = batch.bytes.len() == records.len() && batch.is_well_formed();
        if !is_one || header.is_control() {
            return Err(ErrorCode::INVALID_RECORD);
        }
        if records.len() > self.max_message_bytes {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }
        if self.compaction.is_some() {
            let (keyless, largest) = inspect_records(&batch);
            if !keyless.is_empty() {
                return Err(ErrorCode::INVALID_RECORD);
            }
            if largest > self.max_message_bytes.max(MAX_COMPACTED_RECORD_BYTES) {
                return Err(ErrorCode::MESSAGE_TOO_LARGE);
            }
        }
        if until == Acks::All && !has_enough {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }
        let mut duplicate = log.check_sequence(header);
        if planted!(ProducerStateLost) && log.last_epoch() != Some(epoch) {
            duplicate = Ok(None);
        }
        if let Some(last) = duplicate? {
            return Ok((last - i64::from(header.last_offset_delta), last + 1));
        }
        // Only the transaction's own batches may follow while it is open.
        if log
            .open_transaction(header.producer_id)
            .is_some_and(|open| !header.is_transactional() || open != header.producer_epoch)
        {
            return Err(ErrorCode::INVALID_TXN_STATE);
        }
        let rewritten = match append_time {
            Some(time) => Some(batch.with_log_append_time(time)),
            None => fill_max_timestamp(&batch, now),
        };
        let rewritten = rewritten.as_deref().map(Batch::parse).and_then(Result::ok);
        let appended = log.append(&rewritten.unwrap_or(batch), epoch, now);
        let end = log.end_offset();
        self.check_storage(appended).map(|first| (first, end))
    }

    /// The indexes of the records that caused [`ErrorCode::INVALID_RECORD`]: a compacted topic rejects records without a key.
    pub fn invalid_records(&self, records: &[u8]) -> Vec<i32> {
        let batch = Batch::parse(records).ok();
        let batch = batch.filter(|_| self.compaction.is_some());
        batch.map_or_else(Vec::new, |batch| inspect_records(&batch).0)
    }

    /// The log append time, if the topic uses `LogAppendTime`.
    pub fn append_time(&self, now: Millis) -> Option<Millis> {
        self.has_append_time.then_some(now)
    }
}

/// A copy of the batch with its max timestamp filled in, if the header lacks it. Some clients leave that to the broker, and
/// retention would delete such a batch at once.
fn fill_max_timestamp(batch: &Batch<'_>, now: Millis) -> Option<Vec<u8>> {
    if batch.header.max_timestamp >= batch.header.base_timestamp.max(0) {
        return None;
    }
    let mut newest = -1;
    batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
        newest = record.timestamp.max(newest)
    });
    Some(batch.with_max_timestamp(if newest < 0 { now } else { newest }))
}

/// The indexes of the records without a key, and the size of the largest record.
fn inspect_records(batch: &Batch<'_>) -> (Vec<i32>, usize) {
    let mut largest = 0;
    let (mut keyless, mut record_index) = (Vec::new(), 0);
    batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, encoded| {
        largest = largest.max(encoded.len());
        if record.key.is_none() {
            keyless.push(record_index);
        }
        record_index += 1;
    });
    (keyless, largest)
}
