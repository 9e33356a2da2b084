//! The Cache's `POST /cache:batch`: many operations in one HTTP request. Each succeeds or fails independently.

use std::sync::Arc;

use ::http::header::CONTENT_TYPE;
use ::http::{HeaderMap, StatusCode, Uri};
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use quorate_resp::Request;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::body::{Object, object};
use quorate_server_base::http::keys::check_key;
use quorate_server_base::http::openapi::ProblemSchema;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request, internal, too_large};
use quorate_wire::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Api;
use super::body::BodyLimits;
use super::error::{JobError, checked, no_such_key};
use super::keys::{KEYS, Lookup, write_request};
use crate::data::{JobContext, Reservation, RespValue};

/// A batch blocks the data thread, so its size is limited.
const MAX_OPERATIONS: usize = 1000;
/// A value that is read exists twice in base64 for a moment: by itself and in the response.
const COPIES_OF_VALUE: usize = 3;
/// A redirect contains the key in up to four copies, with three bytes per key byte when percent-encoded.
const COPIES_OF_KEY: usize = 12;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchBody {
    operations: Vec<OperationBody>,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
enum OperationBody {
    #[schema(value_type = KeyBody)]
    Get(Object<KeyBody>),
    #[schema(value_type = PutBody)]
    Put(Object<PutBody>),
    #[schema(value_type = KeyBody)]
    Delete(Object<KeyBody>),
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct KeyBody {
    key: Base64,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PutBody {
    key: Base64,
    value: Base64,
    ttl_ms: Option<usize>,
}

#[derive(Serialize, ToSchema)]
struct BatchResponse {
    results: Vec<ResultBody>,
}

/// The response that a request for this key alone would get.
#[derive(Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ResultBody {
    status: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Base64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<i64>,
    /// The key's URL, if another member serves it.
    #[serde(skip_serializing_if = "Option::is_none")]
    location: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProblemSchema>)]
    problem: Option<Box<Problem>>,
}

impl ResultBody {
    fn of(status: StatusCode) -> Self {
        Self {
            status: status.as_u16(),
            ..Self::default()
        }
    }

    fn refused(refused: HttpError) -> Self {
        Self {
            status: refused.error.problem.status,
            location: refused.header.map(|(_, value)| value),
            problem: Some(refused.error.problem),
            ..Self::default()
        }
    }
}

/// One operation of a batch.
struct Operation {
    key: Bytes,
    /// The write command; `None` for a read.
    request: Option<Request>,
}

/// Runs many operations. Each succeeds or fails independently.
#[utoipa::path(
    post, path = "/cache:batch",
    request_body = BatchBody,
    responses(
        (status = 200, description = "One result per operation", body = BatchResponse),
        (status = 414, description = "A key is too long"),
        (status = 507, description = "The memory limit is reached"),
    ),
)]
pub async fn batch(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    held: ConnectionUsage,
    body: Body,
) -> Result<Response, HttpError> {
    Parameters::of(&uri, &[])?;
    let bounds = BodyLimits {
        limit: api.limits.request,
        name: "limits.maxRequestBytes",
        // Raw, decoded and in commands.
        copies: 3,
    };
    let admission = &api.admission;
    let mut admitted = admission
        .admit(&held, &headers, bounds.limit, "body", bounds.name)
        .await?;
    let (bytes, mut reservation) = api.read_body((&uri, &headers), body, bounds).await?;
    admitted.shrink(bytes.len());
    let operations = api.operations(&bytes)?;
    drop(bytes);
    let keys: Vec<Bytes> = operations.iter().map(|one| one.key.clone()).collect();
    let mut load_errors = Vec::new();
    for Operation { key, request } in &operations {
        load_errors.push(match request {
            None if api.has_backends => api.load(&path(key), &headers, key).await.err(),
            _ => None,
        });
    }
    // With base64 and JSON overhead, the values must fit the admission limit for responses.
    let max_bytes = api.limits.output.min(api.limits.request / 2);
    let key_bytes = COPIES_OF_KEY * keys.iter().map(Bytes::len).sum::<usize>();
    let job = move |context: &mut JobContext<'_>| {
        context.reserve(&mut reservation, key_bytes)?;
        Ok((
            execute(context, &operations, max_bytes, &mut reservation),
            reservation,
        ))
    };
    let (outcome, reservation) = api.run(&uri, &headers, job).await?;
    let results =
        keys.iter().zip(outcome).zip(load_errors).map(
            |((key, outcome), load_error)| match outcome {
                Ok(result) => result,
                Err(stop) => ResultBody::refused(
                    load_error.unwrap_or_else(|| api.to_http_error(stop, &path(key))),
                ),
            },
        );
    let results = results.collect();
    let json = serde_json::to_vec(&BatchResponse { results });
    let json = json.map_err(|_| internal("The response cannot be encoded."))?;
    let body = admission.response_body(&held, reservation.attach(json))?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

