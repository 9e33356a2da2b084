//! The admin route by which the operator drains workers during a rollout.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::{Json, Router};
use quorate_job_queue_core::controller::Event;
use quorate_multi_raft::problems;
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, method_not_allowed};
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::job_queue::WorkerRollout;
use serde_json::{Value, json};

use super::handle::Handle;

/// Enough for the names of all workers in all pools.
const MAX_BODY_BYTES: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes(handle: Arc<Handle>) -> Router {
    table()
        .into_router()
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(handle)
}

pub(super) fn table() -> RouteTable<Arc<Handle>> {
    RouteTable::default().post("/admin/worker-rollout", set_rollout)
}

/// The response confirms nothing: `/status` shows the rollout once the leader applies it.
async fn set_rollout(
    State(handle): State<Arc<Handle>>,
    request: Request,
) -> Result<Json<Value>, ApiError> {
    let limit_name = "the body size limit of this route";
    let rollout: WorkerRollout = body::json(request, TIMEOUT, MAX_BODY_BYTES, limit_name).await?;
    let sent = handle.events.send_timeout(Event::Rollout(rollout), TIMEOUT);
    sent.await.map_err(|_| problems::no_leader(None))?;
    Ok(Json(json!({})))
}
