//! The state of the RateLimiter's JSON API, and its bounded reading of request bodies.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::HeaderMap;
use quorate_grpc::unary::BODY_TIMEOUT;
use quorate_server_base::http::admission::{Admission, Admitted, ConnectionUsage};
use quorate_server_base::http::body::{self, object};
use quorate_server_base::http::problem::ApiError;
use serde::de::DeserializeOwned;

use crate::limiter::Limiter;

/// What the handlers share.
pub struct Api {
    /// Decides the requests.
    pub limiter: Arc<Limiter>,
    /// This member's name, for `decidedBy`.
    pub name: String,
    /// Bounds in-flight requests.
    pub admission: Arc<Admission>,
    /// The largest body.
    pub max_request_bytes: usize,
}

impl Api {
    /// Reads a JSON object.
    pub async fn read<T: DeserializeOwned>(
        &self,
        usage: &ConnectionUsage,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<T, ApiError> {
        object(&self.bytes(usage, headers, body).await?.0)
    }

    /// Like `read`, but no body stands for an empty object.
    pub async fn read_optional<T: DeserializeOwned>(
        &self,
        usage: &ConnectionUsage,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<T, ApiError> {
        let (bytes, _admitted) = self.bytes(usage, headers, body).await?;
        object(if bytes.is_empty() { b"{}" } else { &bytes })
    }

    /// Reads a body, which stays reserved until its admission is dropped.
    pub async fn bytes(
        &self,
        usage: &ConnectionUsage,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<(Bytes, Admitted), ApiError> {
        let (limit, name) = (self.max_request_bytes, "max-request-bytes");
        let admitted = self
            .admission
            .admit(usage, headers, limit, "body", name)
            .await?;
        Ok((body::read(body, BODY_TIMEOUT, limit, name).await?, admitted))
    }
}
