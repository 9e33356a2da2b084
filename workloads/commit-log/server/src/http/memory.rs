//! Reserves client memory for the HTTP API and the schema registry: bodies, decoded batches and
//! responses.

use std::sync::LazyLock;
use std::time::Duration;

use axum::body::{HttpBody, to_bytes};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use quorate_commit_log_core::RecordPage;
use quorate_kafka::Batch;
use quorate_server_base::client_memory::{Exhausted, Reservation, Use, global};
use quorate_server_base::http::admission::{Admission, Admitted, ConnectionUsage};
use quorate_server_base::http::problem::{ApiError, internal};
use tokio::sync::Semaphore;

/// How long a page of records waits for the memory to decode it.
const DECODING_TIMEOUT: Duration = Duration::from_secs(5);

/// Only the budget limits requests.
static REQUESTS: LazyLock<Admission> =
    LazyLock::new(|| Admission::new(Semaphore::MAX_PERMITS, Semaphore::MAX_PERMITS));
static RESPONSES: LazyLock<Admission> = LazyLock::new(|| Admission::new(0, max_response_bytes()));

/// The limit on unsent responses. Slow readers leave the rest to Kafka's fetches.
fn max_response_bytes() -> usize {
    global().limit(Use::Reply) / 2
}

/// Reserves `copies` times the length of a body before it is read. An unknown length counts as
/// `max_bytes`.
pub fn admit_body(
    request: &Request,
    max_bytes: usize,
    copies: usize,
) -> impl Future<Output = Result<Admitted, ApiError>> + use<> {
    let usage = request.extensions().get::<ConnectionUsage>().cloned();
    let declared = request.body().size_hint().upper().unwrap_or(u64::MAX);
    let bytes = declared.min(max_bytes as u64) as usize * copies;
    async move {
        REQUESTS
            .admit_bytes(&usage.unwrap_or_default(), bytes)
            .await
    }
}

/// Reserves the memory that decoding these batches takes. A compressed batch does not declare its
/// size, but only one is decompressed at a time.
pub async fn reserve_decoding(batches: &[Bytes]) -> Result<Reservation, Exhausted> {
    let mut bytes = batches.iter().map(Bytes::len).sum();
    if (batches.iter()).any(|it| Batch::all(it).any(|batch| batch.header.is_compressed())) {
        bytes += RecordPage::MAX_DECOMPRESSED_BYTES;
    }
    global()
        .reserve_within(Use::Request, bytes, DECODING_TIMEOUT)
        .await
}

/// Middleware that counts a response until it is sent. A large one that does not fit becomes 429.
pub async fn count_response(
    usage: ConnectionUsage,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    // A small response is never refused, so the request waits until there is room for one.
    drop(REQUESTS.admit_bytes(&usage, 0).await?);
    let (head, body) = next.run(request).await.into_parts();
    let bytes = to_bytes(body, usize::MAX).await;
    let bytes = bytes.map_err(|_| internal("The response cannot be encoded."))?;
    let body = if bytes.len() <= max_response_bytes() {
        RESPONSES.response_body(&usage, bytes)?
    } else {
        // One large record must stay readable, or its consumer could never pass it.
        let memory = global().try_reserve(Use::Reply, bytes.len())?;
        Admission::reserved_body(bytes, memory)
    };
    Ok(Response::from_parts(head, body))
}
