//! The boundary between clients and I/O: calls go out, and replies and the time come in.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use quorate_kafka::{Reader, Request, encode_request, read_response};

use crate::error::{Error, Result};

pub(crate) const CLIENT_ID: &str = "quorate";
pub(crate) const MAX_ELEMENTS: usize = 10_000_000;

/// A request for the driver to send. Calls are independent, and may be reordered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// Identifies the reply.
    pub id: u64,
    /// The cluster's bootstrap servers, which select the credentials.
    pub cluster: Arc<str>,
    /// The broker's `HOST:PORT`.
    pub address: String,
    /// The chunks of the frame, with its length prefix.
    pub frame: Vec<Bytes>,
    /// How long the broker may be silent.
    pub timeout: Duration,
}

/// The outcome of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The call's ID.
    pub id: u64,
    /// The response frame, without its length prefix.
    pub result: Result<Bytes>,
}

/// A handle to the calls and timers of some clients.
#[derive(Clone, Default)]
pub struct Reactor(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    next_id: u64,
    unsent: Vec<Call>,
    awaited: BTreeMap<u64, Option<Result<Bytes>>>,
    /// The owner's clock, in milliseconds.
    now: Option<i64>,
    /// The sum of that clock's forward steps. Timers use it, because the clock may be set back.
    elapsed: i64,
    timers: BTreeSet<i64>,
}

/// Forgets a call when its operation ends or is cancelled.
struct CallGuard<'a>(&'a Reactor, u64);

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        self.0.state().awaited.remove(&self.1);
    }
}

impl Reactor {
    /// A reactor whose call IDs start here. They must differ from those of a predecessor.
    pub fn new(first_call_id: u64) -> Self {
        let reactor = Self::default();
        reactor.state().next_id = first_call_id;
        reactor
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic under the lock")
    }

    /// Sets the time, in milliseconds.
    pub fn advance(&self, now: i64) {
        let state = &mut *self.state();
        state.elapsed += state.now.replace(now).map_or(0, |last| (now - last).max(0));
        state.timers.retain(|due| *due > state.elapsed);
    }

    /// The time that was last set.
    pub fn now(&self) -> i64 {
        self.state().now.unwrap_or(0)
    }

    /// When the next sleep ends.
    pub fn next_deadline(&self) -> Option<i64> {
        let state = self.state();
        Some(state.now? + state.timers.first()? - state.elapsed)
    }

    /// The calls to send.
    pub fn take_calls(&self) -> Vec<Call> {
        std::mem::take(&mut self.state().unsent)
    }

    /// Stores a reply for the next poll. A reply to a cancelled call is dropped.
    pub fn on_reply(&self, reply: Reply) {
        if let Some(slot) = self.state().awaited.get_mut(&reply.id) {
            *slot = Some(reply.result);
        }
    }

    /// Waits for this many milliseconds.
    pub async fn sleep(&self, millis: i64) {
        let due = self.state().elapsed + millis;
        poll_fn(|_| {
            let mut state = self.state();
            if state.elapsed >= due {
                return Poll::Ready(());
            }
            state.timers.insert(due);
            Poll::Pending
        })
        .await;
    }

    pub(crate) async fn call<R: Request>(
        &self,
        cluster: &Arc<str>,
        address: &str,
        timeout: Duration,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        let id = self.state().next_id;
        let correlation = id as i32 & i32::MAX;
        let call = Call {
            id,
            cluster: Arc::clone(cluster),
            address: address.into(),
            frame: encode_request(correlation, version, CLIENT_ID, request),
            timeout,
        };
        let frame = self.send(call).await;
        let response = frame.and_then(|frame| decode::<R>(frame, version, correlation));
        response.map_err(|error| {
            let text = format!("the broker at {address}: {error}");
            if error.is_retriable() {
                Error::Unavailable(text)
            } else {
                Error::Fatal(text)
            }
        })
    }

    async fn send(&self, call: Call) -> Result<Bytes> {
        let guard = CallGuard(self, call.id);
        let due = {
            let mut state = self.state();
            // The driver normally reports the timeout, but cannot interrupt a name lookup.
            let due = state.elapsed + 2 * call.timeout.as_millis() as i64;
            state.next_id = call.id.wrapping_add(1);
            state.awaited.insert(call.id, None);
            state.unsent.push(call);
            due
        };
        poll_fn(|_| {
            let mut state = self.state();
            match state.awaited.get_mut(&guard.1).and_then(Option::take) {
                Some(result) => Poll::Ready(result),
                None if state.elapsed < due => Poll::Pending,
                None => Poll::Ready(Err(Error::Unavailable("timed out".into()))),
            }
        })
        .await
    }
}

pub(crate) fn decode<R: Request>(
    frame: Bytes,
    version: i16,
    correlation: i32,
) -> Result<R::Response> {
    match read_response::<R>(&mut Reader::new(frame, MAX_ELEMENTS), version) {
        Ok((echoed, response)) if echoed == correlation => Ok(response),
        Ok(_) => Err(Error::Fatal(
            "the response has an unexpected correlation ID".into(),
        )),
        Err(error) => Err(Error::Fatal(format!("the response is malformed: {error}"))),
    }
}
