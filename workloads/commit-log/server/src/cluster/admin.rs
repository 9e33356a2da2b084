//! The CommitLog broker's `/admin/size` route, by which the operator sets the target broker count.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::{Json, Router};
use quorate_commit_log_core::cluster::{Command, ControllerRequest, Envelope, Message, TargetSize};
use quorate_multi_raft::{GroupAccess, GroupHandle, problems};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, bad_request, busy, method_not_allowed};
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::Role;
use quorate_wire::commit_log::Resize;
use tokio::sync::mpsc;

/// The body size limit, far above any valid request.
const MAX_BODY_BYTES: usize = 4096;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of the resize route.
pub struct ResizeApi {
    /// Tells whether this member hosts the active controller.
    pub group: GroupHandle,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
}

impl ResizeApi {
    /// A route of the admin listener.
    pub fn routes(self) -> Router {
        table()
            .into_router()
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }
}

/// The broker's own admin routes.
pub fn table() -> RouteTable<Arc<ResizeApi>> {
    RouteTable::default().post("/admin/size", resize)
}

/// Responds at once. `/status` reports the progress of the reassignment.
async fn resize(
    State(sizes): State<Arc<ResizeApi>>,
    request: Request,
) -> Result<Json<Resize>, ApiError> {
    let limit_name = "the body size limit of this route";
    let wanted: Resize = body::json(request, BODY_TIMEOUT, MAX_BODY_BYTES, limit_name).await?;
    let (Ok(generation), Ok(brokers @ 1..)) =
        (wanted.generation.try_into(), wanted.brokers.try_into())
    else {
        return Err(bad_request("brokers", "It must be at least 1."));
    };
    let status = sizes.group.status();
    if status.is_none_or(|status| status.role != Role::Leader) {
        return Err(problems::no_leader(None));
    }
    let size = TargetSize {
        generation,
        brokers,
    };
    let controller_request = ControllerRequest {
        number: 0,
        commands: vec![Command::Resize(size)],
    };
    let envelope = Envelope {
        message: Message::Request(controller_request),
        ..Envelope::default()
    };
    let sent = sizes.controller.try_send(envelope);
    sent.map_err(|_| busy("the controller's queue is full"))?;
    Ok(Json(wanted))
}
