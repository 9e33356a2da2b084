//! A RateLimiter member's outbound connection to one peer. Requests and one-way notifications are pipelined, and queued ones are
//! sent in one write.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_member_runtime::peer::{PeerConfig, PeerLimits, PeerStream};
use quorate_rate_limiter_core::notification::Notification;
use quorate_rate_limiter_core::ring::{DecideRequest, DecideResponse, Ring};
use quorate_rate_limiter_core::{CounterOp, DecisionMode, OpResult};
use quorate_server_base::trace::{Span, SpanKind, TraceContext};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;

use super::{LIMITS, trace_frame};

/// Messages queued per peer. Further requests fail at once.
const QUEUE_CAPACITY: usize = 4096;
/// Handover chunks queued per peer. A large table would otherwise fill the queue with hundreds of
/// megabytes, and forwarded requests would time out behind them.
const MAX_QUEUED_CHUNKS: usize = 8;
/// The timeout of a forwarded request. It is short because the caller is waiting; Envoy's default timeout is 20 ms.
/// Unit tests count hits exactly, so a busy machine must not make their requests fall back.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 10_000 } else { 100 });
/// A connection fails if a write makes no progress for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a peer may take to confirm earlier messages.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before reconnecting.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// The results of a forwarded request. The error is the peer's ring if it rejected the request, or `None` without a response.
pub type ForwardResult = Result<Vec<OpResult>, Option<Ring>>;

/// A handle to the connection to one peer.
#[derive(Clone, Debug)]
pub struct PeerConnection {
    queue: mpsc::Sender<Outbound>,
    /// Incremented on every connect and disconnect, so it is odd while connected.
    state: watch::Receiver<u64>,
    chunk_permits: Arc<Semaphore>,
}

#[derive(Debug)]
enum Outbound {
    Request(PendingRequest),
    Notification(Bytes),
    /// A notification that counts against [`MAX_QUEUED_CHUNKS`].
    Chunk(Bytes, OwnedSemaphorePermit),
}

#[derive(Debug)]
struct PendingRequest {
    version: u64,
    ops: Vec<CounterOp>,
    mode: DecisionMode,
    trace: Option<TraceContext>,
    response: oneshot::Sender<Result<Vec<OpResult>, Ring>>,
}

impl PeerConnection {
    /// Connects at once, and reconnects after failures until all handles are dropped.
    pub fn open(config: PeerConfig, to: String) -> Self {
        let (queue, outbound) = mpsc::channel(QUEUE_CAPACITY);
        let (opened, state) = watch::channel(0);
        tokio::spawn(run_connection(config, to, outbound, opened));
        Self {
            queue,
            state,
            chunk_permits: Arc::new(Semaphore::new(MAX_QUEUED_CHUNKS)),
        }
    }

    /// Forwards operations to the peer, which owns them under ring `version`.
    pub async fn request(
        &self,
        version: u64,
        ops: Vec<CounterOp>,
        mode: DecisionMode,
    ) -> ForwardResult {
        let (reply, response_receiver) = oneshot::channel();
        let span = Span::child("rate_limiter.forward", SpanKind::Client);
        let pending = PendingRequest {
            version,
            ops,
            mode,
            trace: span.context().filter(|_| span.is_recording()),
            response: reply,
        };
        if self.queue.try_send(Outbound::Request(pending)).is_err() {
            return Err(None);
        }
        match timeout(REQUEST_TIMEOUT, response_receiver).await {
            Ok(Ok(reply)) => reply.map_err(Some),
            _ => Err(None),
        }
    }

    /// Queues a notification. Delivery is not guaranteed.
    pub fn notify(&self, notification: &Notification) {
        let _ = self
            .queue
            .try_send(Outbound::Notification(notification.encode().into()));
    }

    /// Queues an encoded one-way message. Returns false if the connection is down or its queue is full.
    pub fn send_frame(&self, frame: Bytes) -> bool {
        *self.state.borrow() % 2 == 1 && self.queue.try_send(Outbound::Notification(frame)).is_ok()
    }

    /// The generation of the open connection, or of the next one.
    pub fn generation(&self) -> u64 {
        *self.state.borrow() | 1
    }

    /// Waits until that generation has connected, or the connection task has ended.
    pub async fn opened(&self, generation: u64) {
        let _ = self.state.clone().wait_for(|it| *it >= generation).await;
    }

