//! Per-record limits of a topic: timestamps (KIP-937) and decompressed size.

use std::ops::RangeInclusive;

use quorate_kafka::{Batch, BatchHeader, ErrorCode};

use super::Partition;
use crate::Millis;
use crate::log::MAX_DECOMPRESSED_BYTES;
use crate::settings::TopicSettings;
use crate::topic_configs::TIMESTAMP_AFTER_MAX_MS;

const NO_TIMESTAMP: Millis = -1;

/// The limits, from the topic's configs.
#[derive(Clone, Copy, Debug)]
pub struct RecordLimits {
    max_before: Option<Millis>,
    max_after: Millis,
    max_decompressed: Option<usize>,
}

impl RecordLimits {
    /// Reads them from a topic's settings.
    pub fn of(settings: &TopicSettings) -> Self {
        Self {
            max_before: settings
                .number("message.timestamp.before.max.ms")
                .filter(|ms| *ms < Millis::MAX),
            max_after: settings
                .number("message.timestamp.after.max.ms")
                .unwrap_or(TIMESTAMP_AFTER_MAX_MS),
            max_decompressed: settings
                .number("max.decompressed.message.bytes")
                .filter(|bytes| *bytes < MAX_DECOMPRESSED_BYTES),
        }
    }
}

impl Partition {
    /// Checks a producer's batch against the limits. The current time is somewhere in `now`. A malformed batch passes, and
    /// [`Partition::append`] rejects it.
    ///
    /// # Errors
    /// This broker does not lead, or a record exceeds a limit.
    pub fn check_limits(
        &self,
        records: &[u8],
        now: RangeInclusive<Millis>,
    ) -> Result<(), ErrorCode> {
        self.leader_state()?;
        let (Ok(header), limits) = (BatchHeader::read(records), self.record_limits) else {
            return Ok(());
        };
        let earliest = limits
            .max_before
            .map_or(Millis::MIN, |ms| now.start().saturating_sub(ms));
        let valid = earliest..=now.end().saturating_add(limits.max_after);
        let is_timely =
            |time| self.has_append_time || time == NO_TIMESTAMP || valid.contains(&time);
        let max_bytes = limits.max_decompressed.filter(|_| header.is_compressed());
        // Retention goes by the header. The records are read only if the header has no maximum, or another limit is set.
        let has_maximum = header.max_timestamp >= header.base_timestamp.max(0);
        let mut are_timely = is_timely(header.max_timestamp);
        if are_timely && has_maximum && limits.max_before.is_none() && max_bytes.is_none() {
            return Ok(());
        }
        let Ok(batch) = Batch::parse(records) else {
            return Ok(());
        };
        let mut largest = 0;
        let is_read = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, bytes| {
            are_timely &= is_timely(record.timestamp);
            largest = largest.max(bytes.len());
        });
        if max_bytes.is_some_and(|max| !is_read || largest > max) {
            return Err(ErrorCode::INVALID_RECORD);
        }
        are_timely.then_some(()).ok_or(ErrorCode::INVALID_TIMESTAMP)
    }
}
