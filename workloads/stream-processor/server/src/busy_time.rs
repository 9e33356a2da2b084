//! A sampling profiler of the worker's thread: the share of wall time that each node takes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};

use quorate_stream_processor_core::ActiveNode;

/// Not a round number, so that samples do not fall in step with the worker's timers.
const SAMPLE_INTERVAL: Duration = Duration::from_micros(19_700);
/// About five seconds, as for the row rates.
const MAX_SAMPLES: usize = 250;

/// The node that ran at each recent sample, oldest first.
#[derive(Default)]
pub struct BusyTime(Mutex<VecDeque<Option<usize>>>);

impl BusyTime {
    /// Samples until the result is dropped. It has its own thread, because the runtime's timers
    /// tend to fire when the runtime hands the worker an event.
    pub fn start(active: ActiveNode) -> io::Result<Arc<Self>> {
        let busy_time = Arc::new(Self::default());
        let weak = Arc::downgrade(&busy_time);
        thread::Builder::new()
            .name("busy-time".into())
            .spawn(move || {
                while let Some(busy_time) = weak.upgrade() {
                    busy_time.record(active.get());
                    thread::sleep(SAMPLE_INTERVAL);
                }
            })?;
        Ok(busy_time)
    }

    fn record(&self, node: Option<usize>) {
        let mut samples = self.0.lock().expect("not poisoned");
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(node);
    }

    /// From 0 to 1.
    pub fn ratio(&self, node: usize) -> f64 {
        let samples = self.0.lock().expect("not poisoned");
        let busy = samples.iter().filter(|it| **it == Some(node)).count();
        busy as f64 / MAX_SAMPLES as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_samples_count() {
        let busy_time = BusyTime::default();
        busy_time.record(Some(0));
        for index in 0..MAX_SAMPLES {
            busy_time.record((index < MAX_SAMPLES / 2).then_some(1));
        }
        assert_eq!([busy_time.ratio(0), busy_time.ratio(1)], [0.0, 0.5]);
    }
}
