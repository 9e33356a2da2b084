//! Reads the bodies of schema registry requests within the budget for clients.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::Request;
use quorate_server_base::http::admission::Admitted;
use quorate_server_base::http::body;

use super::error::{Code, Result};
use crate::http::admit_body;

const MAX_BODY_BYTES: usize = 512 << 10;
/// Parsed JSON takes up to this many times the memory of its text.
const PARSED_FACTOR: usize = 16;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads a body. The caller holds the reservation for as long as it keeps the content.
pub async fn read(request: Request) -> Result<(Bytes, Admitted)> {
    let memory = admit_body(&request, MAX_BODY_BYTES, PARSED_FACTOR).await;
    let memory = memory.map_err(|why| Code::TooManyRequests.with(why.problem.detail))?;
    let bytes = body::read(request.into_body(), BODY_TIMEOUT, MAX_BODY_BYTES, "")
        .await
        .map_err(|_| {
            Code::BadRequest.with("The body must have at most 512 KiB, and arrive within 10 s.")
        })?;
    Ok((bytes, memory))
}
