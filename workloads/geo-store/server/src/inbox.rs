//! The driver thread's two input queues: one for clients, one for peers and the runtime.
//!
//! Each queue has its own byte budget, so that neither side can crowd out the other. A sender waits while its budget is used up.

use std::sync::Arc;

use bytes::Bytes;
use quorate_geo_store_core::api::{Error, Request, Response};
use quorate_geo_store_core::node::Input;
use quorate_server_base::trace::{self, TraceContext};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The size of the requests that the driver holds. Their connections count them too, but a request stays when its client leaves.
const CLIENT_BUDGET_BYTES: usize = 16 << 20;
/// The memory for queued messages and runtime inputs.
const EVENT_BUDGET_BYTES: usize = 8 << 20;
/// The memory that an event takes besides its message.
const EVENT_OVERHEAD_BYTES: usize = 256;

/// The results of a [`Submission`], in the order of its requests.
pub type Results = Vec<Result<Response, Error>>;

/// Requests that one client sent together.
pub struct Submission {
    /// The requests; at least one.
    pub requests: Vec<Request>,
    /// The client's trace.
    pub trace: Option<TraceContext>,
    /// Receives all results at once.
    pub reply: oneshot::Sender<Results>,
    /// Its part of the clients' budget.
    pub permit: OwnedSemaphorePermit,
}

/// An input other than a request or a tick.
pub struct Event {
    pub input: Input,
    /// Its part of the events' budget.
    pub permit: OwnedSemaphorePermit,
}

/// The sending side of both queues.
#[derive(Clone)]
pub struct Inbox {
    submissions: Queue<Submission>,
    events: Queue<Event>,
    submitted: Arc<Notify>,
}

/// The receiving side of both queues.
pub struct Receivers {
    /// Client requests.
    pub submissions: mpsc::UnboundedReceiver<Submission>,
    /// Messages and runtime inputs.
    pub events: mpsc::UnboundedReceiver<Event>,
    /// Signals new client requests.
    pub submitted: Arc<Notify>,
}

/// Creates the queues.
pub fn channel() -> (Inbox, Receivers) {
    let (submissions, submitted) = Queue::new(CLIENT_BUDGET_BYTES);
    let (events, sent) = Queue::new(EVENT_BUDGET_BYTES);
    let inbox = Inbox {
        submissions,
        events,
        submitted: Arc::default(),
    };
    let receivers = Receivers {
        submissions: submitted,
        events: sent,
        submitted: Arc::clone(&inbox.submitted),
    };
    (inbox, receivers)
}

impl Inbox {
    /// Queues requests that take `bytes` of memory. The returned receiver fails if the driver stops. Cancel-safe.
    pub async fn submit(&self, requests: Vec<Request>, bytes: usize) -> oneshot::Receiver<Results> {
        let (reply, results) = oneshot::channel();
        let submission = |permit| Submission {
            requests,
            trace: trace::current(),
            reply,
            permit,
        };
        self.submissions.send(bytes, submission).await;
        results
    }

    /// Wakes the driver after [`Inbox::submit`]. The other connections with input run first, so that
    /// their requests share its round. Without this call, the requests wait for the next tick.
    pub async fn wake_driver(&self) {
        tokio::task::yield_now().await;
        self.submitted.notify_one();
    }

    /// Queues an input. It is dropped only if the driver has stopped.
    pub async fn send(&self, input: Input) {
        let message = match &input {
            Input::Message(message) => Bytes::len(message),
            _ => 0,
        };
        let event = |permit| Event { input, permit };
        self.events
            .send(EVENT_OVERHEAD_BYTES + message, event)
            .await;
    }
}

/// A channel that is bounded by the permits which its items hold.
struct Queue<T> {
    sender: mpsc::UnboundedSender<T>,
    budget: Arc<Semaphore>,
    capacity: usize,
}

impl<T> Clone for Queue<T> {
    fn clone(&self) -> Self {
        Self {
            sender: self.sender.clone(),
            budget: Arc::clone(&self.budget),
            capacity: self.capacity,
        }
    }
}

impl<T> Queue<T> {
    fn new(capacity: usize) -> (Self, mpsc::UnboundedReceiver<T>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let queue = Self {
            sender,
            budget: Arc::new(Semaphore::new(capacity)),
            capacity,
        };
        (queue, receiver)
    }

    /// An item larger than the budget waits for all of it.
    async fn send(&self, bytes: usize, item: impl FnOnce(OwnedSemaphorePermit) -> T) {
        let permits = bytes.min(self.capacity) as u32;
        if let Ok(permit) = Arc::clone(&self.budget).acquire_many_owned(permits).await {
            // Fails only if the driver has stopped.
            let _ = self.sender.send(item(permit));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_full_queue_blocks_only_its_own_senders() {
        let (inbox, mut receivers) = channel();
        let submit = |bytes| inbox.submit(Vec::new(), bytes).now_or_never();
        assert!(submit(CLIENT_BUDGET_BYTES * 2).is_some());
        assert!(submit(1).is_none());
        assert!(inbox.send(Input::DiskFull(true)).now_or_never().is_some());
        drop(receivers.submissions.try_recv().unwrap());
        assert!(submit(1).is_some());
    }
}
