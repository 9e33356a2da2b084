//! Hinted handoff: the writes that one peer has not acknowledged yet, bounded in size and age.
//!
//! Hints are numbered and sent in order. The peer acknowledges each batch with its range of numbers. A lost batch is resent
//! with all later ones (go-back-N). A dropped hint is left to anti-entropy.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;

/// Memory that a hint needs besides its payload.
const OVERHEAD_BYTES: usize = 96;

/// The limits of a [`HintQueue`].
#[derive(Clone, Copy, Debug)]
pub struct HintLimits {
    /// The oldest hints are dropped above this size.
    pub max_bytes: usize,
    /// Older hints are dropped.
    pub max_age: Duration,
    /// A batch ends once it has this size.
    pub batch_bytes: usize,
    /// No batch is sent while this much is unacknowledged.
    pub window_bytes: usize,
    /// Hints are resent after this long without an acknowledgement.
    pub retransmit_after: Duration,
}

/// The message that carries a batch from a [`HintQueue`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct HintBatch {
    /// The number of the first hint.
    #[prost(uint64, tag = "1")]
    pub first: u64,
    /// The hints, in order.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub hints: Vec<Bytes>,
}

impl HintBatch {
    /// The response to send once the batch is on disk.
    #[must_use]
    pub fn ack(&self) -> HintAck {
        let first = self.first;
        let end = first.saturating_add(self.hints.len() as u64);
        HintAck { first, end }
    }
}

/// The response to a [`HintBatch`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct HintAck {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    end: u64,
}

impl HintAck {
    /// The numbers of the acknowledged hints.
    #[must_use]
    pub fn numbers(&self) -> Range<u64> {
        self.first..self.end
    }
}

/// The hints for one peer.
#[derive(Debug)]
pub struct HintQueue {
    limits: HintLimits,
    hints: VecDeque<(Duration, Bytes)>,
    /// The number of the oldest hint.
    first: u64,
    /// How many hints at the front are in flight.
    sent: usize,
    sent_bytes: usize,
    bytes: usize,
    last_progress: Duration,
    dropped: u64,
    /// The number after that of the last dropped hint.
    dropped_end: u64,
    /// The size of one large write that does not count against the limit, and the number after its last hint.
    oversized: Option<(usize, u64)>,
}

impl HintQueue {
    /// An empty queue whose first hint gets the number `first`.
    #[must_use]
    pub fn new(limits: HintLimits, first: u64) -> Self {
        Self {
            limits,
            hints: VecDeque::new(),
            first,
            sent: 0,
            sent_bytes: 0,
            bytes: 0,
            last_progress: Duration::ZERO,
            dropped: 0,
            dropped_end: first,
            oversized: None,
        }
    }

    /// Appends a hint and returns its number.
    pub fn push(&mut self, hint: Bytes, now: Duration) -> u64 {
        self.bytes += hint.len() + OVERHEAD_BYTES;
        self.hints.push_back((now, hint));
        while self.bytes > self.capacity() && self.hints.len() > 1 {
            self.drop_oldest();
        }
        self.first + self.hints.len() as u64 - 1
    }

    /// Appends the hints of a write that waits for this peer, and returns their numbers.
    ///
    /// The queue exceeds its limit by up to one large write. Such a write could otherwise never be acknowledged.
    pub fn push_awaited(&mut self, hints: &[Bytes], now: Duration) -> Range<u64> {
        let start = self.pending().end;
        let end = start + hints.len() as u64;
        let bytes: usize = hints.iter().map(|hint| hint.len() + OVERHEAD_BYTES).sum();
        if bytes > self.limits.max_bytes / 2 {
            self.oversized = Some((bytes, end));
        }
        for hint in hints {
            self.push(hint.clone(), now);
        }
        start..end
    }

    /// The next batch and the number of its first hint, if the window has room.
    pub fn next_batch(&mut self, now: Duration) -> Option<(u64, Vec<Bytes>)> {
        if self.sent == self.hints.len() || self.sent_bytes >= self.limits.window_bytes {
            return None;
        }
        if self.sent == 0 {
            self.last_progress = now;
        }
        let first = self.first + self.sent as u64;
        let end = self.sent_bytes + self.limits.batch_bytes;
        let mut batch = Vec::new();
        for (_, hint) in self.hints.range(self.sent..) {
            batch.push(hint.clone());
            self.sent_bytes += hint.len() + OVERHEAD_BYTES;
            if self.sent_bytes >= end {
                break;
            }
        }
        self.sent += batch.len();
        Some((first, batch))
    }

    /// Removes the acknowledged hints, unless earlier ones are still unacknowledged.
    pub fn acknowledge(&mut self, numbers: Range<u64>, now: Duration) {
        while numbers.contains(&self.first) && !self.hints.is_empty() {
            self.pop();
            self.last_progress = now;
        }
    }

    /// The numbers of the queued hints.
    #[must_use]
    pub fn pending(&self) -> Range<u64> {
        self.first..self.first + self.hints.len() as u64
    }

    /// Whether the peer has all of these hints, given its latest acknowledgement. A dropped hint may never have been sent.
    #[must_use]
    pub fn is_delivered(&self, hints: &Range<u64>, acknowledged: &Range<u64>) -> bool {
        let is_in_one_batch = acknowledged.start <= hints.start && hints.end <= acknowledged.end;
        hints.end <= self.first && (is_in_one_batch || self.dropped_end <= hints.start)
    }

    /// Changes the size limit, from the next push on.
    pub fn set_max_bytes(&mut self, max_bytes: usize) {
        self.limits.max_bytes = max_bytes;
    }

