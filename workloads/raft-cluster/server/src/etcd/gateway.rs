//! The HTTP routes of the etcd port: the JSON gateway, health checks, `/version` and `/metrics`.

use std::sync::Arc;

use anyhow::Context;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::{Extension, Json};
use bytes::{Buf, Bytes};
use futures::{StreamExt, TryStreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode, Uri};
use prost::Message;
use prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};
use quorate_etcd_proto::{DESCRIPTORS, EtcdError};
use quorate_grpc::unary::PREFIX;
use quorate_server_base::http::admission::ConnectionUsage;
use quorate_server_base::http::problem::ApiError;
use quorate_server_base::http::route_table::RouteTable;
use quorate_server_base::http::{body, grpc};
use serde_json::{Value, json};
use tonic::Code;

use super::call::{Call, Chunks, CommonName, Input, Response};
use super::error::{Error, Result};
use super::methods::{Kind, METHODS, Method};
use super::server::Server;
use super::stalls::Stalls;
use super::{VERSION, json};
use crate::reply_memory::{self, UNCOUNTED_BYTES};

pub fn table() -> anyhow::Result<RouteTable<Arc<Server>>> {
    let pool = DescriptorPool::decode(DESCRIPTORS)?;
    let mut table = RouteTable::default()
        .get("/version", async || {
            Json(json!({ "etcdserver": VERSION, "etcdcluster": VERSION, "storage": VERSION }))
        })
        .get("/health", health)
        .get("/livez", livez)
        .get("/readyz", readyz)
        .get("/metrics", metrics);
    for method in METHODS {
        let (service, name) = method.names();
        let service = pool.get_service_by_name(service).context(method.path)?;
        let types = service
            .methods()
            .find(|it| it.name() == name)
            .context(method.path)?;
        let handler = move |State(server), Extension(name), Extension(stalls), request: Request| {
            serve(
                Call::new(server, request.headers(), name),
                method,
                types,
                stalls,
                request,
            )
        };
        for path in method.json_paths {
            // etcd 3.6 still serves the prefix of 3.3, which many clients have built in.
            for prefix in ["v3", "v3beta"] {
                table = table.post(&format!("/{prefix}/{path}"), handler.clone());
            }
        }
    }
    Ok(table)
}

pub async fn not_found(request: Request) -> HttpResponse {
    let message = format!(
        "{} is not part of etcd {VERSION}'s v3 API",
        request.uri().path()
    );
    if grpc::is_call(&request) {
        return Error::other(Code::Unimplemented, message).0.into_http();
    }
    failure(&Error::other(Code::NotFound, message))
}

/// Adds the fields that etcd's clients read to the problem details of a rejected request.
pub async fn with_etcd_fields(rejection: HttpResponse) -> HttpResponse {
    let (head, body) = rejection.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let mut problem: serde_json::Map<String, Value> =
        serde_json::from_slice(&body.expect("the body is in memory"))
            .expect("a rejection has problem details");
    let code = match head.status {
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        _ => Code::InvalidArgument,
    };
    let detail = problem.get("detail").and_then(Value::as_str);
    if let Value::Object(fields) = describe(&Error::other(code, detail.unwrap_or("rejected"))) {
        problem.extend(fields);
    }
    HttpResponse::from_parts(head, Value::Object(problem).to_string().into())
}

async fn serve(
    call: Call,
    method: &'static Method,
    types: MethodDescriptor,
    stalls: Stalls,
    request: Request,
) -> HttpResponse {
    let (input, output) = (
        read(call.server.clone(), method, types.input(), request),
        types.output(),
    );
    let split = |chunks| Body::from_stream(stalls.split(chunks).map_err(|error| error.0));
    let body = match call.run(method, input).await {
        Err(error) => return failure(&error),
        Ok(Response::Message(message)) => match convert("", &output, &message[PREFIX..], "") {
            json if json.len() <= UNCOUNTED_BYTES => json.into(),
            json => split(stream::iter([Ok(json)]).boxed()),
        },
        Ok(Response::Range(head, entries)) => split(range_body(output, &head, entries)),
        Ok(Response::Stream(chunks)) => Body::from_stream(
            stalls
                .track_whole(stream_body(output, chunks))
                .map_err(|it| it.0),
        ),
    };
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}

/// Reads the whole body. That of a stream is a sequence of JSON objects.
async fn read(
    server: Arc<Server>,
    method: &Method,
    descriptor: MessageDescriptor,
    request: Request,
) -> Result<Input> {
    let invalid = |why: String| Error::other(Code::InvalidArgument, why);
    let refused = |error: ApiError| match StatusCode::from_u16(error.problem.status) {
        Ok(StatusCode::PAYLOAD_TOO_LARGE) => EtcdError::RequestTooLarge.into(),
        Ok(StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) => {
            EtcdError::TooManyRequests.into()
        }
        _ => invalid(error.problem.detail),
    };
    let (limit, name) = (server.settings.max_batch_bytes, "max-batch-bytes");
    let mut admitted = server
        .reader
        .admission
        .admit(
            &ConnectionUsage::default(),
            request.headers(),
            limit,
            "body",
            name,
        )
        .await
        .map_err(refused)?;
    let body = body::read(
        request.into_body(),
        server.settings.request_timeout(),
        limit,
        name,
    )
    .await
    .map_err(refused)?;
    admitted.shrink(body.len());
    let mut messages: Vec<Bytes> = Vec::new();
    for value in serde_json::Deserializer::from_slice(&body).into_iter::<Value>() {
        let value = value.map_err(|error| invalid(format!("invalid JSON: {error}")))?;
        messages.push(
            json::parse(&descriptor, &value)
                .map_err(invalid)?
                .encode_to_vec()
                .into(),
        );
    }
    if method.kind == Kind::Bidirectional {
        return Ok(Input::Stream(stream::iter(messages).map(Ok).boxed()));
    }
    if messages.len() > 1 {
        return Err(invalid("this method takes one JSON object".into()));
    }
    Ok(Input::Message(messages.pop().unwrap_or_default(), admitted))
}

