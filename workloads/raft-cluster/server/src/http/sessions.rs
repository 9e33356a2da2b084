//! RaftCluster's HTTP handlers for client sessions, which deduplicate retried writes: `POST /sessions` and
//! `DELETE /sessions/{id}`.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;
use http::{HeaderMap, StatusCode, Uri};
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::Request;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::body::object;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Api, REVISION, outcome, session};
use crate::settings::SESSION_LIFETIMES_MS;

/// The size limit of the body that opens a session.
const MAX_BODY_BYTES: usize = 1024;

#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct OpenBody {
    lifetime_ms: Option<u64>,
}

/// The ID is a string, because JSON numbers may not hold 64 bits.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OpenResponse {
    id: String,
    lifetime_ms: u64,
}

/// Opens a session, which deduplicates retried writes.
#[utoipa::path(
    post, path = "/sessions", operation_id = "open_session",
    request_body = Option<OpenBody>,
    responses(
        (status = 201, description = "Opened", body = OpenResponse, headers(("Location" = String))),
    ),
)]
pub async fn open<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    Parameters::of(&uri, &[])?;
    let _admitted = api
        .admission
        .admit(&usage, &headers, MAX_BODY_BYTES, "body", "this route")
        .await?;
    let bytes = api.body(body, MAX_BODY_BYTES, "this route").await?;
    let lifetime_ms = lifetime(&bytes)?.unwrap_or(api.settings.session_lifetime_ms);
    let (reply, leader) = api.request(Request::OpenSession { lifetime_ms }).await;
    let (id, lifetime_ms) = outcome::of_open(reply, leader)?;
    let id = id.to_string();
    let response_headers = [
        (LOCATION, format!("/sessions/{id}")),
        (REVISION, api.revision()?),
    ];
    Ok((
        StatusCode::CREATED,
        response_headers,
        Json(OpenResponse { id, lifetime_ms }),
    )
        .into_response())
}

/// Closes a session.
#[utoipa::path(
    delete, path = "/sessions/{id}", operation_id = "close_session",
    params(("id" = String, Path)),
    responses(
        (status = 204, description = "Closed"),
        (status = 410, description = "The session has already ended"),
    ),
)]
pub async fn close<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    id: Result<Path<String>, PathRejection>,
    usage: ConnectionUsage,
) -> Result<Response, ApiError> {
    Parameters::of(&uri, &[])?;
    // A path that is not UTF-8 fails as an invalid ID.
    let session = session::id(&id.map(|Path(id)| id).unwrap_or_default())?;
    let _admitted = api
        .admission
        .admit(&usage, &HeaderMap::new(), 0, "body", "this route")
        .await?;
    let (reply, leader) = api.request(Request::CloseSession { session }).await;
    outcome::of_close(reply, leader)?;
    Ok((StatusCode::NO_CONTENT, [(REVISION, api.revision()?)]).into_response())
}

fn lifetime(bytes: &[u8]) -> Result<Option<u64>, ApiError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    match object::<OpenBody>(bytes)?.lifetime_ms {
        Some(lifetime) if !SESSION_LIFETIMES_MS.contains(&lifetime) => {
            let detail = format!(
                "It must be {} to {} milliseconds.",
                SESSION_LIFETIMES_MS.start(),
                SESSION_LIFETIMES_MS.end()
            );
            Err(bad_request("lifetimeMs", detail))
        }
        lifetime => Ok(lifetime),
    }
}

impl<G: GroupAccess> Api<G> {
    /// The revision of this member's state: sessions have none of their own.
    fn revision(&self) -> Result<String, ApiError> {
        Ok(self.read_local(|view| view.revision())?.to_string())
    }
}
