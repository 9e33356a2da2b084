//! Reads the bodies of schema registry requests within a shared memory budget.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use quorate_server_base::http::body;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::{Code, Result};

const MAX_BODY_BYTES: usize = 512 << 10;
/// Limit on the bodies of all requests in progress. Parsed JSON takes many times as much memory.
const MAX_TOTAL_BYTES: usize = 4 * MAX_BODY_BYTES;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits for its share, so that a burst of starting serializers is not refused.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// The budget, with one permit per byte.
#[derive(Clone)]
pub struct BodyBudget(Arc<Semaphore>);

impl Default for BodyBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_TOTAL_BYTES)))
    }
}

impl BodyBudget {
    /// Reads a body. The caller holds the permit for as long as it keeps the content.
    pub async fn read(self, content: Body) -> Result<(Bytes, OwnedSemaphorePermit)> {
        let declared = content.size_hint().upper().unwrap_or(u64::MAX);
        let permit = self
            .0
            .acquire_many_owned(declared.min(MAX_BODY_BYTES as u64) as u32);
        let Ok(Ok(permit)) = tokio::time::timeout(QUEUE_TIMEOUT, permit).await else {
            return Err(Code::TooManyRequests
                .with("Too many requests with a body are in progress. Try again."));
        };
        let bytes = body::read(content, BODY_TIMEOUT, MAX_BODY_BYTES, "")
            .await
            .map_err(|_| {
                Code::BadRequest.with("The body must have at most 512 KiB, and arrive within 10 s.")
            })?;
        Ok((bytes, permit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_full_budget_refuses_only_requests_with_a_body() {
        let budget = BodyBudget::default();
        let read = |bytes| budget.clone().read(vec![0; bytes].into());
        let mut held = Vec::new();
        for _ in 0..MAX_TOTAL_BYTES / MAX_BODY_BYTES {
            held.push(read(MAX_BODY_BYTES).await.unwrap());
        }
        let (with_body, without) = tokio::join!(read(1), read(0));
        assert_eq!(with_body.unwrap_err().code, Code::TooManyRequests);
        assert!(without.is_ok());
        held.pop();
        assert!(read(1).await.is_ok());
    }
}
