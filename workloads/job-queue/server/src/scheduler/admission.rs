//! Bounds the memory of API requests beyond their bodies: that of parsed documents and of replies.
//!
//! A request reserves an estimate of its reply before it runs. So a write is never refused after it
//! has taken effect.

use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::{Method, Uri};
use hyper::body::Body as _;
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, busy, internal};
use tokio::sync::Mutex;

use super::query::{BODY_LIMIT_NAME, BODY_TIMEOUT, MAX_BODY_BYTES, is_yaml, segments};

/// How long a request waits for memory, or for its turn.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(5);
/// The usual peak while a page, a workflow's document or a log is built.
pub(super) const LARGE_REPLY_BYTES: usize = 4 << 20;
/// That of any other reply.
pub(super) const SMALL_REPLY_BYTES: usize = 8 << 10;
/// A larger body counts as heavy.
const MAX_LIGHT_BODY_BYTES: u64 = 16 << 10;

/// Held by the one heavy request that runs. The controller would handle them in turn anyway.
static HEAVY_REQUEST: Mutex<()> = Mutex::const_new(());

fn estimated_reply_bytes(method: &Method, uri: &Uri) -> usize {
    match segments(uri)[..] {
        ["jobs" | "crons" | "audit"] | ["workflows", ..] | [.., "logs" | "records"]
            if method == Method::GET =>
        {
            LARGE_REPLY_BYTES
        }
        _ => SMALL_REPLY_BYTES,
    }
}

/// Counts a reply until the client has read it. A stream counts each of its parts itself.
pub(super) async fn reserve_reply(request: Request, next: Next) -> Result<Response, ApiError> {
    let estimate = estimated_reply_bytes(request.method(), request.uri());
    let memory = client_memory::global();
    let reservation = memory
        .reserve_within(Use::Reply, estimate, MAX_WAIT)
        .await?;
    let (parts, body) = next.run(request).await.into_parts();
    if body.size_hint().exact().is_none() {
        return Ok(Response::from_parts(parts, body));
    }
    let bytes = axum::body::to_bytes(body, usize::MAX).await;
    let bytes = bytes.map_err(|error| internal(error.to_string()))?;
    let body = Admission::reserved_body(bytes, reservation);
    Ok(Response::from_parts(parts, body))
}

/// Whether a request may take many times the memory of its body: a large document, YAML with its
/// aliases, or a cancellation, whose reply has an item for each job.
fn is_heavy(request: &Request) -> bool {
    request.body().size_hint().lower() > MAX_LIGHT_BODY_BYTES
        || is_yaml(request.headers())
        || matches!(
            segments(request.uri())[..],
            ["cancel"] | [.., "backfill", "cancel"]
        )
}

/// Runs heavy requests one at a time on the leader.
pub(super) async fn queue_heavy(request: Request, next: Next) -> Result<Response, ApiError> {
    if !is_heavy(&request) {
        return Ok(next.run(request).await);
    }
    let turn = tokio::time::timeout(MAX_WAIT, HEAVY_REQUEST.lock()).await;
    let _turn = turn.map_err(|_| busy("too many large requests are waiting"))?;
    Ok(next.run(request).await)
}

/// Reads a forwarded request at once. Its follower has admitted it, and an unread body would use up
/// the flow control window of the connection that all of that follower's requests share.
pub(super) async fn read_forwarded(request: Request, next: Next) -> Result<Response, ApiError> {
    let (parts, content) = request.into_parts();
    let content = body::read(content, BODY_TIMEOUT, MAX_BODY_BYTES, BODY_LIMIT_NAME).await?;
    let _memory = client_memory::global().charge(Use::Request, content.len());
    Ok(next.run(Request::from_parts(parts, content.into())).await)
}