    /// Whether the queue is over half full, so that a writer that needs this peer should wait.
    #[must_use]
    pub fn is_congested(&self) -> bool {
        self.bytes > self.limits.max_bytes / 2
    }

    /// Whether a hint of this size can be pushed without congesting the queue. An empty queue takes any hint.
    #[must_use]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.hints.is_empty() || self.bytes + bytes + OVERHEAD_BYTES <= self.limits.max_bytes / 2
    }

    /// Drops expired hints and starts a retransmission that is due.
    pub fn tick(&mut self, now: Duration) {
        assert!(
            self.sent <= self.hints.len() && self.sent_bytes <= self.bytes,
            "a hint in flight stays queued"
        );
        assert_eq!(
            self.sent == 0,
            self.sent_bytes == 0,
            "only hints in flight use the send window"
        );
        let max_age = self.limits.max_age;
        while self
            .hints
            .front()
            .is_some_and(|(at, _)| *at + max_age < now)
        {
            self.drop_oldest();
        }
        if self.last_progress + self.limits.retransmit_after <= now {
            self.rewind();
        }
    }

    /// Makes all hints due again, as after a reconnection.
    pub fn rewind(&mut self) {
        (self.sent, self.sent_bytes) = (0, 0);
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of hints dropped since the last call.
    pub fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.dropped)
    }

    fn capacity(&self) -> usize {
        let oversized = self.oversized.filter(|(_, end)| self.first < *end);
        self.limits.max_bytes + oversized.map_or(0, |(bytes, _)| bytes)
    }

    fn drop_oldest(&mut self) {
        self.pop();
        self.dropped_end = self.first;
        self.dropped += 1;
    }

    fn pop(&mut self) {
        let Some((_, hint)) = self.hints.pop_front() else {
            return;
        };
        let bytes = hint.len() + OVERHEAD_BYTES;
        self.first += 1;
        self.bytes -= bytes;
        if self.sent > 0 {
            self.sent -= 1;
            self.sent_bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of each hint, with its overhead.
    const HINT: usize = 1 + OVERHEAD_BYTES;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// A queue with hints numbered from 10, whose payload is their number.
    fn queue(hints: u8) -> HintQueue {
        let limits = HintLimits {
            max_bytes: 8 * HINT,
            max_age: secs(60),
            batch_bytes: 2 * HINT,
            window_bytes: 4 * HINT,
            retransmit_after: secs(2),
        };
        let mut queue = HintQueue::new(limits, 10);
        for number in 10..10 + hints {
            assert_eq!(queue.push(vec![number].into(), secs(0)), u64::from(number));
        }
        queue
    }

    fn batches(queue: &mut HintQueue, now: Duration) -> Vec<Vec<u8>> {
        let payloads = |(first, batch): (u64, Vec<Bytes>)| {
            assert_eq!(first, u64::from(batch[0][0]));
            batch.concat()
        };
        std::iter::from_fn(|| queue.next_batch(now))
            .map(payloads)
            .collect()
    }

    #[test]
    fn an_acknowledgement_opens_the_window() {
        let mut queue = queue(7);
        assert_eq!(batches(&mut queue, secs(0)), [[10, 11], [12, 13]]);
        queue.acknowledge(10..12, secs(0));
        assert_eq!(batches(&mut queue, secs(0)), [[14, 15]]);
        assert_eq!((queue.bytes(), queue.take_dropped()), (5 * HINT, 0));
    }

    #[test]
    fn a_lost_batch_is_resent_with_all_later_ones() {
        let mut queue = queue(4);
        batches(&mut queue, secs(5));
        queue.acknowledge(12..14, secs(6));
        queue.tick(secs(6));
        assert!(batches(&mut queue, secs(6)).is_empty());
        queue.tick(secs(7));
        assert_eq!(batches(&mut queue, secs(7)), [[10, 11], [12, 13]]);
    }

    #[test]
    fn a_late_acknowledgement_counts_after_a_rewind() {
        let mut queue = queue(4);
        batches(&mut queue, secs(0));
        queue.rewind();
        queue.acknowledge(10..12, secs(0));
        queue.acknowledge(10..12, secs(0));
        assert_eq!(batches(&mut queue, secs(0)), [[12, 13]]);
    }

    #[test]
    fn the_oldest_hints_are_dropped_at_the_size_limit() {
        let mut queue = queue(11);
        assert_eq!((queue.bytes(), queue.take_dropped()), (8 * HINT, 3));
        assert_eq!(queue.take_dropped(), 0);
        assert_eq!(batches(&mut queue, secs(0))[0], [13, 14]);
    }

    #[test]
    fn a_write_is_delivered_only_if_none_of_its_hints_was_dropped() {
        for (later_hints, is_delivered) in [(8, true), (9, false)] {
            let mut queue = queue(0);
            let write = queue.push_awaited(&vec![Bytes::from("w"); 20], secs(0));
            for _ in 0..later_hints {
                queue.push("x".into(), secs(0));
            }
            let mut acknowledged = 0..0;
            while let Some((first, batch)) = queue.next_batch(secs(0)) {
                assert!(first >= write.end || !queue.is_delivered(&write, &acknowledged));
                acknowledged = first..first + batch.len() as u64;
                queue.acknowledge(acknowledged.clone(), secs(0));
            }
            assert_eq!(queue.is_delivered(&write, &acknowledged), is_delivered);
            assert_eq!(queue.capacity(), 8 * HINT);
        }
    }

    #[test]
    fn hints_expire_while_in_flight() {
        let mut queue = queue(4);
        queue.push(vec![14].into(), secs(30));
        batches(&mut queue, secs(60));
        queue.tick(secs(61));
        assert_eq!(queue.take_dropped(), 4);
        assert_eq!(batches(&mut queue, secs(61)), [[14]]);
    }
}
