//! Lingering close: drains an HTTP request's body after an early response (400, 413, 429).
//!
//! Closing a connection while the client is still sending causes a TCP reset, which can discard the response before the client
//! reads it. So the rest of the body is read and discarded first, up to a limit.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http::header::EXPECT;
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::BodyExt;

/// Draining stops after this many bytes, or after `DRAIN_TIMEOUT`.
const MAX_DRAIN_BYTES: usize = 16 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Drains the body of a request that is rejected before it reaches a handler.
pub async fn drain_body(request: Request) {
    if !request.headers().contains_key(EXPECT) {
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, discard(request.into_body())).await;
    }
}

/// Middleware: reads what the handler left of the body.
pub async fn linger(request: Request, next: Next) -> Response {
    // A client that sent `Expect` has sent no body yet, and reading would trigger `100 Continue`.
    if request.body().is_end_stream() || request.headers().contains_key(EXPECT) {
        return next.run(request).await;
    }
    let (head, body) = request.into_parts();
    let mut rest = Shared(Arc::new(Mutex::new(body)));
    let shared_body = Body::new(Shared(Arc::clone(&rest.0)));
    let response = next.run(Request::from_parts(head, shared_body)).await;
    // A handler that still holds the body is streaming in both directions, as gRPC reflection does.
    if Arc::strong_count(&rest.0) == 1 && !rest.is_end_stream() {
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, discard(&mut rest)).await;
    }
    response
}

async fn discard(mut body: impl http_body::Body<Data = Bytes> + Unpin) {
    let mut left = MAX_DRAIN_BYTES;
    while let Some(Ok(frame)) = body.frame().await {
        let read = frame.data_ref().map_or(0, Bytes::len);
        match left.checked_sub(read) {
            Some(less) => left = less,
            None => return,
        }
    }
}

/// A body shared with the handler, so that the rest can be drained after the handler drops it.
struct Shared(Arc<Mutex<Body>>);

impl Shared {
    /// Never contended: the handler is done with it when its rest is read.
    fn body(&self) -> MutexGuard<'_, Body> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl http_body::Body for Shared {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut *self.body()).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body().is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body().size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::Router;
    use axum::middleware::from_fn;
    use axum::routing::put;
    use http::StatusCode;
    use tower::ServiceExt;

    use super::*;

    /// A body with a fixed number of chunks that counts how many were read.
    struct Counted {
        left: usize,
        read: Arc<AtomicUsize>,
    }

    impl http_body::Body for Counted {
        type Data = Bytes;
        type Error = axum::Error;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
            if self.left == 0 {
                return Poll::Ready(None);
            }
            self.left -= 1;
            self.read.fetch_add(1, Ordering::Relaxed);
            Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(&[0; 1 << 20])))))
        }

        fn is_end_stream(&self) -> bool {
            self.left == 0
        }
    }

    /// How many of `pieces` pieces of a MiB are read although the handler reads none.
    async fn read_of(pieces: usize, expect: bool) -> usize {
        let read = Arc::new(AtomicUsize::new(0));
        let body = Body::new(Counted {
            left: pieces,
            read: Arc::clone(&read),
        });
        let routes = Router::new()
            .route("/", put(|| async { StatusCode::PAYLOAD_TOO_LARGE }))
            .layer(from_fn(linger));
        let mut request = Request::put("/");
        if expect {
            request = request.header(EXPECT, "100-continue");
        }
        let response = routes.oneshot(request.body(body).unwrap()).await.unwrap();
        assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
        read.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn unread_body_is_drained_within_bounds() {
        assert_eq!(read_of(3, false).await, 3);
        assert_eq!(read_of(100, false).await, 17, "the bound, and one more");
        assert_eq!(read_of(3, true).await, 0, "it was not told to send");
    }

    #[tokio::test]
    async fn streaming_handler_keeps_its_body() {
        let echo = put(|body: Body| async { body });
        let routes = Router::new().route("/", echo).layer(from_fn(linger));
        let request = Request::put("/").body(Body::from("value")).unwrap();
        let response = routes.oneshot(request).await.unwrap().into_body();
        assert_eq!(response.collect().await.unwrap().to_bytes(), "value");
    }

    #[tokio::test]
    async fn the_handler_reads_the_body_as_it_is() {
        let echo = put(|body: Bytes| async { body });
        let routes = Router::new().route("/", echo).layer(from_fn(linger));
        let request = Request::put("/").body(Body::from("value")).unwrap();
        let response = routes.oneshot(request).await.unwrap().into_body();
        assert_eq!(response.collect().await.unwrap().to_bytes(), "value");
    }
}
