//! Traces and counts each HTTP request.

use std::time::Instant;

use axum::extract::{MatchedPath, Request};
use axum::response::Response;
use tracing::Instrument;

use super::metrics::HttpMetrics;
use crate::trace::{self, TraceContext};

/// Records the requests of one listener.
#[derive(Clone, Debug)]
pub struct RequestObserver {
    /// The listener's name.
    pub listener: &'static str,
    /// The counters.
    pub metrics: HttpMetrics,
}

impl RequestObserver {
    /// Runs `handler` in a span and records the request's metrics.
    pub async fn observe<F: Future<Output = Response>>(
        &self,
        request: Request,
        handler: impl FnOnce(Request) -> F,
    ) -> Response {
        let started = Instant::now();
        let method = request.method().clone();
        let route = request.extensions().get::<MatchedPath>().cloned();
        let route = route.as_ref().map_or("none", MatchedPath::as_str);
        let trace = request
            .headers()
            .get("traceparent")
            .and_then(|header| header.to_str().ok())
            .and_then(TraceContext::from_traceparent);
        let span = tracing::debug_span!("http", listener = self.listener, %method, route);
        let response = trace::within(trace, handler(request).instrument(span.clone())).await;
        let (status, elapsed) = (response.status(), started.elapsed());
        span.in_scope(|| {
            tracing::debug!(
                status = status.as_u16(),
                elapsed_us = elapsed.as_micros() as u64,
                "answered"
            )
        });
        self.metrics
            .observe(self.listener, &method, route, status, elapsed);
        response
    }
}
