//! Shares a [`BatchQueue`] between the tasks that propose and the driver.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_multi_raft_core::BatchQueue;
use tokio::sync::Notify;

/// A batch queue with many senders and one receiver.
pub(crate) struct BatchChannel<T> {
    origin: Instant,
    /// `None` once the channel is closed.
    queue: Mutex<Option<BatchQueue<T>>>,
    /// Signalled when the deadline has moved.
    pub(crate) changed: Notify,
}

impl<T> BatchChannel<T> {
    pub(crate) fn new(max_delay: Duration) -> Self {
        Self {
            origin: Instant::now(),
            queue: Mutex::new(Some(BatchQueue::new(max_delay))),
            changed: Notify::new(),
        }
    }

    /// Queues an item, or returns it if the channel is closed.
    pub(crate) fn push(&self, now: Instant, item: T) -> Result<(), T> {
        let now = now.duration_since(self.origin);
        let moves_deadline = match &mut *self.queue() {
            Some(queue) => queue.push(now, item),
            None => return Err(item),
        };
        if moves_deadline {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// See [`BatchQueue::schedule`].
    pub(crate) fn schedule(&self, in_flight: usize) -> Option<Instant> {
        let due = self.queue().as_mut()?.schedule(in_flight)?;
        Some(self.origin + due)
    }

    /// Moves up to `max` items to `batch`.
    pub(crate) fn take(&self, batch: &mut Vec<T>, max: usize) {
        if let Some(queue) = &mut *self.queue() {
            queue.take(batch, max);
        }
    }

    /// Refuses further items, and returns the queued ones.
    pub(crate) fn close(&self) -> Vec<T> {
        let mut items = Vec::new();
        if let Some(mut queue) = self.queue().take() {
            queue.take(&mut items, usize::MAX);
        }
        items
    }

    fn queue(&self) -> MutexGuard<'_, Option<BatchQueue<T>>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[test]
    fn the_first_item_wakes_the_receiver_and_closing_returns_all() {
        let delay = Duration::from_secs(1);
        let channel = BatchChannel::new(delay);
        let now = Instant::now() + delay;
        for item in [1, 2] {
            channel.push(now, item).unwrap();
            assert_eq!(pin!(channel.changed.notified()).enable(), item == 1);
        }
        assert_eq!(channel.schedule(100), Some(now + delay));
        assert_eq!(channel.close(), [1, 2]);
        assert_eq!(channel.push(now, 3), Err(3));
    }
}
