//! `POST /kv:import`: one step of `quorate kv import`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, Uri};
use prost::Message;
use quorate_etcd_proto::ImportRequest;
use quorate_etcd_proto::event::EventType;
use quorate_multi_raft::GroupAccess;
use quorate_raft_cluster_core::Op;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::openapi::RawBytes;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};

use super::{Api, REVISION, outcome};
use crate::settings::MemberSettings;

/// A step must fit into one log entry.
const MAX_STEP_BYTES: usize = 9 << 20;
/// How much of a key an error quotes.
const SHOWN_KEY_BYTES: usize = 64;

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
        .admit(&usage, &headers, limit, "body", limit_name)
        .await?;
    let step = ImportRequest::decode(api.body(body, limit, limit_name).await?)
        .map_err(|_| bad_request("body", "It is no import step. Use `quorate kv import`."))?;
    check_limits(&step, &api.settings)?;
    let (reply, leader) = api.request(Op::Import(step).into()).await;
    Ok([(REVISION, outcome::of_import(reply, leader)?.to_string())].into_response())
}

/// Refuses a pair that its application could not write again after the move.
fn check_limits(step: &ImportRequest, settings: &MemberSettings) -> Result<(), ApiError> {
    let puts = step
        .events
        .iter()
        .filter(|it| it.r#type() == EventType::Put);
    for kv in puts.filter_map(|it| it.kv.as_ref()) {
        let pair_bytes = kv.key.len() + kv.value.len();
        for (what, bytes, limit, field) in [
            ("key", kv.key.len(), settings.max_key_bytes, "maxKeyBytes"),
            (
                "pair",
                pair_bytes,
                settings.max_batch_bytes,
                "maxBatchBytes",
            ),
        ] {
            if bytes > limit {
                let start = kv.key[..kv.key.len().min(SHOWN_KEY_BYTES)].escape_ascii();
                let detail = format!(
                    "The {what} that begins with `{start}` has {bytes} bytes, and the limit is {limit}. \
                     Raise spec.limits.{field}, or delete the key in etcd."
                );
                return Err(bad_request("body", detail));
            }
        }
    }
    Ok(())
}
