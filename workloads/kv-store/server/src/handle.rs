//! Access to the driver thread from any task.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use quorate_kv_store_core::api::{Error, Request, Response};
use quorate_kv_store_core::node::{Input, Node};
use quorate_kv_store_core::range;
use quorate_server_base::trace::{Span, SpanKind, TraceContext};
use quorate_store::StateError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::metrics::RequestMetrics;

/// The limit on the node's pending requests. The front ends have lower limits, but one DynamoDB
/// request can make many, and the request of a client that has disconnected stays pending.
const MAX_PENDING_REQUESTS: usize = 1 << 16;
/// The driver counts as stalled after this many request timeouts without a round.
const STALL_TIMEOUTS: u32 = 3;

/// An event for the driver. The queue is unbounded: requests and messages hold a permit, and the
/// other events are rare or complete work that the driver started.
pub enum Event {
    Input(Input),
    Request {
        request: Request,
        trace: Bytes,
        responder: Responder<Response>,
    },
    Call(range::Request, Responder<range::Response>),
    Message(Bytes, OwnedSemaphorePermit),
    Inspect(Box<dyn FnOnce(&Node) + Send>),
    SyncFailed(StateError),
    Stop,
}

/// Delivers the result of one request.
pub struct Responder<T> {
    result: oneshot::Sender<Result<T, Error>>,
    _permit: OwnedSemaphorePermit,
}

impl<T> Responder<T> {
    pub fn send(self, result: Result<T, Error>) {
        // The client may have disconnected.
        let _ = self.result.send(result);
    }
}

/// A handle to the member's node; clones share it.
#[derive(Clone)]
pub struct Handle(Arc<Shared>);

struct Shared {
    events: mpsc::Sender<Event>,
    permits: Arc<Semaphore>,
    metrics: RequestMetrics,
    request_timeout: Duration,
    /// How many rounds the driver has finished.
    rounds: AtomicU64,
}

impl Handle {
    pub fn new(
        metrics: RequestMetrics,
        request_timeout: Duration,
    ) -> (Self, mpsc::Receiver<Event>) {
        let (events, inbox) = mpsc::channel();
        let permits = Arc::new(Semaphore::new(MAX_PENDING_REQUESTS));
        (
            Self(Arc::new(Shared {
                events,
                permits,
                metrics,
                request_timeout,
                rounds: AtomicU64::new(0),
            })),
            inbox,
        )
    }

    pub fn metrics(&self) -> &RequestMetrics {
        &self.0.metrics
    }

    pub fn request_timeout(&self) -> Duration {
        self.0.request_timeout
    }

    /// Notes that the driver has finished a round.
    pub fn on_round(&self) {
        self.0.rounds.fetch_add(1, Ordering::Relaxed);
    }

    /// Serves a client's request.
    pub async fn request(&self, request: Request) -> Result<Response, Error> {
        let span = Span::child("kv_store.request", SpanKind::Internal);
        let trace = span
            .context()
            .filter(|_| span.is_recording())
            .map_or_else(Bytes::new, TraceContext::to_bytes);
        self.submit(|responder| Event::Request {
            request,
            trace,
            responder,
        })
        .await
    }

    /// Routes a request to one range.
    pub async fn call(&self, request: range::Request) -> Result<range::Response, Error> {
        self.submit(|responder| Event::Call(request, responder))
            .await
    }

    /// Reads the node's state, after all earlier events.
    pub async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Node) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.submit(|responder| Event::Inspect(Box::new(|node| responder.send(Ok(read(node))))))
            .await
    }

    /// Queues an input. It is dropped if the driver has stopped.
    pub fn input(&self, input: Input) {
        self.send(Event::Input(input));
    }

    /// Queues an event, and returns false if the driver has stopped.
    pub fn send(&self, event: Event) -> bool {
        self.0.events.send(event).is_ok()
    }

    async fn submit<T>(&self, event: impl FnOnce(Responder<T>) -> Event) -> Result<T, Error> {
        let busy = |_| Error::Busy(format!("the member has {MAX_PENDING_REQUESTS}"));
        let _permit = Arc::clone(&self.0.permits)
            .try_acquire_owned()
            .map_err(busy)?;
        let (result, mut receiver) = oneshot::channel();
        if !self.send(event(Responder { result, _permit })) {
            return Err(Error::Unavailable(
                "this member is stopping or damaged; use another one".into(),
            ));
        }
        // The node times out each step of a request, so only a stalled driver ends the wait here.
        let stall_timeout = self.0.request_timeout * STALL_TIMEOUTS;
        loop {
            let rounds = self.0.rounds.load(Ordering::Relaxed);
            match tokio::time::timeout(stall_timeout, &mut receiver).await {
                Ok(Ok(result)) => return result,
                Err(_) if self.0.rounds.load(Ordering::Relaxed) > rounds => {}
                _ => {
                    return Err(Error::Unknown(
                        "this member has stopped, or its disk is stalled".into(),
                    ));
                }
            }
        }
    }
}
