//! The handlers of the JSON API's routes.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::StreamExt;
use quorate_geo_store_core::api::{Command, Operation};
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde_json::json;

use super::call::{Call, IDEMPOTENCY_KEY, SESSION, header};
use super::fields::{Fields, List};
use super::operation::{self, Op, Target};
use super::output;
use super::problem::from_error;
use super::schemas::{
    BatchBody, BatchResponse, Conflicts, Divergence, KeyPage, Outcome, ReadLevel, ReadQuery,
    SessionHeader, WriteLevel,
};
use crate::service::{Batch, MAX_BATCH_OPERATIONS, Service};

const READ_PARAMETERS: &[&str] = &["read", "field", "type", "after", "limit"];
const WRITE_PARAMETERS: &[&str] = &["write", "read", "field"];

/// Runs one operation on a key.
pub async fn key(service: Arc<Service>, op: Op, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let known = if op == Op::Get {
        READ_PARAMETERS
    } else {
        WRITE_PARAMETERS
    };
    let mut call = Call::new(&service, head, known)?;
    let (target, tokens) = (call.target()?, service.handle.tokens());
    let (command, _admitted) = if op == Op::Get {
        (read_command(&call, &target)?, None)
    } else {
        let idempotency_key = idempotency_key(&call, op == Op::Increment)?;
        let (fields, admitted) = call.read(&service, body).await?;
        (
            operation::command(op, &target, fields, idempotency_key, tokens)?,
            Some(admitted),
        )
    };
    let outcomes = call.session.run(command).await.map_err(from_error)?;
    Ok(call.respond(&service, output::outcome(tokens, &target, outcomes.first())))
}

/// Runs operations in order. If an entry is malformed, none runs.
#[utoipa::path(
    post, path = "/v1/batch",
    params(
        ("write" = inline(Option<WriteLevel>), Query),
        ("read" = inline(Option<ReadLevel>), Query),
        SessionHeader,
    ),
    request_body = BatchBody,
    responses(
        (status = 200, description = "One result per operation",
            body = BatchResponse,
            headers(("Quorate-Session" = String))),
    ),
)]
pub async fn batch(
    State(service): State<Arc<Service>>,
    head: Parts,
    body: Body,
) -> Result<Response, ApiError> {
    let (mut call, tokens) = (
        Call::new(&service, head, &["write", "read"])?,
        service.handle.tokens(),
    );
    idempotency_key(&call, false)?;
    let (mut fields, _admitted) = call.read(&service, body).await?;
    let List::<Fields, MAX_BATCH_OPERATIONS>(entries) = fields.required("operations")?;
    fields.finish()?;
    let entries = entries.into_iter().enumerate().map(|(index, fields)| {
        operation::batch_entry(fields, tokens).map_err(|error| {
            let name = error.problem.field.clone().unwrap_or_default();
            error.field(format!("operations[{index}].{name}"))
        })
    });
    let entries: Vec<_> = entries.collect::<Result<_, _>>()?;
    let (mut batch, mut results) = (Batch::new(&mut call.session), Vec::new());
    for (target, command) in entries {
        let outcomes = batch.run(command).await.map_err(from_error);
        let result = outcomes.and_then(|it| output::outcome(tokens, &target, it.first()));
        let result = result.unwrap_or_else(|error| output::error(&error));
        batch.response_bytes += result.len();
        results.push(result);
    }
    let json = [br#"{"results":["#, &results.join(&b',')[..], b"]}"].concat();
    Ok(call.respond(&service, Ok(json)))
}

/// Lists a page of keys.
#[utoipa::path(
    get, path = "/v1/keys",
    params(
        ("read" = inline(Option<ReadLevel>), Query),
        ("cursor" = Option<u32>, Query, description = "From the previous page"),
        ("limit" = Option<usize>, Query),
        SessionHeader,
    ),
    responses(
        (status = 200, description = "A page",
            body = KeyPage,
            headers(("Quorate-Session" = String))),
    ),
)]
pub async fn scan(State(service): State<Arc<Service>>, head: Parts) -> Result<Response, ApiError> {
    let mut call = Call::new(&service, head, &["read", "cursor", "limit"])?;
    let cursor = call.parameters.number("cursor")?.unwrap_or(0).try_into();
    let cursor =
        cursor.map_err(|_| bad_request("cursor", "It must be the cursor of the previous page."))?;
    let limit = operation::page_limit(call.parameters.number("limit")?)?;
    let (keys, cursor) = call.session.scan(cursor, limit).await.map_err(from_error)?;
    Ok(call.respond(&service, Ok(output::keys(&keys, cursor))))
}

