//! Records the operations and faults of a run on one clock.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::history::{FaultRecord, History};
use crate::operation::Operation;

/// A recorder shared by all clients of a run.
#[derive(Debug)]
pub struct Recorder {
    origin: Instant,
    history: Mutex<History>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            history: Mutex::default(),
        }
    }
}

impl Recorder {
    /// Microseconds since the recorder was made.
    pub fn now(&self) -> u64 {
        self.origin.elapsed().as_micros() as u64
    }

    /// Records an operation that was invoked at `invoked` and has just returned.
    pub fn record(&self, invoked: u64, operation: Operation) {
        self.push(operation.during(invoked, self.now()));
    }

    /// Records an operation whose times are set.
    pub fn push(&self, operation: Operation) {
        self.locked().operations.push(operation);
    }

    /// Records a healed fault.
    pub fn record_fault(&self, fault: FaultRecord) {
        self.locked().faults.push(fault);
    }

    /// A copy of the history so far, in order of invocation.
    pub fn history(&self) -> History {
        let mut history = self.locked().clone();
        history.operations.sort_by_key(|o| o.invoked);
        history.faults.sort_by_key(|fault| fault.started);
        history
    }

    /// Looks at the operations so far, in order of recording. Clients block meanwhile.
    pub fn inspect<T>(&self, look: impl FnOnce(&[Operation]) -> T) -> T {
        look(&self.locked().operations)
    }

    /// The number of successful operations that returned within `[from, to]`, and how many of
    /// them were writes.
    pub fn acknowledged(&self, from: u64, to: u64) -> (usize, usize) {
        let operations = &self.locked().operations;
        let within = |o: &&Operation| o.is_ok() && (from..=to).contains(&o.returned);
        let acknowledged = || operations.iter().filter(within);
        let writes = acknowledged().filter(|o| o.is_acknowledged_write());
        (acknowledged().count(), writes.count())
    }

    /// The number of operations that were refused or timed out within `[from, to]`.
    pub fn lost(&self, from: u64, to: u64) -> usize {
        let is_lost = |o: &&Operation| !o.is_ok() && (from..=to).contains(&o.returned);
        self.locked().operations.iter().filter(is_lost).count()
    }

    /// The longest time within `[from, to]` in which no write was acknowledged, in microseconds.
    pub fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        let operations = &self.locked().operations;
        let mut acknowledged: Vec<u64> = operations
            .iter()
            .filter(|o| o.is_acknowledged_write())
            .map(|o| o.returned)
            .filter(|t| (from..=to).contains(t))
            .collect();
        acknowledged.sort_unstable();
        let mut last = from;
        let mut longest = 0;
        for t in acknowledged.into_iter().chain([to]) {
            longest = longest.max(t - last);
            last = t;
        }
        longest
    }

    fn locked(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_measured_from_edge_to_edge() {
        let recorder = Recorder::default();
        for returned in [10, 40] {
            recorder.push(
                Operation::new(0, "write", "k", returned)
                    .ok(())
                    .during(0, returned),
            );
        }
        assert_eq!(recorder.longest_without_writes(0, 50), 30);
        assert_eq!(recorder.longest_without_writes(0, 100), 60);
        assert_eq!(recorder.longest_without_writes(20, 30), 10);
        assert_eq!(recorder.acknowledged(0, 39), (1, 1));
    }
}
