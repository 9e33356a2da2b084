//! HTTP admission control: bounds the number and total size of in-flight requests and responses.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Poll};

use axum::body::Body;
use axum::extract::FromRequestParts;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body::{Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::problem::{ApiError, busy, too_large};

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
}

/// An admitted request. Dropping it releases its budget.
#[derive(Debug)]
pub struct Admitted {
    _request: Reservation,
    bytes: Reservation,
}

impl Admission {
    /// Allows `requests` concurrent requests with `bytes` in total, and another `bytes` for responses.
    pub fn new(requests: usize, bytes: usize) -> Self {
        Self {
            requests: ResourceLimit::new("max-pending-requests", requests, |usage| &usage.requests),
            bytes: ResourceLimit::new("max-pending-bytes", bytes, |usage| &usage.bytes),
            responses: ResourceLimit::new("max-pending-bytes of responses", bytes, |usage| {
                &usage.responses
            }),
        }
    }

    /// Admits a request before its body is read. Reserves its `Content-Length`, or `limit` if it has none.
    pub fn admit(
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
        Ok(Admitted {
            _request: self.requests.take(usage, 1)?,
            bytes: self.bytes.take(usage, need.unwrap_or(limit))?,
        })
    }

    /// Builds a response body. A large one counts against the budget until it is sent, so that slow readers cannot exhaust
    /// memory. It is chunked, because data already handed to hyper is no longer counted.
    pub fn response_body(&self, usage: &ConnectionUsage, bytes: Bytes) -> Result<Body, ApiError> {
        if bytes.len() <= CHUNK_BYTES {
            return Ok(bytes.into());
        }
        let part = self.responses.take(usage, bytes.len())?;
        Ok(Body::new(ChunkedBody {
            rest: bytes,
            _reservation: part,
        }))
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

/// A reserved amount of a budget, released on drop.
#[derive(Debug)]
struct Reservation {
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

    fn take(&self, usage: &ConnectionUsage, need: usize) -> Result<Reservation, ApiError> {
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
            Ok(permit) => Ok(Reservation {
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

impl Reservation {
    fn shrink(&mut self, to: usize) {
        let over = self.permit.num_permits().saturating_sub(to);
        if let Some(over) = self.permit.split(over) {
            (self.counter)(&self.usage.0).fetch_sub(over.num_permits(), SeqCst);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        (self.counter)(&self.usage.0).fetch_sub(self.permit.num_permits(), SeqCst);
    }
}

/// A response body that is sent in chunks and holds its reservation.
struct ChunkedBody {
    rest: Bytes,
    _reservation: Reservation,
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
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn of_length(length: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(CONTENT_LENGTH, HeaderValue::from_static(length))])
    }

    #[test]
    fn requests_over_the_limits_are_rejected() {
        let admission = Admission::new(2, 10);
        // Each on a connection of its own.
        let admit = |headers: HeaderMap| {
            admission.admit(
                &ConnectionUsage::default(),
                &headers,
                6,
                "body",
                "max-value-bytes",
            )
        };
        let status = |result: Result<Admitted, ApiError>| {
            result.map(|_| ()).map_err(|refusal| refusal.problem.status)
        };
        assert_eq!(status(admit(of_length("7"))), Err(413));
        assert_eq!(
            status(admit(of_length("99999999999999999999"))),
            Ok(()),
            "an unparsable length is left to hyper"
        );
        let mut first = admit(HeaderMap::new()).unwrap();
        assert_eq!(
            status(admit(of_length("5"))),
            Err(429),
            "without a length the limit is reserved"
        );
        first.shrink(1);
        let second = admit(of_length("5")).unwrap();
        assert_eq!(
            status(admit(of_length("0"))),
            Err(429),
            "two requests at a time"
        );
        drop(second);
        assert_eq!(status(admit(of_length("5"))), Ok(()));
    }

    #[tokio::test]
    async fn large_response_counts_until_it_is_sent() {
        let admission = Admission::new(1, 300_000);
        let response = |bytes| admission.response_body(&ConnectionUsage::default(), bytes);
        let large = Bytes::from((0..200_000u32).map(|at| at as u8).collect::<Vec<_>>());
        let body = response(large.clone()).unwrap();
        assert_eq!(response(large.clone()).unwrap_err().problem.status, 429);
        assert!(response(Bytes::from_static(b"small")).is_ok());
        assert_eq!(axum::body::to_bytes(body, usize::MAX).await.unwrap(), large);
        assert!(response(large).is_ok());
    }

    #[test]
    fn one_connection_cannot_exceed_its_share() {
        let admission = Admission::new(16, 8 << 20);
        let admit = |usage: &ConnectionUsage, length| {
            admission.admit(
                usage,
                &of_length(length),
                8 << 20,
                "body",
                "max-value-bytes",
            )
        };
        let (one, other) = (ConnectionUsage::default(), ConnectionUsage::default());
        // One request of any size is admitted, and uses up the connection's part of the limit.
        let large = admit(&one, "4194304").unwrap();
        let refusal = admit(&one, "1").unwrap_err();
        assert_eq!(refusal.problem.status, 429);
        assert!(
            refusal
                .problem
                .detail
                .contains("max-pending-bytes (1048576)"),
            "{refusal:?}"
        );
        let mut second = admit(&other, "1048576").unwrap();
        assert!(admit(&other, "1").is_err());
        second.shrink(10);
        let third = admit(&other, "1048566").unwrap();
        let refusal = admit(&other, "0").unwrap_err();
        assert!(
            refusal.problem.detail.contains("max-pending-requests (2)"),
            "{refusal:?}"
        );
        drop((large, second, third));
        assert!(admit(&one, "1048576").is_ok() && admit(&other, "1048576").is_ok());
        // Unread responses do not block requests.
        let responses: Vec<_> = (0..8)
            .map(|_| {
                admission
                    .response_body(&ConnectionUsage::default(), vec![0; 1 << 20].into())
                    .unwrap()
            })
            .collect();
        assert!(
            admission
                .response_body(&other, vec![0; 1 << 20].into())
                .is_err()
        );
        assert!(admit(&other, "8388608").is_ok());
        drop(responses);
    }
}
