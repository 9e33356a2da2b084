//! A partition's idempotent producer state: deduplicates retried batches and detects sequence gaps.

use std::collections::BTreeMap;

use quorate_kafka::{BatchHeader, ErrorCode, NO_PRODUCER};

use crate::{Millis, Offset};

/// Batches remembered per idempotent producer. Kafka clients keep at most this many in flight.
const BATCHES_PER_PRODUCER: usize = 5;
/// `producer.id.expiration.ms`: an idle producer's state is dropped after this time.
const PRODUCER_ID_EXPIRATION: Millis = 24 * 3600 * 1000;
/// A broker that is short of memory forgets producers after this time. It is the longest
/// transaction timeout, and three times the longest default delivery timeout of the common clients.
const MIN_IDLE: Millis = 15 * 60 * 1000;
/// Limit on idempotent producers per log. Above it, the least recently active tenth is evicted.
const MAX_PRODUCERS: usize = 10_000;

quorate_kafka::message! {
    /// The state of one idempotent producer.
    struct Producer {
        /// Its id.
        id: i64,
        /// Its epoch.
        epoch: i16,
        /// When it last appended.
        seen: i64,
        /// Its last batches, the oldest first.
        sent: Vec<BatchMetadata>,
        /// The offset of its last transactional batch or marker, or -1.
        transactional_offset: i64 [4..] = -1,
        /// Whether it has an open transaction. It is then neither expired nor evicted.
        is_open: bool [4..],
        /// The coordinator epoch of its last marker, or -1.
        coordinator_epoch: i32 [4..] = -1,
    }

    /// The sequence range of an appended batch.
    struct BatchMetadata {
        /// The first sequence number.
        first: i32,
        /// The last sequence number.
        last: i32,
        /// The offset of the last record.
        offset: i64,
    }
}

/// The state of all idempotent producers that a log remembers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerStates(BTreeMap<i64, Producer>);

impl ProducerStates {
    /// Checks a batch's epoch and sequence. For a duplicate, returns the last offset of the original.
    pub fn check(&self, header: &BatchHeader) -> Result<Option<Offset>, ErrorCode> {
        let Some(known) = self.0.get(&header.producer_id) else {
            return Ok(None);
        };
        let (first, last) = (header.base_sequence, header.last_sequence());
        if header.producer_epoch < known.epoch {
            return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
        }
        // A coordinator's batches have no sequence.
        if header.is_transactional() && first < 0 {
            return Ok(None);
        }
        let expected = if header.producer_epoch > known.epoch {
            0
        } else {
            let is_same_batch = |sent: &&BatchMetadata| (sent.first, sent.last) == (first, last);
            if let Some(sent) = known.sent.iter().find(is_same_batch) {
                return Ok(Some(sent.offset));
            }
            let before = known.sent.last().map_or(-1, |sent| sent.last);
            // Sequences wrap from `i32::MAX` to 0.
            before.checked_add(1).unwrap_or(0)
        };
        match first == expected {
            true => Ok(None),
            false => Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER),
        }
    }

    /// Records an appended batch.
    pub fn update(&mut self, header: &BatchHeader, now: Millis) {
        if header.producer_id == NO_PRODUCER {
            return;
        }
        let is_new = !self.0.contains_key(&header.producer_id);
        let producer = self.0.entry(header.producer_id).or_default();
        if producer.epoch != header.producer_epoch {
            producer.sent.clear();
        }
        if header.is_transactional() {
            producer.transactional_offset = header.last_offset();
            producer.is_open = !header.is_control();
        }
        if !header.is_transactional() || header.base_sequence >= 0 {
            if producer.sent.len() == BATCHES_PER_PRODUCER {
                producer.sent.remove(0);
            }
            producer.sent.reserve_exact(1);
            producer.sent.push(BatchMetadata {
                first: header.base_sequence,
                last: header.last_sequence(),
                offset: header.last_offset(),
            });
        }
        (producer.id, producer.epoch) = (header.producer_id, header.producer_epoch);
        producer.seen = now;
        if is_new && self.0.len() > MAX_PRODUCERS {
            // Evict by offset, so that all replicas evict the same producers.
            let last = |producer: &Producer| match producer.is_open {
                true => Offset::MAX,
                false => producer
                    .sent
                    .last()
                    .map_or(-1, |sent| sent.offset)
                    .max(producer.transactional_offset),
            };
            let mut all: Vec<_> = self.0.values().map(last).collect();
            let (_, oldest, _) = all.select_nth_unstable(MAX_PRODUCERS / 10);
            self.0.retain(|_, producer| last(producer) >= *oldest);
        }
    }

    /// Records the coordinator epoch of a marker.
    pub fn set_coordinator_epoch(&mut self, id: i64, epoch: i32) {
        self.0
            .entry(id)
            .and_modify(|producer| producer.coordinator_epoch = epoch);
    }

    /// The state of one producer.
    pub fn get(&self, id: i64) -> Option<&Producer> {
        self.0.get(&id)
    }

    /// Drops the state of idle producers.
    pub fn expire(&mut self, now: Millis) {
        self.retain_since(now - PRODUCER_ID_EXPIRATION);
    }

    /// Like [`Self::expire`], after the shortest time that is safe.
    pub fn forget_idle(&mut self, now: Millis) {
        self.retain_since(now - MIN_IDLE);
    }

    fn retain_since(&mut self, time: Millis) {
        self.0
            .retain(|_, producer| producer.is_open || producer.seen > time);
    }

    /// Dates a producer's last activity by its batch. A replica that copies a week of records would
    /// otherwise take all their producers for active. Clients choose the timestamp, so it can make
    /// a producer idle, but not expire it.
    pub fn backdate(&mut self, header: &BatchHeader, now: Millis) {
        if let Some(producer) = self.0.get_mut(&header.producer_id) {
            producer.seen = header.max_timestamp.clamp(now - MIN_IDLE, now);
        }
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// A snapshot for the segment summary file.
    pub fn to_vec(&self) -> Vec<Producer> {
        self.0.values().cloned().collect()
    }
}

