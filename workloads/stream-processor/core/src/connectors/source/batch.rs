//! The result of one read from one partition.

use quorate_stream_processor_operators::{Change, eval_millis};
use quorate_stream_sql::Source;

use super::FAR_AHEAD_MS;
use crate::connectors::dead_letter::BadRecord;

pub(in crate::connectors) struct ReadBatch {
    pub changes: Vec<Change>,
    pub bad_records: Vec<BadRecord>,
    /// How many more rows it takes. The rows of one record stay together.
    pub room: usize,
    /// Whether a source skips a bad record instead of stopping before it.
    pub has_dead_letters: bool,
    /// Whether all workers understand the log position of a Debezium event.
    pub may_send_log_positions: bool,
    pub now: i64,
    /// The encoded size of its Kafka records, and the timestamp of the last.
    pub bytes: usize,
    pub timestamp: Option<i64>,
}

impl ReadBatch {
    pub fn new(room: usize, has_dead_letters: bool, now: i64) -> Self {
        Self {
            changes: Vec::new(),
            bad_records: Vec::new(),
            room,
            has_dead_letters,
            may_send_log_positions: false,
            now,
            bytes: 0,
            timestamp: None,
        }
    }

    /// Takes the changes of one record and advances its partition's watermark. If a change has no
    /// valid event time, neither happens. `timestamp` is that of the record.
    pub fn push(
        &mut self,
        source: &Source,
        changes: &mut Vec<Change>,
        timestamp: i64,
        watermark: &mut i64,
    ) -> Result<(), String> {
        let mut next = *watermark;
        for change in &mut *changes {
            self.apply_time(source, change, timestamp, &mut next)?;
        }
        self.room = if next > *watermark && source.watermark_on_event {
            0
        } else {
            self.room.saturating_sub(changes.len().max(1))
        };
        *watermark = next;
        self.changes.append(changes);
        Ok(())
    }

    fn apply_time(
        &self,
        source: &Source,
        change: &mut Change,
        timestamp: i64,
        watermark: &mut i64,
    ) -> Result<(), String> {
        if let Some(expression) = &source.watermark {
            let time = |expression| {
                eval_millis(expression, &change.row, self.now).map_err(|error| error.0)
            };
            let event_time = source
                .event_time
                .as_ref()
                .expect("a watermark has an event time");
            let next = time(expression)?;
            if let Some(limit) = source.future_limit_ms()
                && next.max(time(event_time)?) > Some(self.now + limit)
            {
                return Err("its time is further ahead of the clock than \
                            'scan.watermark.max-future' allows, which is a day by default"
                    .into());
            }
            if change.is_deletion() {
                // A tombstone has only its key and metadata, so it may lack an event time.
                let reached = Some(*watermark).filter(|it| *it <= self.now + FAR_AHEAD_MS);
                let estimate = reached.map_or(timestamp, |it| it.max(timestamp));
                let deleted_at = time(event_time)?.unwrap_or(estimate);
                change.set_deletion_time(deleted_at);
            } else if next.is_none() && time(event_time)?.is_none() {
                return Err("the event time is NULL".into());
            }
            if let Some(next) = next.filter(|next| next > watermark) {
                *watermark = next;
            }
        }
        Ok(())
    }

    /// Adds a bad record, and returns whether the source moves past it.
    pub fn reject(&mut self, mut record: BadRecord) -> bool {
        record.blocks &= !self.has_dead_letters || !record.can_be_skipped();
        let skips = !record.blocks;
        self.room = if skips { self.room - 1 } else { 0 };
        self.bad_records.push(record);
        skips
    }
}