    /// Waits for connection `generation` and sends a notification only on it, so that it arrives after all earlier messages
    /// or not at all. Returns whether it was queued.
    pub async fn deliver(&self, generation: u64, notification: &Notification) -> bool {
        let notification = Bytes::from(notification.encode());
        let sent = async {
            self.opened(generation).await;
            let place = Arc::clone(&self.chunk_permits).acquire_owned().await.ok()?;
            let permit = self.queue.reserve().await.ok()?;
            let is_open = *self.state.borrow() == generation;
            is_open.then(|| permit.send(Outbound::Chunk(notification, place)))
        };
        matches!(timeout(WRITE_TIMEOUT, sent).await, Ok(Some(())))
    }

    /// Whether the peer has handled everything that was queued on connection `generation`. A peer
    /// answers an empty request, and does so after all earlier messages.
    pub async fn confirm(&self, generation: u64) -> bool {
        let (response, answered) = oneshot::channel();
        let request = Outbound::Request(PendingRequest {
            version: u64::MAX,
            ops: Vec::new(),
            mode: DecisionMode::Explain,
            trace: None,
            response,
        });
        self.queue.try_send(request).is_ok()
            && matches!(timeout(CONFIRM_TIMEOUT, answered).await, Ok(Ok(_)))
            && *self.state.borrow() == generation
    }
}

async fn run_connection(
    config: PeerConfig,
    to: String,
    mut queue: mpsc::Receiver<Outbound>,
    state: watch::Sender<u64>,
) {
    let limits = PeerLimits {
        write_timeout: WRITE_TIMEOUT,
        ..LIMITS
    };
    loop {
        // Requests fail at once while there is no connection.
        let dialled = tokio::select! {
            dialled = config.connect(&to, limits) => dialled,
            () = discard_queued(&mut queue) => return,
        };
        let ended = match dialled {
            Ok(stream) => {
                state.send_modify(|state| *state += 1);
                let ended = exchange(stream, &mut queue).await;
                state.send_modify(|state| *state += 1);
                ended
            }
            Err(error) => Err(error),
        };
        match ended {
            Ok(()) => return,
            Err(error) => tracing::debug!(to, %error, "a connection between members ended"),
        }
        if timeout(RECONNECT_DELAY, discard_queued(&mut queue))
            .await
            .is_ok()
        {
            return;
        }
    }
}

/// Drops queued messages until all handles are gone.
async fn discard_queued(queue: &mut mpsc::Receiver<Outbound>) {
    while queue.recv().await.is_some() {}
}

/// Sends queued messages and dispatches responses, until all handles are gone or the connection fails.
async fn exchange(mut stream: PeerStream, queue: &mut mpsc::Receiver<Outbound>) -> io::Result<()> {
    let (mut waiting, mut last) = (HashMap::new(), 0_u64);
    loop {
        tokio::select! {
            first = queue.recv() => {
                let mut next = Some(match first {
                    Some(first) => first,
                    None => return Ok(()),
                });
                while let Some(said) = next {
                    let frame = match said {
                        Outbound::Notification(notice) => notice,
                        Outbound::Chunk(chunk, _place) => chunk,
                        Outbound::Request(asked) => {
                            if let Some(trace) = asked.trace {
                                stream.feed(&trace_frame::encode(trace)).await?;
                            }
                            last += 1;
                            waiting.insert(last, asked.response);
                            let question = DecideRequest {
                                number: last,
                                version: asked.version,
                                mode: asked.mode,
                                ops: asked.ops,
                            };
                            question.encode().into()
                        }
                    };
                    stream.feed(&frame).await?;
                    next = queue.try_recv().ok();
                }
                stream.flush().await?;
            }
            frame = stream.recv() => {
                let answer = DecideResponse::decode(&frame?).map_err(io::Error::other)?;
                if let Some(asked) = waiting.remove(&answer.number) {
                    // The caller may have timed out.
                    let _ = asked.send(answer.results);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn chunks_wait_for_the_connection_and_leave_the_queue_to_requests() {
        let (queue, mut outbound) = mpsc::channel(QUEUE_CAPACITY);
        let (_opened, state) = watch::channel(1);
        let connection = PeerConnection {
            queue,
            state,
            chunk_permits: Arc::new(Semaphore::new(MAX_QUEUED_CHUNKS)),
        };
        let chunk = Notification::Handover(vec![0; 100]);
        let deliver = || connection.deliver(1, &chunk).now_or_never();
        assert_eq!((0..20).filter_map(|_| deliver()).count(), MAX_QUEUED_CHUNKS);
        assert!(connection.send_frame(Bytes::new()));
        outbound.recv().await;
        assert_eq!(deliver(), Some(true));
    }
}
