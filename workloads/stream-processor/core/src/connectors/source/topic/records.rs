//! Decodes the fetched records of a topic, for a batch or ahead of a merge.

use quorate_kafka_client::Consumed;
use quorate_stream_processor_operators::ChangeKind;
use quorate_stream_processor_operators::formats::FormatError;
use quorate_stream_sql::{KafkaTable, Source};

use super::{PartitionState, TopicReader};
use crate::connectors::dead_letter::BadRecord;
use crate::connectors::registry::Registry;
use crate::connectors::source::batch::ReadBatch;
use crate::connectors::source::decoder::DecodeError;
use crate::connectors::source::read_ahead::{MergeBy, ReadAhead};
use crate::connectors::source::reader::MergedReader;

/// How long a fetch proves that a partition has no backlog. After a pause or a network fault, the
/// partitions of the first leader to answer must not run ahead of the others.
const CAUGHT_UP_MS: i64 = 5000;

impl TopicReader {
    /// Fills the batch from one partition. With `ahead`, each record moves on from the batch to the
    /// partition's read-ahead, until that has the given size.
    pub(super) fn decode(
        &mut self,
        index: i32,
        source: &Source,
        registry: &mut Registry,
        batch: &mut ReadBatch,
        ahead: Option<(MergeBy, usize)>,
    ) {
        let state = self.partitions.get_mut(&index).expect("it is assigned");
        let reader = self.consumer.partition_mut(index).expect("it is assigned");
        if batch.may_send_log_positions {
            self.decoder.enable_log_positions();
        }
        let mut changes = Vec::new();
        let mut decode =
            |consumed: Consumed<'_>, state: &mut PartitionState, batch: &mut ReadBatch| {
                let (record, encoded) = match consumed {
                    _ if batch.room == 0 => return false,
                    Consumed::Record(record, encoded) => (record, encoded),
                    Consumed::Unreadable { offset, reason } => {
                        return batch.reject(BadRecord {
                            reason: BadRecord::UNREADABLE,
                            ..BadRecord::new(&self.topic, index, offset, reason.into())
                        });
                    }
                };
                state.timestamp = Some(record.timestamp);
                batch.timestamp = state.timestamp;
                batch.bytes += encoded.len();
                changes.clear();
                let decoded = self.decoder.decode(
                    (&self.topic, index),
                    &record,
                    encoded,
                    &registry.schemas,
                    &mut changes,
                );
                if let Some(schema) = self.decoder.take_schema_columns()
                    && let Some(name) =
                        state
                            .columns
                            .find_dropped(&self.required_columns, schema, record.offset)
                {
                    let error = format!("earlier events have `{name}`, but this one does not");
                    return batch.reject(BadRecord {
                        reason: BadRecord::DROPPED_COLUMN,
                        ..BadRecord::new(&self.topic, index, record.offset, error)
                    });
                }
                if changes
                    .last()
                    .is_some_and(|it| it.kind == ChangeKind::Truncate)
                {
                    // The record is read again once the partitions are known.
                    let Some(partitions) = self.discovered else {
                        return false;
                    };
                    if let Err(error) = check_truncate(&self.options.table, partitions) {
                        return batch.reject(BadRecord {
                            reason: BadRecord::TRUNCATE,
                            ..BadRecord::new(&self.topic, index, record.offset, error.into())
                        });
                    }
                }
                let watermark = state.watermark;
                let pushed = decoded.and_then(|ignored| {
                    batch
                        .push(source, &mut changes, record.timestamp, &mut state.watermark)
                        .map_err(|error| self.decoder.invalid_time(error))?;
                    Ok(ignored)
                });
                if state.watermark > watermark {
                    state.watermark_offset = Some(record.offset);
                }
                let bad_record = |error, blocks| BadRecord {
                    key: record.key.map(Vec::from),
                    value: record.value.map(Vec::from),
                    blocks,
                    ..BadRecord::new(&self.topic, index, record.offset, error)
                };
                match pushed {
                    Ok(ignored) => {
                        batch.bad_records.extend(ignored.map(|error| BadRecord {
                            reason: BadRecord::PARTIAL,
                            ..bad_record(error, false)
                        }));
                        true
                    }
                    Err(DecodeError {
                        error: FormatError::Pending(request),
                        ..
                    }) => {
                        registry.request(&request);
                        self.awaited_schema = Some(request);
                        false
                    }
                    Err(DecodeError {
                        error: FormatError::Invalid(error),
                        is_ignored,
                    }) => batch.reject(bad_record(error, !is_ignored)),
                }
            };
        reader.consume(|consumed| {
            let Some((by, max_bytes)) = ahead else {
                return decode(consumed, state, batch);
            };
            if !state.ahead.has_room(max_bytes) {
                return false;
            }
            let before = state.decoding_cursor(match &consumed {
                Consumed::Record(record, _) => record.offset,
                Consumed::Unreadable { offset, .. } => *offset,
            });
            (batch.room, batch.bytes, batch.timestamp) = (1, 0, None);
            let is_consumed = decode(consumed, state, batch);
            if batch.room == 0 {
                state.ahead.push(before, batch, source, by);
            }
            is_consumed
        });
        if reader.lag() == 0 {
            state.timestamp = None;
        }
    }
}

/// A truncate deletes exactly the right rows only if it is ordered with all other events of its table.
fn check_truncate(table: &KafkaTable, partitions: usize) -> Result<(), &'static str> {
    if table
        .debezium
        .as_ref()
        .is_none_or(|it| it.primary_key.is_empty())
    {
        Err("the table has no PRIMARY KEY, so the job does not know its rows")
    } else if partitions > 1 || table.topics.len() > 1 {
        Err("the table has several partitions, so the job cannot tell which rows are older")
    } else {
        Ok(())
    }
}

impl MergedReader for TopicReader {
    fn read_ahead(
        &mut self,
        source: &Source,
        by: MergeBy,
        registry: &mut Registry,
        scratch: &mut ReadBatch,
        max_bytes: usize,
    ) {
        self.awaited_schema
            .take_if(|request| !registry.pending.contains_key(request));
        let share = max_bytes / self.partitions.len().max(1);
        for index in Vec::from_iter(self.partitions.keys().copied()) {
            let reader = self.consumer.partition(index).expect("it is assigned");
            if self.awaited_schema.is_none()
                && reader.is_readable()
                && self.partitions[&index].ahead.has_room(share)
            {
                self.decode(index, source, registry, scratch, Some((by, share)));
            }
        }
    }

    fn decoded_until(&self, now: i64) -> i64 {
        if self.discovered.is_none() && !self.consumer.is_topic_missing() {
            return i64::MIN;
        }
        let behind = self
            .readers()
            .filter(|(.., reader)| !reader.is_caught_up(now - CAUGHT_UP_MS));
        let times = behind.map(|(_, state, _)| state.ahead.time);
        times.min().unwrap_or(i64::MAX)
    }

    fn decoded(&mut self) -> Vec<&mut ReadAhead> {
        let all = self.partitions.values_mut().map(|state| &mut state.ahead);
        all.filter(|ahead| !ahead.records.is_empty()).collect()
    }
}
