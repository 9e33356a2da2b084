//! The driver's input queues.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::mpsc;
use tokio::time::Sleep;

use crate::batch_channel::BatchChannel;
use crate::events::Event;
use crate::handle::Call;
use crate::transport::listener::Delivery;

/// Maximum number of events, and of calls, per round. Keeps a round far shorter than a heartbeat.
const MAX_ROUND: usize = 1024;
const MAX_ROUND_FRAMES: usize = 16;

/// The driver's queues.
pub(crate) struct Inbox {
    pub(crate) events: mpsc::UnboundedReceiver<Event>,
    pub(crate) deliveries: mpsc::Receiver<Delivery>,
    pub(crate) calls: mpsc::UnboundedReceiver<Call>,
    /// The proposals that may wait for a batch. Reads need no fsync, and overtake them.
    pub(crate) batched: Arc<BatchChannel<Call>>,
}

/// The inputs of one event loop round.
#[derive(Default)]
pub(crate) struct InputBatch {
    pub(crate) events: Vec<Event>,
    pub(crate) deliveries: Vec<Delivery>,
    pub(crate) calls: Vec<Call>,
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
        let batch_due = self.batched.schedule(in_flight);
        let wake = batch_due.map_or(deadline, |due| due.min(deadline));
        let is_idle = self.events.is_empty()
            && self.deliveries.is_empty()
            && self.calls.is_empty()
            && Instant::now() < wake;
        if is_idle {
            if timer.deadline().into_std() != wake {
                timer.as_mut().reset(wake.into());
            }
            tokio::select! {
                biased;
                _ = self.events.recv_many(&mut inputs.events, MAX_ROUND) => {}
                _ = self.deliveries.recv_many(&mut inputs.deliveries, MAX_ROUND_FRAMES) => {}
                _ = self.calls.recv_many(&mut inputs.calls, MAX_ROUND) => {}
                () = self.batched.changed.notified() => {}
                () = timer.as_mut() => {}
            }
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
        let batch_due = self.batched.schedule(in_flight);
        if batch_due.is_some_and(|due| due <= Instant::now()) {
            self.batched.take(&mut inputs.calls, MAX_ROUND);
        }
    }

    /// Refuses the queued calls and all later ones.
    pub(crate) fn close(&mut self) {
        self.batched.close().into_iter().for_each(Call::refuse);
        self.calls.close();
        while let Ok(call) = self.calls.try_recv() {
            call.refuse();
        }
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.close();
    }
}

fn fill<T>(items: &mut Vec<T>, max: usize, mut next: impl FnMut() -> Option<T>) {
    while items.len() < max
        && let Some(item) = next()
    {
        items.push(item);
    }
}
