//! HTTP admission control: reserves the memory of requests and responses, within the limits of the listener and the connection.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::extract::FromRequestParts;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body::{Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::problem::{ApiError, busy, too_large};
use crate::client_memory::{self, ClientMemory, Exhausted, Reservation, SMALL_BYTES, Use};
use crate::serve::{CONNECTION_WINDOW, STREAM_WINDOW};

/// How long a request waits for memory before it is refused.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// The unread bodies of one connection's waiting requests. With more, they would fill its HTTP/2
/// window, and an admitted request could not be read.
const MAX_WAITING_BYTES: usize = (CONNECTION_WINDOW - 2 * STREAM_WINDOW) as usize;
/// A response of at most this size fits the buffer that its connection has reserved.
const UNCOUNTED_BYTES: usize = 4096;

/// Larger responses are sent in chunks of this size.
const CHUNK_BYTES: usize = 64 << 10;

/// A connection may use `1 / CONNECTION_SHARES` of each budget, but always one request or response of any size.
const CONNECTION_SHARES: usize = 8;

/// The remaining budgets. Requests and responses have separate byte budgets, so slow readers cannot block writers.
#[derive(Debug)]
pub struct Admission {
    requests: ResourceLimit,
    bytes: ResourceLimit,
    responses: ResourceLimit,
    waiting: ResourceLimit,
    memory: ClientMemory,
}

/// An admitted request. Dropping it releases its budget.
#[derive(Debug)]
pub struct Admitted {
    _request: Share,
    bytes: Share,
    memory: Reservation,
}

impl Admission {
    /// Allows `requests` concurrent requests with `bytes` in total, and another `bytes` for responses, as far as the process's
    /// memory for clients has room.
    pub fn new(requests: usize, bytes: usize) -> Self {
        Self {
            memory: client_memory::global().clone(),
            waiting: ResourceLimit {
                per_connection: MAX_WAITING_BYTES,
                ..ResourceLimit::new("waiting requests", Semaphore::MAX_PERMITS, |usage| {
                    &usage.waiting
                })
            },
            requests: ResourceLimit::new("max-pending-requests", requests, |usage| &usage.requests),
            bytes: ResourceLimit::new("max-pending-bytes", bytes, |usage| &usage.bytes),
            responses: ResourceLimit::new("max-pending-bytes of responses", bytes, |usage| {
                &usage.responses
            }),
        }
    }

    /// Admits a request before its body is read. Reserves its `Content-Length`, or `limit` if it has none.
    /// Waits a few seconds for memory.
    pub async fn admit(
        &self,
        usage: &ConnectionUsage,
        headers: &HeaderMap,
        limit: usize,
        field: &str,
        limit_name: &str,
    ) -> Result<Admitted, ApiError> {
        let length = headers
            .get(CONTENT_LENGTH)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| text.parse::<u64>().ok());
        if length.is_some_and(|length| length > limit as u64) {
            return Err(too_large(field, limit_name, limit));
        }
        let need = length.and_then(|length| usize::try_from(length).ok());
        self.admit_bytes(usage, need.unwrap_or(limit)).await
    }

    /// Like [`Self::admit`], for a request whose length is known and allowed.
    pub async fn admit_bytes(
        &self,
        usage: &ConnectionUsage,
        length: usize,
    ) -> Result<Admitted, ApiError> {
        let memory = match self.try_reserve(length) {
            Ok(memory) => memory,
            Err(exhausted) => Box::pin(self.wait(usage, length, exhausted)).await?,
        };
        Ok(Admitted {
            _request: self.requests.take(usage, 1)?,
            bytes: self.bytes.take(usage, length)?,
            memory,
        })
    }

    /// A small response is never refused, because its request may have changed data. So there must be room for it first.
    fn try_reserve(&self, length: usize) -> Result<Reservation, Exhausted> {
        if !self.memory.has_room(Use::Reply) {
            self.memory.try_reserve(Use::Reply, UNCOUNTED_BYTES)?;
        }
        self.memory.try_reserve(Use::Request, length)
    }

    async fn wait(
        &self,
        usage: &ConnectionUsage,
        length: usize,
        exhausted: Exhausted,
    ) -> Result<Reservation, ApiError> {
        // The start of the body arrives meanwhile, and stays in the connection's buffers.
        let buffered = length.clamp(UNCOUNTED_BYTES, STREAM_WINDOW as usize);
        let _share = self.waiting.take(usage, buffered).map_err(|_| exhausted)?;
        // Waiting requests leave a quarter of that memory to new connections.
        if self.memory.used(Use::Connection) > self.memory.limit(Use::Connection) / 4 * 3 {
            return Err(exhausted.into());
        }
        let _buffers = self.memory.charge(Use::Connection, buffered);
        let reserved = tokio::time::timeout(MAX_WAIT, async {
            drop(self.memory.reserve(Use::Reply, UNCOUNTED_BYTES).await);
            self.memory.reserve(Use::Request, length).await
        });
        Ok(reserved.await.map_err(|_| exhausted)?)
    }

    /// Builds a response body, which counts until it is sent, so that slow readers cannot exhaust memory. Only a large one can
    /// be refused.
    pub fn response_body(&self, usage: &ConnectionUsage, bytes: Bytes) -> Result<Body, ApiError> {
        let length = bytes.len();
        if length <= UNCOUNTED_BYTES {
            return Ok(bytes.into());
        }
        if length <= SMALL_BYTES {
            return Ok(self.memory.charge(Use::Reply, length).attach(bytes).into());
        }
        let share = self.responses.take(usage, length)?;
        let reservation = self.memory.try_reserve(Use::Reply, length)?;
        Ok(ChunkedBody::reserved(bytes, reservation, Some(share)))
    }

    /// Builds the body of a response whose memory was reserved before it was encoded.
    pub fn reserved_body(bytes: Bytes, reservation: Reservation) -> Body {
        ChunkedBody::reserved(bytes, reservation, None)
    }

    /// Like [`Self::reserved_body`], for a read. A large one is refused if its connection has used its share.
    pub fn read_body(
        &self,
        usage: &ConnectionUsage,
        bytes: Bytes,
        reservation: Reservation,
    ) -> Result<Body, ApiError> {
        if bytes.len() <= UNCOUNTED_BYTES {
            return Ok(bytes.into());
        }
        let share = (bytes.len() > SMALL_BYTES).then(|| self.responses.take(usage, bytes.len()));
        Ok(ChunkedBody::reserved(
            bytes,
            reservation,
            share.transpose()?,
        ))
    }
}

