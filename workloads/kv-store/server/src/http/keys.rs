//! The handlers for one key: GET, HEAD, PUT and DELETE.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request as HttpRequest, State};
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};
use quorate_kv_store_core::api::{self, ABSENT, Batch, EventualWrite, Operation, Request};
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::keys::key;
use quorate_server_base::http::openapi::RawBytes;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};
use utoipa::IntoParams;

use super::options::{Consistency, expires_at_ms, read_level, refuse_entity_tags};
use super::problems::{no_such_key, problem};
use super::table::{MAX_KEY_BYTES, Table};
use super::{Api, context};
use crate::metrics::Class;

const KEY_PREFIX: &str = "/kv/";
pub const VERSION: HeaderName = HeaderName::from_static("quorate-version");
const EXPIRES_AT: HeaderName = HeaderName::from_static("quorate-expires-at-ms");

#[derive(IntoParams)]
#[into_params(parameter_in = Query, rename_all = "kebab-case")]
#[expect(dead_code, reason = "it only describes the API")]
struct WriteParameters {
    table: Option<String>,
    #[param(inline)]
    consistency: Option<Consistency>,
    /// How many replicas must store an eventual write. The default is a majority.
    w: Option<u32>,
    /// The version that the key must have; 0 if it must not exist.
    if_version: Option<u64>,
}

/// Reads a value.
#[utoipa::path(
    get, path = "/kv/{*key}", operation_id = "get_key",
    params(
        ("key" = String, Path),
        ("table" = Option<String>, Query),
        ("consistency" = inline(Option<Consistency>), Query),
        ("r" = Option<u32>, Query, description = "How many replicas must answer an eventual read"),
    ),
    responses(
        (status = 200, description = "The value",
            content((inline(RawBytes) = "application/octet-stream")),
            headers(
                ("Quorate-Version" = u64),
                ("Quorate-Context" = String),
                ("Quorate-Expires-At-Ms" = u64),
            )),
        (status = 414, description = "The key is too long"),
    ),
)]
pub async fn get(
    State(api): State<Arc<Api>>,
    uri: Uri,
    usage: ConnectionUsage,
) -> Result<Response, ApiError> {
    let parameters = Parameters::of(&uri, &["table", "consistency", "r"])?;
    let table = Table::of(&parameters, &api.config.tables)?;
    let key = table.key(&key(&uri, KEY_PREFIX, MAX_KEY_BYTES)?);
    let (level, class) = read_level(&parameters, api.config.replication_factor)?;
    let _admitted = api.admit(&usage, class).await?;
    let response = api
        .read(class, api::MAX_VALUE_BYTES, Request::Get { key, level })
        .await;
    let (api::Response::Item { item, context, .. }, reserved) = response.map_err(problem)? else {
        unreachable!("a get returns an item");
    };
    let mut headers = HeaderMap::new();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    // A 404 has a context too, so that a write can supersede the delete.
    if table.is_mixed() {
        headers.insert(
            context::HEADER,
            context::encode(context)
                .try_into()
                .expect("a context is ASCII"),
        );
    }
    let Some(item) = item else {
        return Ok((headers, no_such_key()).into_response());
    };
    if item.version != ABSENT {
        headers.insert(VERSION, item.version.into());
    }
    if let Some(time) = item.expires_at_ms {
        headers.insert(EXPIRES_AT, time.into());
    }
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    let mut response = Response::new(api.admission.read_body(&usage, item.value, reserved)?);
    *response.headers_mut() = headers;
    Ok(response)
}

