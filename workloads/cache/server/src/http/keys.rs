//! The Cache's HTTP routes for a single key: PUT, GET, HEAD and DELETE. A read can take a lease, so that only one client fetches
//! a missing value.

use std::sync::Arc;
use std::time::Duration;

use ::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG};
use ::http::{HeaderMap, HeaderName, StatusCode, Uri};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate_resp::Request;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::etags::{Conditions, ReadOutcome};
use quorate_server_base::http::keys::key;
use quorate_server_base::http::openapi::{ConditionHeaders, RawBytes};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request, internal};
use siphasher::sip128::SipHasher13;

use super::body::BodyLimits;
use super::error::{JobError, KeyErrors, checked, no_such_key};
use super::{Api, MAX_STALENESS_MS, millis};
use crate::data::{JobContext, RespValue, StaleRoute};

/// The path prefix of keys.
pub const KEYS: &str = "/cache/";
/// The remaining TTL in milliseconds. Absent for a key without an expiry.
const TTL: HeaderName = HeaderName::from_static("quorate-ttl-ms");
/// The lease token, which the client returns with the fetched value.
const LEASE: HeaderName = HeaderName::from_static("quorate-lease");
/// The remaining time of another client's lease, in milliseconds.
const WAIT: HeaderName = HeaderName::from_static("quorate-lease-wait-ms");

/// The parameters of a read that takes a lease.
const LEASE_MS: &str = "leaseMs";
const EARLY_MS: &str = "earlyMs";
const COST_MS: &str = "costMs";
/// The parameters of a write.
const TTL_MS: &str = "ttlMs";
const TOKEN: &str = "lease";

/// The entity tag of a value. It is the same on every member.
pub fn etag(value: &[u8]) -> String {
    let hash = SipHasher13::new().hash(value);
    format!("\"{:016x}{:016x}\"", hash.h1, hash.h2)
}

/// Builds a SET, or a FILL if there is a lease token.
pub fn write_request(
    key: &[u8],
    value: &[u8],
    ttl: Option<usize>,
    lease: Option<&[u8]>,
) -> Request {
    let mut request = match lease {
        Some(token) => Request::of([&b"FILL"[..], key, token, value]),
        None => Request::of([&b"SET"[..], key, value]),
    };
    if let Some(ttl) = ttl {
        request.push(b"PX");
        request.push(ttl.to_string().as_bytes());
    }
    request
}

/// Checks `If-Match` and `If-None-Match` against the current value.
fn check_preconditions(
    context: &mut JobContext<'_>,
    key: &[u8],
    conditions: &Conditions,
) -> Result<(), JobError> {
    if conditions.is_empty() {
        return Ok(());
    }
    let current = match checked(context.command([b"GET", key]))? {
        RespValue::Bulk(value) => Some(etag(&value)),
        _ => None,
    };
    let forbidden = conditions.check_write(current.as_deref());
    forbidden.map_or(Ok(()), |header| Err(JobError::Precondition(header)))
}

/// Writes a value.
#[utoipa::path(
    put, path = "/cache/{*key}", operation_id = "put_key",
    params(
        ("key" = String, Path),
        ("ttlMs" = Option<u64>, Query, description = "The time to live"),
        ("lease" = Option<String>, Query, description = "The `Quorate-Lease` of a read"),
        ConditionHeaders,
    ),
    request_body(content((inline(RawBytes) = "application/octet-stream"))),
    responses((status = 204, description = "Written", headers(("ETag" = String))), KeyErrors),
)]
pub async fn put(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: ConnectionUsage,
    body: Body,
) -> Result<Response, HttpError> {
    let key = key(&uri, KEYS, api.limits.key)?;
    let parameters = Parameters::of(&uri, &[TTL_MS, TOKEN])?;
    let (ttl, token) = (millis(&parameters, TTL_MS)?, parameters.bytes(TOKEN));
    let conditions = Conditions::of(&headers)?;
    let limits = BodyLimits {
        limit: api.limits.value,
        name: "limits.maxValueBytes",
        // Raw and in a command.
        copies: 2,
    };
    let admission = &api.admission;
    let mut admitted = admission
        .admit(&held, &headers, limits.limit, "body", limits.name)
        .await?;
    let (value, reservation) = api.read_body((&uri, &headers), body, limits).await?;
    admitted.shrink(value.len());
    let request = write_request(&key, &value, ttl, token.as_deref());
    let tag = etag(&value);
    drop(value);
    if !conditions.is_empty() {
        api.load(&uri, &headers, &key).await?;
    } else if token.is_none()
        && api
            .run_deferred(&uri, &headers, || request.clone())
            .await?
            .is_some()
    {
        return Ok((StatusCode::NO_CONTENT, [(ETAG, tag)]).into_response());
    }
    let job = move |context: &mut JobContext<'_>| {
        let _reservation = reservation;
        check_preconditions(context, &key, &conditions)?;
        checked(context.execute(&request))
    };
    match api.run(&uri, &headers, job).await? {
        RespValue::Status => Ok((StatusCode::NO_CONTENT, [(ETAG, tag)]).into_response()),
        _ => Err(lease_ended().into()),
    }
}

