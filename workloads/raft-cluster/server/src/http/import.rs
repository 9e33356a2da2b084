//! `POST /kv:import`: one step of `quorate kv import`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, Uri};
use prost::Message;
use quorate_etcd_proto::ImportRequest;
use quorate_multi_raft::GroupAccess;
use quorate_raft_cluster_core::Op;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::openapi::RawBytes;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};

use super::{Api, REVISION, outcome};

/// A step must fit into one log entry.
const MAX_STEP_BYTES: usize = 9 << 20;

/// Applies a step of `quorate kv import`.
#[utoipa::path(
    post, path = "/kv:import", operation_id = "import_step",
    request_body(content((inline(RawBytes) = "application/x-protobuf"))),
    responses(
        (status = 200, description = "Applied", headers(("Quorate-Revision" = u64))),
        (status = 409, description = "The cluster is not empty, or another import has started"),
    ),
)]
pub async fn import<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    Parameters::of(&uri, &[])?;
    let (limit, limit_name) = (
        MAX_STEP_BYTES.min(api.settings.max_pending_bytes),
        "an import step",
    );
    let _admitted = api
        .admission
        .admit(&usage, &headers, limit, "body", limit_name)?;
    let step = ImportRequest::decode(api.body(body, limit, limit_name).await?)
        .map_err(|_| bad_request("body", "It is no import step. Use `quorate kv import`."))?;
    let (reply, leader) = api.request(Op::Import(step).into()).await;
    Ok([(REVISION, outcome::of_import(reply, leader)?.to_string())].into_response())
}
