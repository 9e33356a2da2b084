//! RaftCluster's HTTP handlers for one key: PUT, GET, HEAD and DELETE.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG};
use http::{HeaderMap, HeaderName, StatusCode, Uri};
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::{Request, Write};
use quorate_raft_cluster_core::{Command, Condition, MAX_TTL_SECONDS, Operation};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::etags::{Conditions, ReadOutcome};
use quorate_server_base::http::keys::key;
use quorate_server_base::http::openapi::{ConditionHeaders, RawBytes};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};

use super::conditions::{self, tag};
use super::outcome::{self, WriteKind, WriteResult};
use super::problems::{condition_failed, no_such_key};
use super::schemas::{SessionHeaders, WriteErrors};
use super::{Api, REVISION, read, session};
use crate::reply_memory;

type HandlerResult = Result<Response, ApiError>;

/// The path prefix before a key.
const KEY_PREFIX: &str = "/kv/";
/// The header with the whole seconds until a key expires.
const TTL: HeaderName = HeaderName::from_static("quorate-ttl");

/// Writes a value.
#[utoipa::path(
    put, path = "/kv/{*key}", operation_id = "put_key",
    params(("key" = String, Path),
        ("ttl" = Option<u64>, Query, description = "Seconds until the key is deleted"),
        ConditionHeaders, SessionHeaders),
    request_body(content((inline(RawBytes) = "application/octet-stream"))),
    responses(
        (status = 200, description = "Replaced",
            headers(("ETag" = String), ("Quorate-Revision" = u64))),
        (status = 201, description = "Created",
            headers(("ETag" = String), ("Quorate-Revision" = u64))),
        WriteErrors,
    ),
)]
pub async fn put<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> HandlerResult {
    let key = key(&uri, KEY_PREFIX, api.settings.max_key_bytes)?;
    let ttl = Parameters::of(&uri, &["ttl"])?.number("ttl")?;
    let ttl = ttl.map(|ttl| check_ttl(ttl as u64, "ttl")).transpose()?;
    let (names, conditions) = conditions_of(&key, &headers)?;
    let session = session::of_write(&headers)?;
    let (limit, limit_name) = (api.settings.max_value_bytes, "max-value-bytes");
    let mut admitted = api
        .admission
        .admit(&usage, &headers, limit, "body", limit_name)
        .await?;
    let value = api.body(body, limit, limit_name).await?;
    admitted.shrink(value.len());
    let command = Command::single(conditions, Operation::Put { key, value, ttl });
    let done = api.write(&WriteKind::Put(names), &command, session).await?;
    Ok((
        done.status,
        [
            (ETAG, tag(done.revision)),
            (REVISION, done.revision.to_string()),
        ],
    )
        .into_response())
}

/// Deletes a key.
#[utoipa::path(
    delete, path = "/kv/{*key}", operation_id = "delete_key",
    params(("key" = String, Path), ConditionHeaders, SessionHeaders),
    responses(
        (status = 204, description = "Deleted", headers(("Quorate-Revision" = u64))),
        WriteErrors,
    ),
)]
pub async fn delete<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
) -> HandlerResult {
    let key = key(&uri, KEY_PREFIX, api.settings.max_key_bytes)?;
    Parameters::of(&uri, &[])?;
    let (names, conditions) = conditions_of(&key, &headers)?;
    let session = session::of_write(&headers)?;
    let _admitted = api
        .admission
        .admit(&usage, &HeaderMap::new(), 0, "body", "max-value-bytes")
        .await?;
    let command = Command::single(conditions, Operation::Delete { key });
    let done = api
        .write(&WriteKind::Delete(names), &command, session)
        .await?;
    Ok((done.status, [(REVISION, done.revision.to_string())]).into_response())
}

/// Reads a value.
#[utoipa::path(
    get, path = "/kv/{*key}", operation_id = "get_key",
    params(
        ("key" = String, Path),
        ("consistency" = inline(Option<read::Consistency>), Query),
        ConditionHeaders,
    ),
    responses(
        (status = 200, description = "The value",
            content((inline(RawBytes) = "application/octet-stream")),
            headers(("ETag" = String), ("Quorate-Revision" = u64), ("Quorate-Max-Age-Ms" = u64),
                ("Quorate-Ttl" = u64))),
        (status = 304, description = "Not modified"),
        (status = 412, description = "A condition does not hold"),
        (status = 414, description = "A key is too long"),
    ),
)]
pub async fn get<G: GroupAccess>(
    State(api): State<Arc<Api<G>>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
) -> HandlerResult {
    let key = key(&uri, KEY_PREFIX, api.settings.max_key_bytes)?;
    let consistency = read::Consistency::of(&Parameters::of(&uri, &[read::CONSISTENCY])?)?;
    let conditions = Conditions::of(&headers)?;
    let read = || {
        api.read(&usage, consistency, |view| {
            let record = view.get(&key)?;
            let leased = record.as_ref().filter(|record| record.lease != 0);
            let lease = leased.map(|record| view.time_to_live(record.lease, false));
            Ok((view.revision()?, record, lease.transpose()?))
        })
    };
    let (mut read, reservation) = reply_memory::read(api.settings.request_timeout(), read, |it| {
        it.value.1.as_ref().map_or(0, |record| record.value.len())
    })
    .await?;
    let (revision, record, lease) = read.value;
    if let Some(lease) = lease {
        read.age.insert(TTL, lease.ttl.max(0).into());
    }
    // An error reflects the same state as a value would, so it carries the staleness header too.
    let refused = |age: HeaderMap, why: ApiError| (age, why).into_response();
    let Some(record) = record else {
        return Ok(refused(read.age, no_such_key()));
    };
    let response_headers = [
        (ETAG, tag(record.mod_revision)),
        (REVISION, revision.to_string()),
        (CACHE_CONTROL, "no-cache".into()),
    ];
    Ok(match conditions.check_read(&tag(record.mod_revision)) {
        ReadOutcome::Send => (
            read.age,
            response_headers,
            [(CONTENT_TYPE, "application/octet-stream")],
            api.admission.read_body(&usage, record.value, reservation)?,
        )
            .into_response(),
        ReadOutcome::NotModified => {
            (StatusCode::NOT_MODIFIED, read.age, response_headers).into_response()
        }
        ReadOutcome::PreconditionFailed => {
            refused(read.age, condition_failed("if-match", record.mod_revision))
        }
    })
}

/// Checks a TTL in seconds.
pub(super) fn check_ttl(ttl: u64, field: &str) -> Result<u64, ApiError> {
    match ttl {
        1..=MAX_TTL_SECONDS => Ok(ttl),
        _ => Err(bad_request(
            field,
            format!("It must be 1 to {MAX_TTL_SECONDS} seconds."),
        )),
    }
}

fn conditions_of(
    key: &Bytes,
    headers: &HeaderMap,
) -> Result<(Vec<&'static str>, Vec<Condition>), ApiError> {
    let condition = |(name, expect)| {
        (
            name,
            Condition {
                key: key.clone(),
                expect,
            },
        )
    };
    Ok(conditions::of_write(headers)?
        .into_iter()
        .map(condition)
        .unzip())
}

impl<G: GroupAccess> Api<G> {
    /// Proposes a command and maps the reply. With a session, it is applied at most once.
    pub(super) async fn write(
        &self,
        kind: &WriteKind,
        command: &Command,
        session: Option<(u64, u64)>,
    ) -> Result<WriteResult, ApiError> {
        let write = Write {
            session,
            command: command.encode(),
        };
        let (reply, leader) = self.request(Request::Write(write)).await;
        outcome::of_write(kind, reply, leader)
    }
}
