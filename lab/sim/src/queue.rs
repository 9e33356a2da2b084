//! The simulator's discrete event queue. Simulated time advances only when the next event is taken.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Microseconds since the simulation began.
pub type Time = u64;

/// Milliseconds as [`Time`].
pub const fn ms(milliseconds: u64) -> Time {
    milliseconds * 1000
}

/// A duration as [`Time`].
pub const fn micros(duration: std::time::Duration) -> Time {
    duration.as_micros() as Time
}

/// Events ordered by time, and by insertion order at equal times.
#[derive(Debug)]
pub struct Queue<E> {
    now: Time,
    sequence: u64,
    /// Each event's time, sequence number and slot. Events are large, so the heap does not hold them.
    order: BinaryHeap<Reverse<(Time, u64, usize)>>,
    slots: Vec<Option<E>>,
    free_slots: Vec<usize>,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Queue {
            now: 0,
            sequence: 0,
            order: BinaryHeap::new(),
            slots: Vec::new(),
            free_slots: Vec::new(),
        }
    }
}

impl<E> Queue<E> {
    /// The time of the latest event taken.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Schedules an event at `time`, or now if that is in the past.
    pub fn at(&mut self, time: Time, event: E) {
        self.sequence += 1;
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.order
            .push(Reverse((time.max(self.now), self.sequence, slot)));
    }

    /// Schedules an event `delay` from now.
    pub fn after(&mut self, delay: Time, event: E) {
        self.at(self.now + delay, event);
    }

    /// When the next event is due.
    pub fn next_time(&self) -> Option<Time> {
        self.order.peek().map(|Reverse((time, ..))| *time)
    }

    /// Takes the next event if it is due by `time`. Otherwise moves the clock to `time`.
    pub fn next_until(&mut self, time: Time) -> Option<E> {
        if self.next_time().is_some_and(|due| due <= time) {
            return self.next();
        }
        self.now = time;
        None
    }

    /// Takes the next event and moves the clock to it.
    pub fn next(&mut self) -> Option<E> {
        let Reverse((time, _, slot)) = self.order.pop()?;
        self.now = time;
        self.free_slots.push(slot);
        self.slots[slot].take()
    }
}