impl From<Vec<Producer>> for ProducerStates {
    fn from(producers: Vec<Producer>) -> Self {
        let by_id = producers
            .into_iter()
            .map(|producer| (producer.id, producer));
        Self(by_id.collect())
    }
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    fn head(epoch: i16, sequence: i32, count: usize, base_offset: Offset) -> BatchHeader {
        let stamp = ProducerStamp {
            producer: 9,
            epoch,
            sequence,
        };
        let batch = build_batch(&vec![NewRecord::default(); count], stamp);
        BatchHeader::read(&batch).unwrap().at(base_offset, 0)
    }

    #[test]
    fn duplicates_and_sequence_gaps_are_detected() {
        let mut producers = ProducerStates::default();
        assert_eq!(
            producers.check(&head(0, 77, 1, 0)),
            Ok(None),
            "the leader decides where an unknown producer starts"
        );
        for at in 0..7 {
            let next = head(0, at * 3, 3, i64::from(at) * 3);
            assert_eq!(producers.check(&next), Ok(None));
            producers.update(&next, 0);
            assert_eq!(producers.check(&next), Ok(Some(next.last_offset())));
        }
        let gap = Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        assert_eq!(producers.check(&head(0, 22, 1, 21)), gap, "21 is missing");
        assert_eq!(
            producers.check(&head(0, 3, 3, 21)),
            gap,
            "too old to deduplicate"
        );
        assert_eq!(producers.check(&head(0, 6, 3, 21)), Ok(Some(8)));
        assert_eq!(
            producers.check(&head(1, 5, 1, 21)),
            gap,
            "a new epoch begins at 0"
        );
        producers.update(&head(1, 0, 1, 21), 0);
        let old = producers.check(&head(0, 21, 1, 22));
        assert_eq!(old, Err(ErrorCode::INVALID_PRODUCER_EPOCH));
        assert_eq!(ProducerStates::from(producers.to_vec()), producers);
        producers.expire(PRODUCER_ID_EXPIRATION);
        assert_eq!(producers, ProducerStates::default());
    }

    #[test]
    fn the_least_recently_active_producers_are_evicted() {
        let (mut producers, busy) = (ProducerStates::default(), |at| {
            head(0, at, 1, i64::from(at) * 2)
        });
        for at in 0..2 * MAX_PRODUCERS as i32 {
            producers.update(&busy(at), 0);
            let mut other = head(0, 0, 1, i64::from(at) * 2 + 1);
            other.producer_id = i64::from(at) + 10;
            producers.update(&other, 0);
            assert!(producers.0.len() <= MAX_PRODUCERS);
            assert!(matches!(producers.check(&busy(at)), Ok(Some(_))));
        }
        assert!(producers.0.len() > MAX_PRODUCERS / 2 && !producers.0.contains_key(&10));
    }

    #[test]
    fn the_sequence_wraps_to_0() {
        let mut producers = ProducerStates::default();
        producers.update(&head(0, i32::MAX - 1, 2, 0), 0);
        assert_eq!(producers.check(&head(0, 0, 1, 2)), Ok(None));
    }
}
