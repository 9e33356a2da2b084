//! The KvStore's own admin routes: the member count, ranges and repairs.

use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use http::StatusCode;
use quorate_kv_store_core::api;
use quorate_kv_store_core::node::{Input, Node};
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, bad_request, internal};
use quorate_server_base::http::route_table::RouteTable;
use quorate_wire::kv_store::{MAX_MEMBERS, Resize};
use serde_json::{Value, json};

use crate::handle::Handle;
use crate::range_list::RangeList;

/// The timeout of a request's body, and of a change to the metadata group.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BODY_BYTES: usize = 4 << 10;

pub fn table() -> RouteTable<Handle> {
    RouteTable::default()
        .post("/admin/size", resize)
        .get("/admin/ranges", ranges)
        .get("/admin/repairs", repairs)
        .post("/admin/repairs", start_repair)
}

async fn resize(State(node): State<Handle>, request: Request) -> Result<Json<Resize>, ApiError> {
    let resize: Resize = body::json(request, TIMEOUT, MAX_BODY_BYTES, "this route").await?;
    if !(1..=MAX_MEMBERS).contains(&(resize.replicas as usize)) {
        return Err(bad_request(
            "replicas",
            format!("It must be 1 to {MAX_MEMBERS}."),
        ));
    }
    let is_controller = node.inspect(|node| {
        node.context()
            .is_leader(quorate_multi_raft_core::metadata::GROUP)
    });
    if !is_controller.await.map_err(unavailable)? {
        return Err(unavailable(api::Error::Unavailable(
            "Send this request to the metadata group's leader.".into(),
        )));
    }
    node.input(Input::Resize(resize));
    Ok(Json(resize))
}

async fn ranges(State(node): State<Handle>) -> Result<Json<RangeList>, ApiError> {
    let read = |node: &Node| RangeList::read(node, 0, usize::MAX);
    let ranges = node.inspect(read).await.map_err(unavailable)?;
    ranges
        .map(Json)
        .map_err(|error| internal(error.to_string()))
}

async fn repairs(State(node): State<Handle>) -> Result<Json<Value>, ApiError> {
    let stats = node
        .inspect(Node::status)
        .await
        .map_err(unavailable)?
        .eventual;
    Ok(Json(json!({
        "pendingWrites": stats.pending_writes,
        "indexBytes": stats.index_bytes,
        "hints": stats.hints,
        "hintBytes": stats.hint_bytes,
        "droppedHints": stats.dropped_hints,
        "conflicts": stats.conflicts,
        "lateWrites": stats.late_writes,
        "readRepairs": stats.read_repairs,
        "antiEntropyRepairs": stats.anti_entropy_repairs,
    })))
}

async fn start_repair(node: State<Handle>) -> Result<(StatusCode, Json<Value>), ApiError> {
    node.input(Input::Repair);
    Ok((StatusCode::ACCEPTED, repairs(node).await?))
}

fn unavailable(error: api::Error) -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        "Unavailable",
        error.to_string(),
    )
}
