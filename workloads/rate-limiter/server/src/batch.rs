//! Many requests of Envoy's kind in one: what a proxy pays for a call it pays once.

use futures::future::join_all;
use tonic::Status;

use crate::envoy::Envoy;
use crate::limiter::TOGETHER;

/// What `build.rs` makes of `proto/batch.proto`.
pub mod proto {
    #![allow(missing_docs, dead_code, clippy::all)]

    tonic::include_proto!("quorate.ratelimiter.v1");
}

/// Where its method is.
pub const ROUTE: &str = "/quorate.ratelimiter.v1.RateLimitBatchService/ShouldRateLimit";

/// Answers each as if it had come alone.
pub async fn answer(
    envoy: &Envoy,
    batch: proto::RateLimitBatchRequest,
) -> Result<proto::RateLimitBatchResponse, Status> {
    // One that cannot be understood is found before others are counted.
    batch.requests.iter().try_for_each(Envoy::check)?;
    let mut responses = Vec::with_capacity(batch.requests.len());
    for requests in batch.requests.chunks(TOGETHER) {
        responses.extend(join_all(requests.iter().map(|request| envoy.answer(request))).await);
    }
    Ok(proto::RateLimitBatchResponse { responses })
}
