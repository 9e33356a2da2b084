//! Lists the stateful nodes of the plan, and looks up the state of a key.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::Uri;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::parameters::{Parameters, decode};
use quorate_server_base::http::problem::{ApiError, bad_request, busy};
use quorate_stream_processor_core::{Request, Response};
use quorate_stream_processor_operators::formats::write_json_row;
use quorate_stream_sql::{Field, Node, Plan, Row};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::Api;
use crate::metrics::LOOKUP;

const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 10_000;
/// The memory that a lookup reserves for each row until it knows their size.
const ESTIMATED_ROW_BYTES: usize = 512;
/// How long a lookup waits for memory, and then for its turn.
const MAX_WAIT: Duration = Duration::from_secs(5);

#[derive(Serialize, ToSchema)]
pub struct StatefulNodes {
    nodes: Vec<StatefulNode>,
}

#[derive(Serialize, ToSchema)]
struct StatefulNode {
    id: String,
    /// The columns of its key, in the order of a lookup's parameters.
    key: Vec<Column>,
}

#[derive(Serialize, ToSchema)]
struct Column {
    name: String,
    /// The SQL type.
    r#type: String,
}

#[derive(Serialize, ToSchema)]
struct KeyState {
    /// Empty if the key has no state. Values are encoded as in the `json` format.
    #[schema(value_type = Vec<Object>)]
    rows: Vec<Box<RawValue>>,
    /// Whether the key has more rows than the limit.
    truncated: bool,
}

fn describe(plan: &Plan, node: &Node) -> Option<StatefulNode> {
    let input = node.inputs.first().filter(|_| node.is_stateful())?;
    let key = input
        .key
        .as_ref()?
        .iter()
        .map(|column| &plan.nodes[input.node].columns[*column]);
    Some(StatefulNode {
        id: node.id.clone(),
        key: key
            .map(|it| Column {
                name: it.name.clone(),
                r#type: it.data_type.to_string(),
            })
            .collect(),
    })
}

/// Lists the nodes of the plan that keep state.
#[utoipa::path(
    get, path = "/v1/state", operation_id = "list_stateful_nodes",
    responses((status = 200, description = "The nodes with their keys", body = StatefulNodes)),
)]
pub async fn list(State(api): State<Arc<Api>>, uri: Uri) -> Result<Json<StatefulNodes>, ApiError> {
    Parameters::of(&uri, &[])?;
    let plan = api.view.borrow().plan.clone();
    let nodes = plan
        .iter()
        .flat_map(|plan| plan.nodes.iter().filter_map(|node| describe(plan, node)))
        .collect();
    Ok(Json(StatefulNodes { nodes }))
}

/// Returns a key's current state. A failure can still roll it back to the last checkpoint.
#[utoipa::path(
    get, path = "/v1/state/{node}", operation_id = "get_state",
    params(
        ("node" = String, Path, description = "The node's ID"),
        ("key" = Option<Vec<String>>, Query, description = "One value for each column of the key"),
        ("limit" = Option<u32>, Query, description = "The maximum number of rows"),
    ),
    responses((status = 200, description = "The key's rows", body = KeyState)),
)]
pub async fn lookup(
    State(api): State<Arc<Api>>,
    uri: Uri,
    usage: ConnectionUsage,
) -> Result<impl IntoResponse, ApiError> {
    let parameters = Parameters::with_repeated(&uri, &["key", "limit"], &["key"])?;
    let limit = parameters.number("limit")?.unwrap_or(DEFAULT_LIMIT);
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(bad_request(
            "limit",
            format!("It must be 1 to {MAX_LIMIT}."),
        ));
    }
    let request = Request::Lookup {
        node: text(
            "node",
            &decode(uri.path().trim_start_matches("/v1/state/"), "node")?,
        )?,
        key: parameters
            .all("key")
            .map(|value| text("key", value))
            .collect::<Result<_, _>>()?,
        limit: limit as u32 + 1,
    };
    let estimate = client_memory::global()
        .reserve_within(Use::Reply, limit * ESTIMATED_ROW_BYTES, MAX_WAIT)
        .await?;
    let turn = tokio::time::timeout(MAX_WAIT, api.lookups.acquire()).await;
    let _turn = turn.map_err(|_| busy("too many lookups are running"))?;
    let Response::Lookup(columns, rows) = api.request(&usage, LOOKUP, request).await? else {
        unreachable!("a response matches its request");
    };
    let state = KeyState {
        truncated: rows.len() > limit,
        rows: rows
            .into_iter()
            .take(limit)
            .map(|row| json_row(&columns, &row))
            .collect(),
    };
    let json = serde_json::to_vec(&state).expect("a response is valid JSON");
    drop(estimate);
    let headers = [
        (CACHE_CONTROL, "no-cache"),
        (CONTENT_TYPE, "application/json"),
    ];
    Ok((headers, api.admission.response_body(&usage, json.into())?))
}

fn text(field: &str, bytes: &Bytes) -> Result<String, ApiError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| bad_request(field, "It must be UTF-8."))
}

/// A `serde_json::Value` would round decimals.
fn json_row(columns: &[Field], row: &Row) -> Box<RawValue> {
    let mut json = Vec::new();
    write_json_row(columns, row, &mut json);
    serde_json::from_slice(&json).expect("a row is valid JSON")
}
