//! The running plan, with this member's rates and watermarks.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use http::Uri;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::ApiError;
use serde::Serialize;
use utoipa::ToSchema;

use super::Api;
use super::job::Checkpoint;

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunningPlan {
    /// Every node comes after its inputs. Empty until the member has a script.
    nodes: Vec<PlanNode>,
    /// The plan as `quorate stream explain` prints it.
    explanation: String,
    /// Whether backpressure has stopped this member's sources.
    backpressured: bool,
    /// The latest checkpoints that this member has seen since its start, oldest first.
    checkpoints: Vec<Checkpoint>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PlanNode {
    id: String,
    /// The IDs of the nodes that feed it.
    inputs: Vec<String>,
    stateful: bool,
    /// The rows that it emitted on this member in this attempt. For a sink, those that it received.
    rows: u64,
    /// The average of the last five seconds.
    rows_per_second: f64,
    /// Its output watermark in Unix milliseconds, if it has one.
    watermark_ms: Option<i64>,
    /// The share of the last five seconds that the worker spent in it, from 0 to 1.
    busy_ratio: f64,
    /// The uncompressed size of its checkpointed state in the key groups that this member runs.
    /// Null without state, and until it is measured.
    state_bytes: Option<u64>,
    /// Whether `stateBytes` is extrapolated from some of those key groups.
    state_estimated: bool,
}

/// Returns the running plan, with this member's rates and watermarks.
#[utoipa::path(
    get, path = "/v1/plan", operation_id = "get_plan",
    responses((status = 200, description = "The plan", body = RunningPlan)),
)]
pub async fn describe(
    State(api): State<Arc<Api>>,
    uri: Uri,
) -> Result<Json<RunningPlan>, ApiError> {
    Parameters::of(&uri, &[])?;
    // The driver cannot publish a view while this one is borrowed.
    let view = api.view.borrow().clone();
    let sizes = api.state_sizes.get(&view.status).await;
    let plan_nodes = view.plan.as_ref().map_or(&[][..], |plan| &plan.nodes);
    let nodes = plan_nodes.iter().enumerate().map(|(index, node)| {
        let status = view.status.nodes.get(index);
        // A member without key groups may have no node statuses to measure by.
        let is_empty = node.is_stateful() && view.status.owned.is_empty();
        let size = status.and_then(|it| sizes.get(&it.slot?));
        let inputs = node.inputs.iter();
        PlanNode {
            id: node.id.clone(),
            inputs: inputs.map(|it| plan_nodes[it.node].id.clone()).collect(),
            stateful: node.is_stateful(),
            rows: status.map_or(0, |it| it.rows),
            rows_per_second: view.history.rows_per_second(index),
            watermark_ms: status.and_then(|it| it.watermark_ms),
            busy_ratio: api.busy_time.ratio(index),
            state_bytes: size.map(|it| it.bytes).or(is_empty.then_some(0)),
            state_estimated: size.is_some_and(|it| it.is_estimate),
        }
    });
    let checkpoints = view.history.checkpoints.iter().copied();
    Ok(Json(RunningPlan {
        nodes: nodes.collect(),
        explanation: view.plan.iter().map(|plan| plan.explain()).collect(),
        backpressured: view.status.is_backpressured,
        checkpoints: checkpoints.map(Into::into).collect(),
    }))
}