/// 409: another value may be newer.
fn lease_ended() -> ApiError {
    let detail = "The lease has ended: it took too long, or the key was written or deleted meanwhile. Nothing was changed.";
    let status = StatusCode::CONFLICT;
    ApiError::new(status, "lease-ended", "Lease ended", detail).field(TOKEN)
}

/// Deletes a key.
#[utoipa::path(
    delete, path = "/cache/{*key}", operation_id = "delete_key",
    params(("key" = String, Path), ConditionHeaders),
    responses((status = 204, description = "Deleted"), KeyErrors),
)]
pub async fn delete(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<StatusCode, HttpError> {
    let key = key(&uri, KEYS, api.limits.key)?;
    Parameters::of(&uri, &[])?;
    let conditions = Conditions::of(&headers)?;
    if !conditions.is_empty() {
        api.load(&uri, &headers, &key).await?;
    } else if api
        .run_deferred(&uri, &headers, || Request::of([b"DEL", &key[..]]))
        .await?
        .is_some()
    {
        return Ok(StatusCode::NO_CONTENT);
    }
    let job = move |context: &mut JobContext<'_>| {
        check_preconditions(context, &key, &conditions)?;
        checked(context.command([b"DEL", &key]))
    };
    match api.run(&uri, &headers, job).await? {
        RespValue::Integer(1..) => Ok(StatusCode::NO_CONTENT),
        _ => Err(no_such_key().into()),
    }
}

/// The result of a read.
#[derive(Debug, Default)]
pub struct Lookup {
    pub value: Option<Bytes>,
    pub ttl: Option<i64>,
    /// The integer of the LEASE reply.
    lease_status: i64,
}

impl Lookup {
    /// Reads a key, with `lease` if given.
    pub fn read(
        context: &mut JobContext<'_>,
        key: &[u8],
        lease: Option<&Request>,
    ) -> Result<Self, JobError> {
        let reply = match lease {
            Some(lease) => checked(context.execute(lease))?,
            None => checked(context.command([b"GET", key]))?,
        };
        let (value, lease_status) = match reply {
            RespValue::Array(parts) => match <[RespValue; 2]>::try_from(parts) {
                Ok([value, RespValue::Integer(lease_status)]) => (value, lease_status),
                _ => {
                    return Err(JobError::Api(internal(
                        "LEASE returned an unexpected reply.",
                    )));
                }
            },
            value => (value, 0),
        };
        let RespValue::Bulk(value) = value else {
            return Ok(Self {
                lease_status,
                ..Self::default()
            });
        };
        let ttl = match context.command([b"PTTL", key]) {
            RespValue::Integer(ttl @ 0..) => Some(ttl),
            _ => None,
        };
        Ok(Self {
            value: Some(value),
            ttl,
            lease_status,
        })
    }
}

/// Builds a LEASE command if the parameters request one.
fn lease(key: &[u8], parameters: &Parameters) -> Result<Option<Request>, ApiError> {
    let Some(length) = millis(parameters, LEASE_MS)? else {
        let without = [EARLY_MS, COST_MS]
            .into_iter()
            .find(|name| parameters.value(name).is_some());
        return without.map_or(Ok(None), |name| {
            Err(bad_request(name, "It requires leaseMs."))
        });
    };
    let mut request = Request::of([&b"LEASE"[..], key, length.to_string().as_bytes()]);
    for (word, name) in [("EARLY", EARLY_MS), ("COST", COST_MS)] {
        if let Some(number) = parameters.number(name)? {
            request.push(word.as_bytes());
            request.push(number.to_string().as_bytes());
        }
    }
    Ok(Some(request))
}

