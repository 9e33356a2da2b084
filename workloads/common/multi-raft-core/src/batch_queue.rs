//! The queue in which proposals form batches.
//!
//! As in Nagle's algorithm, proposals collect while earlier ones are in flight. They go once they
//! are as many, so that batches overlap. The clients of an answered batch return one by one, so
//! the next batch also waits for most of them. Only a batch's first and last proposal wake the
//! driver.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_raft::Now;

use crate::planted::planted;

/// For a smaller batch, latency matters more than what waiting would save.
const MIN_TARGET: usize = 4;
/// A larger batch saves little more.
const MAX_TARGET: usize = 128;

/// The proposals that wait for their batch.
pub struct BatchQueue<T> {
    max_delay: Duration,
    items: VecDeque<(Now, T)>,
    /// The length at which the items stop waiting.
    target: usize,
    last_batch: usize,
}

impl<T> BatchQueue<T> {
    /// A queue in which an item waits for at most `max_delay`.
    pub fn new(max_delay: Duration) -> Self {
        Self {
            max_delay,
            items: VecDeque::new(),
            target: 0,
            last_batch: 0,
        }
    }

    /// Queues an item. Returns whether the driver must wake up and call [`Self::schedule`].
    #[must_use]
    pub fn push(&mut self, now: Now, item: T) -> bool {
        self.items.push_back((now, item));
        self.items.len() == 1 || self.items.len() == self.target
    }

    /// Sets the size of the next batch, and returns when it is due. `None` if the queue is empty.
    /// `in_flight` counts the proposals that have left the queue and are unanswered.
    pub fn schedule(&mut self, in_flight: usize) -> Option<Now> {
        // Less than the last batch, so that the target shrinks when the load does.
        self.target = in_flight.max(self.last_batch * 3 / 4).min(MAX_TARGET);
        let oldest = self.items.front()?.0;
        if self.target < MIN_TARGET || self.items.len() >= self.target {
            return Some(oldest);
        }
        (!planted!(BatchHasNoDeadline)).then_some(oldest + self.max_delay)
    }

    /// Moves up to `max` items to `batch`.
    pub fn take(&mut self, batch: &mut Vec<T>, max: usize) {
        let count = self.items.len().min(max);
        self.last_batch = count;
        batch.extend(self.items.drain(..count).map(|(_, item)| item));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_secs(1);
    const NOW: Now = Duration::from_secs(7);

    #[test]
    fn a_batch_waits_for_most_of_the_last_one_and_wakes_the_driver_twice() {
        let mut queue = BatchQueue::new(DELAY);
        (0..8).for_each(|item| _ = queue.push(NOW, item));
        queue.take(&mut Vec::new(), 8);
        for count in 1..=6 {
            assert_eq!(queue.push(NOW, count), count == 1 || count == 6);
            let due = if count < 6 { NOW + DELAY } else { NOW };
            assert_eq!(queue.schedule(0), Some(due));
        }
    }

    #[test]
    fn later_items_do_not_extend_the_wait() {
        let mut queue = BatchQueue::new(DELAY);
        _ = queue.push(NOW, 1);
        _ = queue.push(NOW + DELAY / 2, 2);
        assert_eq!(queue.schedule(MIN_TARGET), Some(NOW + DELAY));
        assert_eq!(queue.schedule(MIN_TARGET - 1), Some(NOW));
    }
}