/// The path of a single key.
fn path(key: &[u8]) -> Uri {
    let key = percent_encode(key, NON_ALPHANUMERIC);
    format!("{KEYS}{key}").parse().unwrap_or_default()
}

/// Runs the operations in order. A read fails if the values exceed `max_bytes` in total, or if memory runs out.
fn execute(
    context: &mut JobContext<'_>,
    operations: &[Operation],
    mut max_bytes: usize,
    reservation: &mut Reservation,
) -> Vec<Result<ResultBody, JobError>> {
    let one = |operation: &Operation| -> Result<ResultBody, JobError> {
        let Some(request) = &operation.request else {
            let found = Lookup::read(context, &operation.key, None)?;
            let value = found.value.ok_or_else(|| JobError::Api(no_such_key()))?;
            let left = max_bytes.checked_sub(value.len());
            let limit_name =
                "limits.maxOutputBytes, and half of limits.maxRequestBytes, of the whole response";
            max_bytes =
                left.ok_or_else(|| JobError::Api(too_large("value", limit_name, max_bytes)))?;
            context.reserve(reservation, COPIES_OF_VALUE * value.len())?;
            return Ok(ResultBody {
                value: Some(Base64(value)),
                ttl_ms: found.ttl,
                ..ResultBody::of(StatusCode::OK)
            });
        };
        match checked(context.execute(request))? {
            RespValue::Integer(0) => Err(JobError::Api(no_such_key())),
            _ => Ok(ResultBody::of(StatusCode::NO_CONTENT)),
        }
    };
    operations.iter().map(one).collect()
}

impl Api {
    /// Parses a batch. An error names the path of the invalid field.
    fn operations(&self, bytes: &[u8]) -> Result<Vec<Operation>, ApiError> {
        let miscounted = |length: usize| {
            let message =
                format!("The batch has {length} operations; it must have 1 to {MAX_OPERATIONS}.");
            bad_request("operations", message)
        };
        // An operation is two JSON objects. Count before parsing, because parsed operations take several times their bytes.
        let length = bytes.iter().filter(|byte| **byte == b'{').count() / 2;
        if length > MAX_OPERATIONS {
            return Err(miscounted(length));
        }
        let body: BatchBody = object(bytes)?;
        if body.operations.is_empty() {
            return Err(miscounted(0));
        }
        let operations = (0..).zip(body.operations);
        operations
            .map(|(at, one)| self.operation(at, one))
            .collect()
    }

    fn operation(&self, at: usize, body: OperationBody) -> Result<Operation, ApiError> {
        let (kind, key, request) = match body {
            OperationBody::Get(Object(KeyBody { key })) => ("get", key.0, None),
            OperationBody::Delete(Object(KeyBody { key })) => {
                let request = Request::of([&b"DEL"[..], &key.0]);
                ("delete", key.0, Some(request))
            }
            OperationBody::Put(Object(put)) => {
                let field = |name: &str| format!("operations[{at}].put.{name}");
                if put.value.0.len() > self.limits.value {
                    let (name, limit) = ("limits.maxValueBytes", self.limits.value);
                    return Err(too_large(&field("value"), name, limit));
                }
                if put.ttl_ms == Some(0) {
                    return Err(bad_request(&field("ttlMs"), "It must be at least 1."));
                }
                let request = write_request(&put.key.0, &put.value.0, put.ttl_ms, None);
                ("put", put.key.0, Some(request))
            }
        };
        let field = format!("operations[{at}].{kind}.key");
        check_key(&key, &field, self.limits.key)?;
        Ok(Operation { key, request })
    }
}
