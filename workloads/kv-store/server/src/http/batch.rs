//! `POST /kv:batch` and `POST /kv:read`: atomic writes and reads of several keys, in any ranges.

use std::collections::HashMap;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, Uri};
use quorate_kv_store_core::api::{self, Batch, Error, MAX_BATCH_KEYS, Operation, Request};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::body::{Object, object};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request, too_large};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::entry::Entry;
use super::keys::VERSION;
use super::options::{Consistency, expires_at_ms, refuse_entity_tags};
use super::problems::problem;
use super::table::Table;
use super::{Api, context};
use crate::metrics::Class;

/// The size of the core's largest batch in base64, and the limit's name in errors.
const BODY_LIMIT: (usize, &str) = (api::MAX_BATCH_BYTES / 3 * 4, "a batch");

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchBody {
    #[serde(default)]
    #[schema(value_type = Vec<ConditionBody>)]
    conditions: Vec<Object<ConditionBody>>,
    #[serde(default)]
    operations: Vec<OperationBody>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ConditionBody {
    key: Base64,
    /// The version that the key must have; 0 if it must not exist.
    version: u64,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
enum OperationBody {
    #[schema(value_type = PutBody)]
    Put(Object<PutBody>),
    #[schema(value_type = DeleteBody)]
    Delete(Object<DeleteBody>),
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PutBody {
    key: Base64,
    value: Base64,
    /// Seconds until the value expires.
    ttl: Option<u64>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DeleteBody {
    key: Base64,
}

#[derive(Serialize, ToSchema)]
struct BatchResponse {
    /// The new version of every written key.
    version: u64,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReadBody {
    keys: Vec<Base64>,
}

#[derive(Serialize, ToSchema)]
struct ReadResponse {
    /// The keys that exist, in the order of the request.
    entries: Vec<Entry>,
}

/// Applies all operations atomically, if all conditions hold.
#[utoipa::path(
    post, path = "/kv:batch", operation_id = "batch",
    params(
        ("table" = Option<String>, Query),
        ("Quorate-Context" = Option<String>, Header, nullable = false),
    ),
    request_body = BatchBody,
    responses(
        (status = 200, description = "Applied", body = BatchResponse,
            headers(("Quorate-Version" = u64))),
        (status = 412, description = "A condition does not hold"),
        (status = 414, description = "A key is too long"),
    ),
)]
pub async fn write(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    refuse_entity_tags(&headers)?;
    let (table, context, class) = (
        table(&api, &uri)?,
        context::of(&headers)?,
        Class::StrongWrite,
    );
    let (_admitted, bytes) = api
        .admit_body(&usage, class, &headers, body, BODY_LIMIT)
        .await?;
    let operations = operations(object(&bytes)?, table, api.config.max_value_bytes)?;
    drop(bytes);
    let request = Request::Batch(Batch {
        operations,
        latch: None,
        context,
    });
    match api.measure(class, api.store.request(request)).await {
        Ok(api::Response::Committed(version)) => {
            Ok(([(VERSION, version)], Json(BatchResponse { version })).into_response())
        }
        Ok(_) => unreachable!("a batch returns a version"),
        Err(error @ Error::ConditionFailed { index, .. }) => {
            Err(problem(error).field(format!("conditions[{index}]")))
        }
        Err(error) => Err(problem(error)),
    }
}

/// Reads several keys atomically.
#[utoipa::path(
    post, path = "/kv:read", operation_id = "read_keys",
    params(("table" = Option<String>, Query)),
    request_body = ReadBody,
    responses(
        (status = 200, description = "The values", body = ReadResponse),
        (status = 414, description = "A key is too long"),
    ),
)]
pub async fn read(
    State(api): State<Arc<Api>>,
    uri: Uri,
    headers: HeaderMap,
    usage: ConnectionUsage,
    body: Body,
) -> Result<Response, ApiError> {
    let (table, class) = (table(&api, &uri)?, Class::StrongRead);
    let (_admitted, bytes) = api
        .admit_body(&usage, class, &headers, body, BODY_LIMIT)
        .await?;
    let ReadBody { keys } = object(&bytes)?;
    check_count("keys", keys.len())?;
    let keys = keys
        .iter()
        .enumerate()
        .map(|(at, key)| table.checked_key(&key.0, &format!("keys[{at}]")))
        .collect::<Result<_, _>>()?;
    let response = api
        .read(class, api::MAX_READ_MEMORY_BYTES, Request::GetMany(keys))
        .await;
    let (api::Response::Items(items), reserved) = response.map_err(problem)? else {
        unreachable!("a multi-key read returns items");
    };
    let entries = items.into_iter().flatten().map(Entry::from).collect();
    api.json(&usage, &ReadResponse { entries }, reserved)
}

fn table<'a>(api: &'a Api, uri: &Uri) -> Result<Table<'a>, ApiError> {
    let parameters = Parameters::of(uri, &["table", "consistency"])?;
    if Consistency::of(&parameters)? != Consistency::Strong {
        return Err(bad_request(
            "consistency",
            "An atomic request must be strong.",
        ));
    }
    Table::of(&parameters, &api.config.tables)
}

fn check_count(field: &str, count: usize) -> Result<(), ApiError> {
    if count > MAX_BATCH_KEYS {
        return Err(bad_request(
            field,
            format!("The list has {count} items; the limit is {MAX_BATCH_KEYS}."),
        ));
    }
    Ok(())
}

/// One operation per key. Each condition keeps its index, by which the core reports a failure.
fn operations(
    body: BatchBody,
    table: Table<'_>,
    max_value_bytes: usize,
) -> Result<Vec<Operation>, ApiError> {
    check_count("conditions", body.conditions.len())?;
    check_count("operations", body.operations.len())?;
    let (mut operations, mut indexes) = (Vec::new(), HashMap::new());
    for (at, Object(condition)) in body.conditions.into_iter().enumerate() {
        let field = format!("conditions[{at}].key");
        let key = table.checked_key(&condition.key.0, &field)?;
        if indexes.insert(key.clone(), at).is_some() {
            return Err(bad_request(
                &field,
                "An earlier condition has the same key. Check each key once.",
            ));
        }
        operations.push(Operation::check(key, condition.version));
    }
    for (at, body) in body.operations.into_iter().enumerate() {
        let (verb, key, value, ttl) = match body {
            OperationBody::Put(Object(put)) => ("put", put.key, Some(put.value.0), put.ttl),
            OperationBody::Delete(Object(delete)) => ("delete", delete.key, None, None),
        };
        let field = |name| format!("operations[{at}].{verb}.{name}");
        if value.as_ref().is_some_and(|it| it.len() > max_value_bytes) {
            return Err(too_large(
                &field("value"),
                "max-value-bytes",
                max_value_bytes,
            ));
        }
        let key = table.checked_key(&key.0, &field("key"))?;
        let index = *indexes.entry(key.clone()).or_insert(operations.len());
        let write = Operation::write(key, value, expires_at_ms(ttl, &field("ttl"))?);
        match operations.get_mut(index) {
            None => operations.push(write),
            Some(checked) if checked.mutation.is_none() => checked.mutation = write.mutation,
            Some(_) => {
                return Err(bad_request(
                    &field("key"),
                    "An earlier operation writes the same key. Write each key once.",
                ));
            }
        }
    }
    Ok(operations)
}