/// The budget used by one connection. The server adds it to the extensions of each request.
#[derive(Clone, Debug, Default)]
pub struct ConnectionUsage(Arc<UsageCounters>);

#[derive(Debug, Default)]
struct UsageCounters {
    requests: AtomicUsize,
    bytes: AtomicUsize,
    responses: AtomicUsize,
    waiting: AtomicUsize,
}

impl<S: Send + Sync> FromRequestParts<S> for ConnectionUsage {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().cloned().unwrap_or_default())
    }
}

/// A resource limit, in total and per connection.
#[derive(Debug)]
struct ResourceLimit {
    name: &'static str,
    total: Arc<Semaphore>,
    per_connection: usize,
    counter: fn(&UsageCounters) -> &AtomicUsize,
}

/// A used amount of a limit, released on drop.
#[derive(Debug)]
struct Share {
    permit: OwnedSemaphorePermit,
    usage: ConnectionUsage,
    counter: fn(&UsageCounters) -> &AtomicUsize,
}

impl ResourceLimit {
    fn new(name: &'static str, all: usize, of: fn(&UsageCounters) -> &AtomicUsize) -> Self {
        Self {
            name,
            total: Arc::new(Semaphore::new(all)),
            per_connection: all / CONNECTION_SHARES,
            counter: of,
        }
    }

    fn take(&self, usage: &ConnectionUsage, need: usize) -> Result<Share, ApiError> {
        let own = (self.counter)(&usage.0);
        let fits =
            |had: usize| (had == 0 || had + need <= self.per_connection).then_some(had + need);
        own.try_update(SeqCst, SeqCst, fits).map_err(|_| {
            busy(&format!(
                "this connection has reached its share of {} ({}); use more connections",
                self.name, self.per_connection
            ))
        })?;
        let permits = u32::try_from(need).unwrap_or(u32::MAX);
        match self.total.clone().try_acquire_many_owned(permits) {
            Ok(permit) => Ok(Share {
                permit,
                usage: usage.clone(),
                counter: self.counter,
            }),
            Err(_) => {
                own.fetch_sub(need, SeqCst);
                Err(busy(&format!("{} is reached", self.name)))
            }
        }
    }
}

impl Share {
    fn shrink(&mut self, to: usize) {
        let over = self.permit.num_permits().saturating_sub(to);
        if let Some(over) = self.permit.split(over) {
            (self.counter)(&self.usage.0).fetch_sub(over.num_permits(), SeqCst);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        (self.counter)(&self.usage.0).fetch_sub(self.permit.num_permits(), SeqCst);
    }
}

/// A response body that is sent in chunks, to distinguish a slow reader from a stalled one.
struct ChunkedBody {
    rest: Bytes,
    _share: Option<Share>,
}

impl ChunkedBody {
    fn reserved(bytes: Bytes, mut reservation: Reservation, share: Option<Share>) -> Body {
        reservation.shrink_to(bytes.len());
        reservation.grow(bytes.len() - reservation.bytes());
        Body::new(Self {
            rest: reservation.attach(bytes),
            _share: share,
        })
    }
}

impl http_body::Body for ChunkedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let length = self.rest.len().min(CHUNK_BYTES);
        let piece = self.rest.split_to(length);
        Poll::Ready((!piece.is_empty()).then(|| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}

impl Admitted {
    /// Shrinks the reservation to the actual body length.
    pub fn shrink(&mut self, length: usize) {
        self.bytes.shrink(length);
        self.memory.shrink_to(length);
    }
}

#[cfg(test)]
mod tests;
