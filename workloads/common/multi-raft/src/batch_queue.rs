//! The queue in which proposals form batches.
//!
//! As in Nagle's algorithm, proposals collect while earlier ones are in flight. They go once they
//! are as many, so that batches overlap. The clients of an answered batch return one by one, so
//! the next batch also waits for most of them. Only a batch's first and last proposal wake the
//! driver.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

/// For a smaller batch, latency matters more than what waiting would save.
const MIN_TARGET: usize = 4;
/// A larger batch saves little more.
const MAX_TARGET: usize = 128;

/// A queue with many senders and one receiver.
pub(crate) struct BatchQueue<T> {
    max_delay: Duration,
    state: Mutex<State<T>>,
    /// Signalled when the deadline has moved.
    pub(crate) changed: Notify,
}

struct State<T> {
    items: VecDeque<(Instant, T)>,
    /// The length at which the items stop waiting.
    target: usize,
    last_batch: usize,
    is_closed: bool,
}

impl<T> BatchQueue<T> {
    pub(crate) fn new(max_delay: Duration) -> Self {
        Self {
            max_delay,
            state: Mutex::new(State {
                items: VecDeque::new(),
                target: 0,
                last_batch: 0,
                is_closed: false,
            }),
            changed: Notify::new(),
        }
    }

    /// Queues an item, or returns it if the queue is closed.
    pub(crate) fn push(&self, now: Instant, item: T) -> Result<(), T> {
        let mut state = self.state();
        if state.is_closed {
            return Err(item);
        }
        state.items.push_back((now, item));
        let moves_deadline = state.items.len() == 1 || state.items.len() == state.target;
        drop(state);
        if moves_deadline {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Sets the size of the next batch, and returns when it is due. `None` if the queue is empty.
    pub(crate) fn schedule(&self, in_flight: usize) -> Option<Instant> {
        let mut state = self.state();
        // Less than the last batch, so that the target shrinks when the load does.
        state.target = in_flight.max(state.last_batch * 3 / 4).min(MAX_TARGET);
        let oldest = state.items.front()?.0;
        let waits = state.target >= MIN_TARGET && state.items.len() < state.target;
        Some(if waits {
            oldest + self.max_delay
        } else {
            oldest
        })
    }

    /// Moves up to `max` items to `batch`.
    pub(crate) fn take(&self, batch: &mut Vec<T>, max: usize) {
        let mut state = self.state();
        let count = state.items.len().min(max);
        state.last_batch = count;
        batch.extend(state.items.drain(..count).map(|(_, item)| item));
    }

    /// Refuses further items, and returns the queued ones.
    pub(crate) fn close(&self) -> Vec<T> {
        let mut state = self.state();
        state.is_closed = true;
        state.items.drain(..).map(|(_, item)| item).collect()
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    const DELAY: Duration = Duration::from_secs(1);

    #[test]
    fn a_batch_waits_for_most_of_the_last_one_and_wakes_the_receiver_twice() {
        let queue = BatchQueue::new(DELAY);
        let now = Instant::now();
        (0..8).for_each(|item| queue.push(now, item).unwrap());
        queue.take(&mut Vec::new(), 8);
        for count in 1..=6 {
            queue.push(now, count).unwrap();
            let is_woken = pin!(queue.changed.notified()).enable();
            assert_eq!(is_woken, count == 1 || count == 6);
            let due = if count < 6 { now + DELAY } else { now };
            assert_eq!(queue.schedule(0), Some(due));
        }
    }

    #[test]
    fn later_items_do_not_extend_the_wait_and_closing_returns_all() {
        let queue = BatchQueue::new(DELAY);
        let now = Instant::now();
        queue.push(now, 1).unwrap();
        queue.push(now + DELAY / 2, 2).unwrap();
        assert_eq!(queue.schedule(MIN_TARGET), Some(now + DELAY));
        assert_eq!(queue.schedule(MIN_TARGET - 1), Some(now));
        assert_eq!(queue.close(), [1, 2]);
        assert_eq!(queue.push(now, 3), Err(3));
    }
}
