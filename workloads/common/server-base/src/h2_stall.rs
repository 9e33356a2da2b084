//! Detects stalled HTTP/2 responses. A client can keep its connection alive but never open a stream's flow-control window, and
//! the pending response then holds memory and counts against the in-flight limits. In HTTP/1 the socket itself stalls, which
//! [`crate::write_timeout`] detects.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame, SizeHint};
use tokio::time::Instant;

use crate::write_timeout::{STALL_CHECKS, is_stalled};

/// Tracks the in-flight responses of one connection.
#[derive(Clone, Debug, Default)]
pub struct StallDetector(Arc<Mutex<InFlight>>);

#[derive(Debug, Default)]
struct InFlight {
    next: u64,
    /// When each response began to wait for the client.
    waiting: BTreeMap<u64, Instant>,
}

/// Tracks one response until it is dropped.
#[derive(Debug)]
pub struct ResponseProgress {
    detector: StallDetector,
    id: u64,
}

impl StallDetector {
    /// Starts tracking a response, initially waiting for the client.
    pub fn begin(&self) -> ResponseProgress {
        let mut in_flight = self.lock();
        let id = in_flight.next;
        in_flight.next += 1;
        in_flight.waiting.insert(id, Instant::now());
        ResponseProgress {
            detector: self.clone(),
            id,
        }
    }

    /// Completes when some response has waited too long for the client: at most `timeout`.
    pub async fn stalled(&self, timeout: Duration) {
        loop {
            tokio::time::sleep(timeout / STALL_CHECKS).await;
            let now = Instant::now();
            let in_flight = self.lock();
            let mut waiting = in_flight.waiting.values();
            if waiting.any(|since| is_stalled(now.duration_since(*since), timeout)) {
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, InFlight> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ResponseProgress {
    /// The client accepted the previous frame and the next one is ready: restarts the timer.
    fn on_frame_ready(&self) {
        self.detector.lock().waiting.insert(self.id, Instant::now());
    }

    /// The body has no frame ready: stops the timer, since the client is not the cause.
    fn on_body_pending(&self) {
        self.detector.lock().waiting.remove(&self.id);
    }
}

impl Drop for ResponseProgress {
    fn drop(&mut self) {
        self.detector.lock().waiting.remove(&self.id);
    }
}

/// A response body that reports its progress.
#[derive(Debug)]
pub struct TrackedBody<B> {
    body: B,
    /// `None` over HTTP/1.
    sending: Option<ResponseProgress>,
    begun: bool,
}

impl<B> TrackedBody<B> {
    /// Wraps a body.
    pub fn new(body: B, sending: Option<ResponseProgress>) -> Self {
        Self {
            body,
            sending,
            begun: false,
        }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for TrackedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        if let Some(sending) = &self.sending {
            match frame {
                Poll::Pending => sending.on_body_pending(),
                Poll::Ready(_) => sending.on_frame_ready(),
            }
        }
        self.begun |= frame.is_ready();
        frame
    }

    /// Over HTTP/2, forces one more poll for the end of the body. hyper makes it only after all earlier frames are sent.
    fn is_end_stream(&self) -> bool {
        let is_ended = self.body.is_end_stream();
        is_ended && !(self.begun && self.sending.is_some())
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(400);

    #[tokio::test]
    async fn only_a_response_blocked_on_the_client_stalls() {
        let flow = StallDetector::default();
        let within = |time: Duration| tokio::time::timeout(time, flow.stalled(TIMEOUT));
        assert!(within(TIMEOUT * 3).await.is_err(), "nothing is under way");
        let ours = flow.begin();
        ours.on_body_pending();
        drop(flow.begin());
        assert!(within(TIMEOUT * 3).await.is_err(), "it is our turn");
        for _ in 0..4 {
            ours.on_frame_ready();
            assert!(within(TIMEOUT / 2).await.is_err(), "it moves");
        }
        let (_other, begun) = (flow.begin(), Instant::now());
        flow.stalled(TIMEOUT).await;
        assert!(begun.elapsed() < TIMEOUT, "the first of them counts");
    }
}
