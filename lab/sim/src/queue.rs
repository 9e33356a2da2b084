//! The simulator's discrete event queue. Simulated time advances only when the next event is taken.

use std::collections::BTreeMap;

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
    events: BTreeMap<(Time, u64), E>,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Queue {
            now: 0,
            sequence: 0,
            events: BTreeMap::new(),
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
        self.events
            .insert((time.max(self.now), self.sequence), event);
    }

    /// Schedules an event `delay` from now.
    pub fn after(&mut self, delay: Time, event: E) {
        self.at(self.now + delay, event);
    }

    /// When the next event is due.
    pub fn next_time(&self) -> Option<Time> {
        self.events.first_key_value().map(|((time, _), _)| *time)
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
        let ((time, _), event) = self.events.pop_first()?;
        self.now = time;
        Some(event)
    }
}
