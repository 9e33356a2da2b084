//! Single-key routes: PUT, GET, HEAD and DELETE. A read can take a lease, so that only one client fetches a missing value.

use std::sync::Arc;

use ::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG};
use ::http::{HeaderMap, HeaderName, StatusCode, Uri};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate_node::http::admission::Held;
use quorate_node::http::keys::key;
use quorate_node::http::parameters::Parameters;
use quorate_node::http::problem::{Refusal, bad_request, internal};
use quorate_node::http::tags::{Conditions, Judgement};
use quorate_resp::Request;
use siphasher::sip128::SipHasher13;

use super::body::Bounds;
use super::refused::{Refused, Stop, checked, no_such_key};
use super::{Api, millis};
use crate::data::{Answer, Desk};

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
pub fn tag(value: &[u8]) -> String {
    let hash = SipHasher13::new().hash(value);
    format!("\"{:016x}{:016x}\"", hash.h1, hash.h2)
}

/// Builds a SET, or a FILL if there is a lease token.
pub fn write(key: &[u8], value: &[u8], ttl: Option<usize>, lease: Option<&[u8]>) -> Request {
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
fn judge(desk: &mut Desk<'_>, key: &[u8], conditions: &Conditions) -> Result<(), Stop> {
    if conditions.is_empty() {
        return Ok(());
    }
    let there = match checked(desk.say([b"GET", key]))? {
        Answer::Value(value) => Some(tag(&value)),
        _ => None,
    };
    let forbidden = conditions.forbids(there.as_deref());
    forbidden.map_or(Ok(()), |header| Err(Stop::Failed(header)))
}

/// `PUT /cache/{key}?ttlMs=&lease=`
pub async fn put(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: Held,
    body: Body,
) -> Result<Response, Refused> {
    let key = key(&uri, KEYS, api.limits.key)?;
    let parameters = Parameters::of(&uri, &[TTL_MS, TOKEN])?;
    let (ttl, token) = (millis(&parameters, TTL_MS)?, parameters.bytes(TOKEN));
    let conditions = Conditions::of(&headers)?;
    let bounds = Bounds {
        limit: api.limits.value,
        name: "limits.maxValueBytes",
        // Raw and in a command.
        copies: 2,
    };
    let admission = &api.admission;
    let mut admitted = admission.admit(&held, &headers, bounds.limit, "body", bounds.name)?;
    let (value, room) = api.read((&uri, &headers), body, bounds).await?;
    admitted.shrink(value.len());
    let request = write(&key, &value, ttl, token.as_deref());
    let tag = tag(&value);
    drop(value);
    let errand = move |desk: &mut Desk<'_>| {
        let _room = room;
        judge(desk, &key, &conditions)?;
        checked(desk.ask(&request))
    };
    match api.run(&uri, &headers, errand).await? {
        Answer::Done => Ok((StatusCode::NO_CONTENT, [(ETAG, tag)]).into_response()),
        _ => Err(lease_ended().into()),
    }
}

/// 409: another value may be newer.
fn lease_ended() -> Refusal {
    let detail = "The lease has ended: it took too long, or the key was written or deleted meanwhile. Nothing was changed.";
    let status = StatusCode::CONFLICT;
    Refusal::new(status, "lease-ended", "Lease ended", detail).field(TOKEN)
}

/// `DELETE /cache/{key}`
pub async fn delete(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<StatusCode, Refused> {
    let key = key(&uri, KEYS, api.limits.key)?;
    Parameters::of(&uri, &[])?;
    let conditions = Conditions::of(&headers)?;
    let errand = move |desk: &mut Desk<'_>| {
        judge(desk, &key, &conditions)?;
        checked(desk.say([b"DEL", &key]))
    };
    match api.run(&uri, &headers, errand).await? {
        Answer::Integer(1..) => Ok(StatusCode::NO_CONTENT),
        _ => Err(no_such_key().into()),
    }
}

/// The result of a read.
#[derive(Debug, Default)]
pub struct Found {
    pub value: Option<Bytes>,
    pub ttl: Option<i64>,
    /// The integer of the LEASE reply.
    turn: i64,
}

impl Found {
    /// Reads a key, with `lease` if given.
    pub fn read(desk: &mut Desk<'_>, key: &[u8], lease: Option<&Request>) -> Result<Self, Stop> {
        let answer = match lease {
            Some(lease) => checked(desk.ask(lease))?,
            None => checked(desk.say([b"GET", key]))?,
        };
        let (value, turn) = match answer {
            Answer::List(parts) => match <[Answer; 2]>::try_from(parts) {
                Ok([value, Answer::Integer(turn)]) => (value, turn),
                _ => {
                    return Err(Stop::Refused(internal(
                        "LEASE returned an unexpected reply.",
                    )));
                }
            },
            value => (value, 0),
        };
        let Answer::Value(value) = value else {
            return Ok(Self {
                turn,
                ..Self::default()
            });
        };
        let ttl = match desk.say([b"PTTL", key]) {
            Answer::Integer(ttl @ 0..) => Some(ttl),
            _ => None,
        };
        Ok(Self {
            value: Some(value),
            ttl,
            turn,
        })
    }
}

/// Builds a LEASE command if the parameters request one.
fn lease(key: &[u8], parameters: &Parameters) -> Result<Option<Request>, Refusal> {
    let Some(length) = millis(parameters, LEASE_MS)? else {
        let without = [EARLY_MS, COST_MS]
            .into_iter()
            .find(|name| parameters.word(name).is_some());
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

/// `GET /cache/{key}?leaseMs=&earlyMs=&costMs=`. axum derives HEAD from it.
pub async fn get(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: Held,
) -> Result<Response, Refused> {
    let key = key(&uri, KEYS, api.limits.key)?;
    let lease = lease(&key, &Parameters::of(&uri, &[LEASE_MS, EARLY_MS, COST_MS])?)?;
    let conditions = Conditions::of(&headers)?;
    let errand = move |desk: &mut Desk<'_>| Found::read(desk, &key, lease.as_ref());
    let found = api.run(&uri, &headers, errand).await?;
    let turn = match found.turn {
        0 => None,
        token @ 1.. => Some([(LEASE, token.to_string())]),
        wait => Some([(WAIT, wait.unsigned_abs().to_string())]),
    };
    let Some(value) = found.value else {
        return Ok((turn, no_such_key()).into_response());
    };
    let tag = tag(&value);
    let ttl = found.ttl.map(|ttl| [(TTL, ttl.to_string())]);
    let described = [(ETAG, tag.clone()), (CACHE_CONTROL, "no-cache".to_owned())];
    Ok(match conditions.judge(&tag) {
        Judgement::Send => {
            let body = api.admission.answer(&held, value)?;
            let kind = [(CONTENT_TYPE, "application/octet-stream")];
            (turn, ttl, described, kind, body).into_response()
        }
        Judgement::NotModified => (StatusCode::NOT_MODIFIED, turn, ttl, described).into_response(),
        Judgement::Failed => {
            let stop = Stop::Failed(::http::header::IF_MATCH);
            api.refused(stop, &uri).into_response()
        }
    })
}
