//! The HTTP API. Every member serves all of it.

mod job;
mod plan;
mod state;

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::http::{StatusCode, Uri};
use axum::Router;
use quorate_server_base::http::admission::{Admission, ConnectionUsage};
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{
    ApiError, bad_request, internal, method_not_allowed, no_such_path,
};
use quorate_server_base::http::route_table::RouteTable;
use quorate_stream_processor_core::{Request, RequestError, Response};
use tokio::sync::{Semaphore, watch};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::busy_time::BusyTime;
use crate::driver::WorkerView;
use crate::handle::Handle;
use crate::metrics::RequestMetrics;
use crate::state_size::StateSizes;

const MAX_PENDING_REQUESTS: usize = 1024;
/// The size of a lookup's rows is unknown until they are read, so further lookups wait.
const MAX_LOOKUPS: usize = 16;

/// What the handlers share.
pub struct Api {
    worker: Handle,
    view: watch::Receiver<WorkerView>,
    metrics: RequestMetrics,
    admission: Admission,
    lookups: Semaphore,
    busy_time: Arc<BusyTime>,
    state_sizes: Arc<StateSizes>,
}

impl Api {
    /// Passes a request to the worker, and records its metrics.
    async fn request(
        self: &Arc<Self>,
        usage: &ConnectionUsage,
        class: &'static str,
        request: Request,
    ) -> Result<Response, ApiError> {
        let admitted = self.admission.admit_bytes(usage, 0).await;
        let admitted =
            admitted.inspect_err(|_| self.metrics.record(class, true, Duration::ZERO))?;
        let (api, started) = (Arc::clone(self), Instant::now());
        // The worker keeps the request of a client that has left, so it must still count.
        let task = tokio::spawn(async move {
            let result = api.worker.request(request).await;
            api.metrics.record(
                class,
                matches!(result, Err(RequestError::Unavailable(_))),
                started.elapsed(),
            );
            drop(admitted);
            result
        });
        task.await
            .map_err(|error| internal(error.to_string()))?
            .map_err(problem)
    }
}

fn problem(error: RequestError) -> ApiError {
    let cause = error.cause();
    let problem = match error {
        RequestError::NotFound(detail) => {
            ApiError::new(StatusCode::NOT_FOUND, "not-found", "Not found", detail)
        }
        RequestError::Invalid(detail) => bad_request("key", detail),
        RequestError::Conflict(detail) => {
            ApiError::new(StatusCode::CONFLICT, "conflict", "Conflict", detail)
        }
        RequestError::Unavailable(detail) => unavailable(&detail),
    };
    problem.cause(cause)
}

/// 503: the request may succeed later.
pub fn unavailable(detail: &str) -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        "Unavailable",
        detail,
    )
    .retry_after(Duration::from_secs(1))
}

/// The router of the client listener.
pub fn routes(
    worker: Handle,
    view: watch::Receiver<WorkerView>,
    metrics: RequestMetrics,
    busy_time: Arc<BusyTime>,
    state_sizes: Arc<StateSizes>,
) -> Router {
    let admission = Admission::new(MAX_PENDING_REQUESTS, Semaphore::MAX_PERMITS);
    table()
        .into_router()
        .fallback(path_fallback)
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(Arc::new(Api {
            worker,
            view,
            metrics,
            admission,
            lookups: Semaphore::new(MAX_LOOKUPS),
            busy_time,
            state_sizes,
        }))
}

async fn path_fallback(uri: Uri) -> ApiError {
    no_such_path(
        uri.path(),
        "/v1/job, /v1/plan, /v1/state, /v1/state/{node}, /v1/checkpoints, /v1/rebalance and \
         /v1/watermark/lower",
    )
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Api>> {
    let api = OpenApiRouter::default()
        .routes(routes!(job::status))
        .routes(routes!(job::checkpoint))
        .routes(routes!(job::rebalance))
        .routes(routes!(job::lower_watermark))
        .routes(routes!(plan::describe))
        .routes(routes!(state::list))
        .routes(routes!(state::lookup));
    openapi::publish("StreamProcessor", Security::OptionalBearer, api)
}