/// Converts a message. Its reservation admitted it, and the larger JSON is counted in its place.
fn convert(before: &str, descriptor: &MessageDescriptor, message: &[u8], after: &str) -> Bytes {
    let mut out = Vec::with_capacity(message.len() / 2 * 3);
    out.extend_from_slice(before.as_bytes());
    json::write(&mut out, descriptor, message);
    out.extend_from_slice(after.as_bytes());
    reply_memory::charge(out)
}

fn range_body(descriptor: MessageDescriptor, head: &[u8], entries: Chunks) -> Chunks {
    let head = json::print(&descriptor, &head[PREFIX..]).to_string();
    let head = format!("{},\"kvs\":[", &head[..head.len() - 1]);
    let mut separator = "";
    let entries = entries.map_ok(move |entries| {
        let array = json::print(&descriptor, &entries)["kvs"].to_string();
        let separator = std::mem::replace(&mut separator, ",");
        reply_memory::charge([separator, &array[1..array.len() - 1]].concat())
    });
    stream::iter([Ok(head.into())])
        .chain(entries)
        .chain(stream::iter([Ok("]}".into())]))
        .boxed()
}

/// One line per message. Each is an HTTP chunk of its own, because some clients parse by chunk.
fn stream_body(descriptor: MessageDescriptor, chunks: Chunks) -> Chunks {
    let lines = stream::unfold(Some((descriptor, chunks, Bytes::new())), async |state| {
        let (descriptor, mut chunks, mut rest) = state?;
        if rest.is_empty() {
            rest = match chunks.next().await? {
                Ok(chunk) => chunk,
                Err(error) => {
                    let line = format!("{}\n", json!({ "error": describe(&error) }));
                    return Some((line.into(), None));
                }
            };
        }
        let length = rest.get_uint(PREFIX) as usize;
        let line = convert(r#"{"result":"#, &descriptor, &rest.split_to(length), "}\n");
        if rest.is_empty() {
            // Even an empty slice keeps its chunk reserved.
            rest = Bytes::new();
        }
        Some((line, Some((descriptor, chunks, rest))))
    });
    lines.map(Ok).boxed()
}

fn failure(error: &Error) -> HttpResponse {
    (error.http_status(), Json(describe(error))).into_response()
}

/// Clients of etcd 3.5 and earlier read `error` in place of `message`.
fn describe(Error(status, _): &Error) -> Value {
    json!({ "code": status.code() as i32, "message": status.message(), "error": status.message() })
}

/// `GET /health?serializable=true&exclude=ALARM`
async fn health(State(server): State<Arc<Server>>, uri: Uri) -> HttpResponse {
    let linearizable = !has_parameter(&uri, "serializable=true");
    let fails_on = |alarm: &str| !has_parameter(&uri, &format!("exclude={alarm}"));
    match check(&server, linearizable, fails_on).await {
        Ok(()) => Json(json!({ "health": "true", "reason": "" })).into_response(),
        Err(Error(status, _)) => {
            let body = json!({ "health": "false", "reason": status.message() });
            (StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response()
        }
    }
}

/// `GET /livez`: needs no quorum.
async fn livez(State(server): State<Arc<Server>>) -> HttpResponse {
    probe_response(check(&server, false, |_| false).await)
}

/// `GET /readyz?exclude=CHECK`. A member with a full disk stays ready, because it serves reads.
async fn readyz(State(server): State<Arc<Server>>, uri: Uri) -> HttpResponse {
    let linearizable = !has_parameter(&uri, "exclude=linearizable_read");
    let fails_on =
        |alarm: &str| alarm == "CORRUPT" && !has_parameter(&uri, "exclude=data_corruption");
    probe_response(check(&server, linearizable, fails_on).await)
}

/// Reads the alarms, and fails if `fails_on` selects one. An unfinished import counts as `IMPORT`.
async fn check(
    server: &Arc<Server>,
    linearizable: bool,
    fails_on: impl Fn(&str) -> bool,
) -> Result<()> {
    if linearizable {
        Call::new(server.clone(), &HeaderMap::new(), CommonName(None))
            .read_index()
            .await?;
    }
    if fails_on("IMPORT") && server.snapshot()?.header.is_importing {
        return Err(EtcdError::Importing.into());
    }
    let (_, alarms) = server.read(|view| Ok(view.alarms()?))?;
    let mut names = alarms.iter().map(|it| it.alarm().as_str_name());
    match names.find(|name| fails_on(name)) {
        Some(name) => Err(Error::new(Code::Unavailable, format!("ALARM {name}"))),
        None => Ok(()),
    }
}

fn probe_response(result: Result<()>) -> HttpResponse {
    match result {
        Ok(()) => "ok\n".into_response(),
        Err(Error(status, _)) => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{}\n", status.message()),
        )
            .into_response(),
    }
}

fn has_parameter(uri: &Uri, parameter: &str) -> bool {
    uri.query()
        .is_some_and(|query| query.split('&').any(|it| it == parameter))
}

async fn metrics(State(server): State<Arc<Server>>) -> HttpResponse {
    match quorate_server_base::metrics::text(&server.registry) {
        Ok(text) => text.into_response(),
        Err(error) => failure(&Error::other(Code::Internal, error)),
    }
}