/// Writes a value.
#[utoipa::path(
    put, path = "/kv/{*key}", operation_id = "put_key",
    params(
        ("key" = String, Path),
        WriteParameters,
        ("ttl" = Option<u64>, Query, description = "Seconds until the value expires"),
        ("Quorate-Context" = Option<String>, Header, nullable = false),
    ),
    request_body(content((inline(RawBytes) = "application/octet-stream"))),
    responses(
        (status = 204, description = "Written",
            headers(("Quorate-Version" = u64), ("Quorate-Context" = String))),
        (status = 412, description = "The key has another version"),
        (status = 414, description = "The key is too long"),
    ),
)]
pub async fn put(
    State(api): State<Arc<Api>>,
    usage: ConnectionUsage,
    request: HttpRequest,
) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let known = ["table", "consistency", "w", "if-version", "ttl"];
    write(&api, &usage, &head, &known, Some(body)).await
}

/// Deletes a key, whether or not it exists.
#[utoipa::path(
    delete, path = "/kv/{*key}", operation_id = "delete_key",
    params(
        ("key" = String, Path),
        WriteParameters,
        ("Quorate-Context" = Option<String>, Header, nullable = false),
    ),
    responses(
        (status = 204, description = "Deleted",
            headers(("Quorate-Version" = u64), ("Quorate-Context" = String))),
        (status = 412, description = "The key has another version"),
        (status = 414, description = "The key is too long"),
    ),
)]
pub async fn delete(
    State(api): State<Arc<Api>>,
    usage: ConnectionUsage,
    head: Parts,
) -> Result<Response, ApiError> {
    let known = ["table", "consistency", "w", "if-version"];
    write(&api, &usage, &head, &known, None).await
}

/// Puts `body`, or deletes the key if there is none.
async fn write(
    api: &Api,
    usage: &ConnectionUsage,
    head: &Parts,
    known_parameters: &[&str],
    body: Option<Body>,
) -> Result<Response, ApiError> {
    refuse_entity_tags(&head.headers)?;
    let parameters = Parameters::of(&head.uri, known_parameters)?;
    let number = |name| {
        parameters
            .number(name)
            .map(|it| it.map(|number| number as u64))
    };
    let table = Table::of(&parameters, &api.config.tables)?;
    let key = table.key(&key(&head.uri, KEY_PREFIX, MAX_KEY_BYTES)?);
    let consistency = Consistency::of(&parameters)?;
    let w = consistency.quorum(&parameters, "w", api.config.replication_factor)?;
    let (if_version, ttl, context) = (
        number("if-version")?,
        number("ttl")?,
        context::of(&head.headers)?,
    );
    let class = if consistency == Consistency::Strong {
        Class::StrongWrite
    } else if !table.is_mixed() {
        return Err(bad_request(
            "consistency",
            "The table accepts only strong writes. Use consistency=strong, or a Mixed table.",
        ));
    } else if if_version.is_some() {
        return Err(bad_request("if-version", "It needs consistency=strong."));
    } else {
        Class::EventualWrite
    };

    let (_admitted, value) = match body {
        Some(body) => {
            let limit = (api.config.max_value_bytes, "max-value-bytes");
            let (admitted, value) = api
                .admit_body(usage, class, &head.headers, body, limit)
                .await?;
            (admitted, Some(value))
        }
        None => (api.admit(usage, class).await?, None),
    };
    let expires_at_ms = expires_at_ms(ttl, "ttl")?;
    let request = if consistency == Consistency::Strong {
        let operation = Operation {
            if_version,
            ..Operation::write(key, value, expires_at_ms)
        };
        Request::Batch(Batch {
            operations: vec![operation],
            latch: None,
            context,
        })
    } else {
        Request::EventualWrite(EventualWrite {
            key,
            value,
            expires_at_ms,
            w,
            context,
        })
    };
    let header = match api
        .measure(class, api.store.request(request))
        .await
        .map_err(problem)?
    {
        api::Response::Committed(version) => (VERSION, version.to_string()),
        api::Response::Accepted(stamp) => (context::HEADER, context::encode(stamp)),
        _ => unreachable!("a write returns a version or a stamp"),
    };
    Ok((StatusCode::NO_CONTENT, [header]).into_response())
}