/// Reads a value.
#[utoipa::path(
    get, path = "/cache/{*key}", operation_id = "get_key",
    params(
        ("key" = String, Path),
        ("leaseMs" = Option<u64>, Query, description = "Takes a lease of this length on a miss"),
        ("earlyMs" = Option<u64>, Query, description = "`EARLY` of the LEASE command"),
        ("costMs" = Option<u64>, Query, description = "`COST` of the LEASE command"),
        ("maxStalenessMs" = Option<u64>, Query, description = "Lets a replica answer that lags by at most this much"),
        ConditionHeaders,
    ),
    responses(
        (status = 200, description = "The value",
            content((inline(RawBytes) = "application/octet-stream")),
            headers(("ETag" = String),
                ("Quorate-Ttl-Ms" = u64),
                ("Quorate-Lease" = String),
                ("Quorate-Lease-Wait-Ms" = u64))),
        (status = 304, description = "Not modified"),
        (status = 404, description = "A miss",
            headers(("Quorate-Lease" = String), ("Quorate-Lease-Wait-Ms" = u64))),
        KeyErrors,
    ),
)]
pub async fn get(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: ConnectionUsage,
) -> Result<Response, HttpError> {
    let key = key(&uri, KEYS, api.limits.key)?;
    let parameters = Parameters::of(&uri, &[LEASE_MS, EARLY_MS, COST_MS, MAX_STALENESS_MS])?;
    let (lease, conditions) = (lease(&key, &parameters)?, Conditions::of(&headers)?);
    let stale = match millis(&parameters, MAX_STALENESS_MS)? {
        None => None,
        Some(_) if lease.is_some() => {
            return Err(bad_request(
                MAX_STALENESS_MS,
                "Only the primary grants leases: omit it or leaseMs.",
            )
            .into());
        }
        Some(bound) => {
            let (key, bound, has_backends) = (
                key.clone(),
                Duration::from_millis(bound as u64),
                api.has_backends,
            );
            let job =
                move |context: &mut JobContext<'_>| match context.route_stale_read(&key, bound) {
                    StaleRoute::Replica(host) => Err(JobError::Replica(host)),
                    StaleRoute::Primary if has_backends => Ok(None),
                    StaleRoute::Primary | StaleRoute::Here => {
                        Lookup::read(context, &key, None).map(Some)
                    }
                };
            api.run(&uri, &headers, job).await?
        }
    };
    let found = match stale {
        Some(found) => found,
        None => {
            api.load(&uri, &headers, &key).await?;
            let job =
                move |context: &mut JobContext<'_>| Lookup::read(context, &key, lease.as_ref());
            api.run(&uri, &headers, job).await?
        }
    };
    let lease_status = match found.lease_status {
        0 => None,
        token @ 1.. => Some([(LEASE, token.to_string())]),
        wait => Some([(WAIT, wait.unsigned_abs().to_string())]),
    };
    let Some(value) = found.value else {
        return Ok((lease_status, no_such_key()).into_response());
    };
    let tag = etag(&value);
    let ttl = found.ttl.map(|ttl| [(TTL, ttl.to_string())]);
    let cache_headers = [(ETAG, tag.clone()), (CACHE_CONTROL, "no-cache".to_owned())];
    Ok(match conditions.check_read(&tag) {
        ReadOutcome::Send => {
            let body = api.admission.response_body(&held, value)?;
            let kind = [(CONTENT_TYPE, "application/octet-stream")];
            (lease_status, ttl, cache_headers, kind, body).into_response()
        }
        ReadOutcome::NotModified => {
            (StatusCode::NOT_MODIFIED, lease_status, ttl, cache_headers).into_response()
        }
        ReadOutcome::PreconditionFailed => {
            let stop = JobError::Precondition(::http::header::IF_MATCH);
            api.to_http_error(stop, &uri).into_response()
        }
    })
}
