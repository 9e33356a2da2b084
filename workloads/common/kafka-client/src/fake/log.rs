//! A fake partition: its batches, producers and transactions.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{
    AbortedFilter, Batch, BatchHeader, ErrorCode, Marker, NO_PRODUCER, READ_COMMITTED, Record,
};

#[derive(Clone, Default)]
pub(super) struct Log {
    pub start: i64,
    batches: Vec<(BatchHeader, Bytes)>,
    /// The last batch of each producer.
    producers: BTreeMap<i64, BatchHeader>,
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, i64>,
    /// Aborted transactions, with the offsets of their markers.
    aborted: Vec<(AbortedTransaction, i64)>,
}

impl Log {
    pub fn end(&self, isolation: i8) -> i64 {
        match self.open.values().min() {
            Some(first) if isolation == READ_COMMITTED => *first,
            _ => self
                .batches
                .last()
                .map_or(0, |(header, _)| header.last_offset() + 1),
        }
    }

    pub fn push(&mut self, mut bytes: Vec<u8>) -> BatchHeader {
        let header = BatchHeader::read(&bytes)
            .expect("a batch")
            .at(self.end(0), 0);
        bytes[..16].copy_from_slice(&header.encoded_prefix());
        self.batches.push((header, bytes.into()));
        header
    }

    pub fn produce(&mut self, batch: &Batch<'_>) -> Result<i64, ErrorCode> {
        let new = &batch.header;
        if new.producer_id != NO_PRODUCER {
            let last = self
                .producers
                .get(&new.producer_id)
                .filter(|last| last.producer_epoch == new.producer_epoch);
            if let Some(last) = last.filter(|last| last.base_sequence == new.base_sequence) {
                return Ok(last.base_offset);
            }
            if new.base_sequence != last.map_or(0, |last| last.last_sequence() + 1) {
                return Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
            }
        }
        let header = self.push(batch.bytes.into());
        self.producers.insert(header.producer_id, header);
        if header.is_transactional() {
            self.open
                .entry(header.producer_id)
                .or_insert(header.base_offset);
        }
        Ok(header.base_offset)
    }

    pub fn end_transaction(&mut self, marker: Marker) {
        let (producer, offset) = (marker.producer, self.push(marker.batch(0)).base_offset);
        if let Some(first_offset) = self.open.remove(&producer).filter(|_| !marker.commits) {
            self.aborted.push((
                AbortedTransaction {
                    producer,
                    first_offset,
                },
                offset,
            ));
        }
    }

    fn batches_from(&self, offset: i64, isolation: i8) -> impl Iterator<Item = Batch<'_>> {
        let first = self
            .batches
            .partition_point(|(header, _)| header.last_offset() < offset);
        let end = self.end(isolation);
        let batches = self.batches[first..].iter().map(|(header, bytes)| Batch {
            header: *header,
            bytes,
        });
        batches.take_while(move |batch| batch.header.base_offset < end)
    }

    fn aborted_from(&self, offset: i64) -> Vec<AbortedTransaction> {
        let overlapping = self.aborted.iter().filter(|(_, marker)| *marker >= offset);
        overlapping.map(|(aborted, _)| aborted.clone()).collect()
    }

    pub fn fetch(
        &self,
        wanted: &FetchPartition,
        isolation: i8,
    ) -> Result<FetchedPartition, ErrorCode> {
        if !(self.start..=self.end(0)).contains(&wanted.offset) {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        let mut records = Vec::new();
        for batch in self.batches_from(wanted.offset, isolation) {
            if !records.is_empty() && records.len() + batch.bytes.len() > wanted.max_bytes as usize
            {
                break;
            }
            records.extend_from_slice(batch.bytes);
        }
        Ok(FetchedPartition {
            index: wanted.index,
            high_watermark: self.end(0),
            last_stable: self.end(READ_COMMITTED),
            aborted: (isolation == READ_COMMITTED).then(|| self.aborted_from(wanted.offset)),
            records: (!records.is_empty()).then(|| records.into()),
            ..FetchedPartition::default()
        })
    }

    pub fn offset_at(&self, timestamp: i64, isolation: i8) -> i64 {
        match timestamp {
            ListOffsetsPartition::EARLIEST => self.start,
            ListOffsetsPartition::LATEST => self.end(isolation),
            _ => self
                .committed()
                .find(|it| it.timestamp >= timestamp)
                .map_or(-1, |it| it.offset),
        }
    }

    pub fn committed(&self) -> impl Iterator<Item = Record<'_>> {
        let mut filter = AbortedFilter::new(self.aborted_from(self.start));
        let batches = self
            .batches_from(self.start, READ_COMMITTED)
            .filter(move |batch| filter.is_visible(batch));
        batches.flat_map(|batch| batch.records().flatten())
    }
}
