//! Polls that outlast the failure timeout, and the keepalive that reports for the worker meanwhile.

use super::parameters::HEARTBEAT_INTERVAL;
use super::state::{Event, LongPoll, World};
use crate::queue::{Time, micros};

impl World {
    /// Fault: a worker is busy. That is no failure, so the job must not restart.
    pub(super) fn keep_worker_busy(&mut self, at: usize) {
        if self.begin_long_poll(at, false).is_some() {
            self.counters.add("busy workers");
        }
    }

    /// Fault: a worker's thread hangs, while the rest of its process runs.
    pub(super) fn hang_worker(&mut self, at: usize) {
        if let Some(duration) = self.begin_long_poll(at, true) {
            self.counters.add("hanging workers");
            self.kind.has_been_silent = true;
            self.note_failure(duration);
        }
    }

    /// Returns the duration, unless the worker cannot begin a poll now.
    fn begin_long_poll(&mut self, at: usize, hangs: bool) -> Option<Time> {
        let timeout = self.failure_timeout();
        let duration = self.rng.u64(timeout..2 * timeout);
        let node = &mut self.nodes[at];
        let is_paused = node.is_paused();
        let process = node.process.as_mut()?;
        // A worker reports in its first poll, before it has any work.
        if is_paused || process.long_poll.is_some() || process.worker.last_report().is_none() {
            return None;
        }
        process.long_poll = Some(LongPoll {
            hangs,
            ticks: 0,
            inputs: Vec::new(),
        });
        self.trace.event(self.now(), &[4, at as u64, duration], || {
            format!("-- a poll of n-{at} takes {duration} us, hangs: {hangs}")
        });
        self.after_on(duration, at, Event::EndLongPoll(at));
        Some(duration)
    }

    pub(super) fn end_long_poll(&mut self, at: usize) {
        let poll = self.process_mut(at).long_poll.take();
        for input in poll.expect("a poll ends once").inputs {
            self.step_worker(at, input);
        }
        self.poll_worker(at);
    }

    pub(super) fn schedule_keepalive(&mut self, at: usize) {
        self.after_on(micros(HEARTBEAT_INTERVAL), at, Event::Keepalive(at));
    }

    pub(super) fn run_keepalive(&mut self, at: usize) {
        self.schedule_keepalive(at);
        let now = self.clock(at);
        let process = self.process_mut(at);
        let mut must_be_silent = false;
        if let Some(poll) = &mut process.long_poll {
            // The first run still sees the steps from before the poll.
            must_be_silent = poll.hangs && poll.ticks > 0;
            poll.ticks += 1;
            if !poll.hangs {
                process.steps.add();
            }
        }
        let Some(last) = process.worker.last_report() else {
            return;
        };
        for report in process.keepalive.poll(&last, now) {
            assert!(!must_be_silent, "n-{at} reports while its worker hangs");
            self.counters.add("reports repeated by a keepalive");
            self.execute(at, report);
        }
    }
}