/// Streams a key's values.
#[utoipa::path(
    get, path = "/v1/keys/{key}/watch",
    params(("key" = String, Path), ReadQuery, SessionHeader),
    responses(
        (status = 200, description = "One JSON line per value",
            content((Outcome = "application/x-ndjson")),
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn watch(State(service): State<Arc<Service>>, head: Parts) -> Result<Response, ApiError> {
    let call = Call::new(&service, head, READ_PARAMETERS)?;
    let target = call.target()?;
    let read = read_command(&call, &target)?;
    let watcher = service
        .watch(call.session, read)
        .await
        .map_err(from_error)?;
    let headers = [
        (CONTENT_TYPE, "application/x-ndjson".into()),
        (SESSION, watcher.session.token()),
    ];
    let line = |json: Vec<u8>| Bytes::from([&json[..], b"\n"].concat());
    let values = watcher.into_stream(move |session, item| match item {
        Some(item) => line(output::item(session.handle.tokens(), &target, &item)),
        None => line(br#"{"value":null}"#.into()),
    });
    let lines = values.map(move |value| {
        Ok::<_, Infallible>(value.unwrap_or_else(|error| line(output::error(&from_error(error)))))
    });
    Ok((headers, Body::from_stream(lines)).into_response())
}

/// Reports the replication lag between regions.
#[utoipa::path(
    get, path = "/divergence",
    responses((status = 200, description = "The lag of each pair", body = Divergence)),
)]
pub async fn divergence(
    State(service): State<Arc<Service>>,
    head: Parts,
) -> Result<Response, ApiError> {
    let call = Call::new(&service, head, &[])?;
    let pairs = json!({"pairs": service.handle.status().divergence});
    Ok(call.respond(&service, Ok(output::encode(&pairs))))
}

/// Returns this member's conflict log.
#[utoipa::path(
    get, path = "/v1/conflicts",
    responses((status = 200, description = "The recent conflicts", body = Conflicts)),
)]
pub async fn conflicts(
    State(service): State<Arc<Service>>,
    head: Parts,
) -> Result<Response, ApiError> {
    let call = Call::new(&service, head, &[])?;
    Ok(call.respond(&service, Ok(output::conflicts(&service.handle.conflicts()))))
}

fn read_command(call: &Call, target: &Target) -> Result<Command, ApiError> {
    Ok(target.command([Operation::Get {
        data_type: operation::data_type(call.parameters.value("type"))?,
        after: call.parameters.bytes("after"),
        limit: operation::page_limit(call.parameters.number("limit")?)?,
    }]))
}

/// The `Idempotency-Key` of a write. It is refused where it would have no effect.
fn idempotency_key(call: &Call, is_allowed: bool) -> Result<Option<Bytes>, ApiError> {
    let refuse = |detail| Err(bad_request(IDEMPOTENCY_KEY.as_str(), detail));
    match header(&call.head.headers, &IDEMPOTENCY_KEY)? {
        Some(_) if !is_allowed => refuse(
            "Only an increment takes this header. In a batch, give each increment an `idempotencyKey`.",
        ),
        Some([]) => refuse("The header is empty."),
        key => Ok(key.map(Bytes::copy_from_slice)),
    }
}
