//! The KvStore's own admin routes: the member count, ranges and repairs.

use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use http::StatusCode;
use quorate_kv_store_core::node::{Context, Input, Node, Route};
use quorate_kv_store_core::range::RangeView;
use quorate_kv_store_core::{api, keys};
use quorate_multi_raft_core::{GroupId, read_state};
use quorate_raft::MemberId;
use quorate_server_base::http::body;
use quorate_server_base::http::problem::{ApiError, bad_request, internal};
use quorate_server_base::http::route_table::RouteTable;
use quorate_store::StateError;
use quorate_wire::kv_store::{MAX_MEMBERS, Resize};
use serde::Serialize;
use serde_json::{Value, json};

use crate::handle::Handle;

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

/// A range as this member knows it.
#[derive(Serialize)]
struct RangeEntry {
    id: GroupId,
    start: String,
    end: String,
    generation: u64,
    leader: Option<String>,
    replicas: Vec<String>,
    /// Known only if this member has a replica.
    bytes: Option<u64>,
}

impl RangeEntry {
    fn read(route: &Route, ctx: &Context) -> Result<Self, StateError> {
        let name = |id: MemberId| {
            let address = if id == ctx.me {
                Some(&ctx.address)
            } else {
                ctx.peers.address(id)
            };
            address.map_or_else(|| id.to_string(), |address| address.name.clone())
        };
        let range = &route.descriptor;
        let mut replicas: Vec<_> = route.voters.iter().copied().map(name).collect();
        replicas.sort();
        let bytes = match read_state(&*ctx.state, range.id)? {
            Some(state) => RangeView::open(&*state, range.id)?.map(|view| view.state.bytes),
            None => None,
        };
        Ok(Self {
            id: range.id,
            start: keys::display(&range.start),
            end: keys::display(&range.end),
            generation: range.generation,
            leader: route.leader.map(name),
            replicas,
            bytes,
        })
    }
}

async fn ranges(State(node): State<Handle>) -> Result<Json<Value>, ApiError> {
    let read = |node: &Node| -> Result<Vec<_>, _> {
        let ctx = node.context();
        ctx.routes
            .iter()
            .map(|route| RangeEntry::read(route, ctx))
            .collect()
    };
    let ranges = node.inspect(read).await.map_err(unavailable)?;
    Ok(Json(
        json!({ "ranges": ranges.map_err(|error| internal(error.to_string()))? }),
    ))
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
