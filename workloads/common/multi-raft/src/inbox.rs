//! The driver's input queues, and the rule by which proposals form batches.

use std::pin::Pin;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};

use crate::events::Event;
use crate::handle::Call;
use crate::transport::listener::Delivery;

/// Maximum number of events, and of calls, per round. Keeps a round far shorter than a heartbeat.
const MAX_ROUND: usize = 1024;
const MAX_ROUND_FRAMES: usize = 16;
/// With fewer proposals in flight, latency matters more than the size of a batch.
const BATCH_MIN_IN_FLIGHT: usize = 4;
/// A larger batch saves little more.
const BATCH_FULL: usize = 128;

/// The driver's queues.
pub(crate) struct Inbox {
    pub(crate) events: mpsc::UnboundedReceiver<Event>,
    pub(crate) deliveries: mpsc::Receiver<Delivery>,
    pub(crate) calls: mpsc::UnboundedReceiver<Call>,
    /// The proposals that may wait for `batch_delay`. Reads need no fsync, and overtake them.
    pub(crate) batched: mpsc::UnboundedReceiver<Call>,
    pub(crate) batch_delay: Duration,
    pub(crate) last_batch: Instant,
}

/// The inputs of one event loop round.
#[derive(Default)]
pub(crate) struct InputBatch {
    pub(crate) events: Vec<Event>,
    pub(crate) deliveries: Vec<Delivery>,
    pub(crate) calls: Vec<Call>,
    pub(crate) batched: Vec<Call>,
}

impl Inbox {
    /// Waits for an input or the deadline, then drains the queues, so that one flush and one fsync
    /// serve the whole batch. `in_flight` counts this member's unanswered proposals.
    pub(crate) async fn gather(
        &mut self,
        inputs: &mut InputBatch,
        mut timer: Pin<&mut Sleep>,
        deadline: Instant,
        in_flight: usize,
    ) {
        let batch_due = self.batch_due(in_flight);
        let wake = batch_due.map_or(deadline, |due| due.min(deadline));
        if timer.deadline() != wake {
            timer.as_mut().reset(wake);
        }
        let is_idle = self.events.is_empty()
            && self.deliveries.is_empty()
            && self.calls.is_empty()
            && (batch_due.is_some() || self.batched.is_empty());
        tokio::select! {
            biased;
            _ = self.events.recv_many(&mut inputs.events, MAX_ROUND) => {}
            _ = self.deliveries.recv_many(&mut inputs.deliveries, MAX_ROUND_FRAMES) => {}
            _ = self.calls.recv_many(&mut inputs.calls, MAX_ROUND) => {}
            _ = self.batched.recv_many(&mut inputs.batched, MAX_ROUND), if batch_due.is_none() => {}
            () = timer.as_mut() => {}
        }
        // The transport shares this thread. It must run between two rounds, and deliver what has
        // arrived before a timeout counts. Yielding costs a system call, so a wait replaces it.
        if !is_idle || timer.is_elapsed() {
            tokio::task::yield_now().await;
        }
        fill(&mut inputs.events, MAX_ROUND, || {
            self.events.try_recv().ok()
        });
        fill(&mut inputs.deliveries, MAX_ROUND_FRAMES, || {
            self.deliveries.try_recv().ok()
        });
        fill(&mut inputs.calls, MAX_ROUND, || self.calls.try_recv().ok());
        if batch_due.is_none() || self.batch_due(in_flight).is_none() {
            fill(&mut inputs.batched, MAX_ROUND, || {
                self.batched.try_recv().ok()
            });
        }
        if !inputs.batched.is_empty() {
            self.last_batch = Instant::now();
        }
    }

    /// The time until which new proposals wait, if they do. As in Nagle's algorithm, they collect
    /// while earlier ones are in flight. They go once they are as many, so that batches overlap.
    fn batch_due(&self, in_flight: usize) -> Option<Instant> {
        let due = self.last_batch + self.batch_delay;
        let waits = in_flight >= BATCH_MIN_IN_FLIGHT
            && self.batched.len() < in_flight.min(BATCH_FULL)
            && Instant::now() < due;
        waits.then_some(due)
    }

    /// Refuses the queued calls and all later ones.
    pub(crate) fn close(&mut self) {
        for queue in [&mut self.calls, &mut self.batched] {
            queue.close();
            while let Ok(call) = queue.try_recv() {
                call.refuse();
            }
        }
    }
}

fn fill<T>(items: &mut Vec<T>, max: usize, mut next: impl FnMut() -> Option<T>) {
    while items.len() < max
        && let Some(item) = next()
    {
        items.push(item);
    }
}
