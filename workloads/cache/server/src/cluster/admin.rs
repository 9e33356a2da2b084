//! The Cache's admin HTTP routes for the operator: set the numbers of shards and replicas (the layout), and ask a primary to step
//! down.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::{Json, Router};
use quorate_cache_core::cluster::control::Event;
use quorate_cache_core::cluster::{ClusterMap, Layout};
use quorate_multi_raft::{GroupAccess, GroupHandle, problems};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, bad_request, busy, method_not_allowed};
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::cache::{CacheLayout, Reshard};
use quorate_wire::{FailoverRequest, GroupStatus, Role};
use tokio::sync::{Notify, mpsc, watch};

use super::NodeStatus;

/// Far above the size of any valid body.
const MAX_BODY_BYTES: usize = 4096;
const LIMIT_NAME: &str = "the admin request size limit";
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of the admin routes.
#[derive(Clone)]
pub struct AdminApi {
    /// The Raft group. Only its leader accepts a layout.
    pub group: GroupHandle,
    /// To the controller.
    pub controller: mpsc::Sender<Event>,
    /// To the data thread.
    pub step_down: Arc<Notify>,
    /// The node's latest status and map.
    pub node_status: watch::Receiver<NodeStatus>,
}

impl AdminApi {
    /// Routes of the admin listener.
    pub fn routes(self) -> Router {
        table()
            .into_router()
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }

    fn is_leader(&self) -> bool {
        let status: Option<GroupStatus> = self.group.status();
        status.is_some_and(|status| status.role == Role::Leader)
    }
}

/// The Cache's own admin routes.
pub fn table() -> RouteTable<Arc<AdminApi>> {
    RouteTable::default()
        .post("/admin/layout", set_layout)
        .post("/admin/failover", step_down)
}

async fn set_layout(
    State(api): State<Arc<AdminApi>>,
    request: Request,
) -> Result<Json<CacheLayout>, ApiError> {
    let wanted: Reshard = body::json(request, BODY_TIMEOUT, MAX_BODY_BYTES, LIMIT_NAME).await?;
    if wanted.shards == 0 {
        return Err(bad_request("shards", "It must be at least 1."));
    }
    if !api.is_leader() {
        return Err(problems::no_leader(None));
    }
    let layout = Layout {
        generation: wanted.generation,
        shards: wanted.shards,
        replicas: wanted.replicas,
    };
    let sent = api.controller.try_send(Event::SetLayout(layout));
    sent.map_err(|_| busy("the controller's queue is full"))?;
    Ok(Json(layout_status(&api.node_status.borrow().map)))
}

async fn step_down(
    State(api): State<Arc<AdminApi>>,
    request: Request,
) -> Result<Json<FailoverRequest>, ApiError> {
    let accepted = body::json(request, BODY_TIMEOUT, MAX_BODY_BYTES, LIMIT_NAME).await?;
    api.step_down.notify_one();
    Ok(Json(accepted))
}

/// Summarises a map for the operator.
pub fn layout_status(map: &ClusterMap) -> CacheLayout {
    let saturate = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    CacheLayout {
        generation: map.layout.generation,
        shards: saturate(map.shards.len()),
        misplaced_slots: saturate(map.misplaced_slots()),
        needed: map.needed_nodes(),
        settled: map.is_settled(),
    }
}
