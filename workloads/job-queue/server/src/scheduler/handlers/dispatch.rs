//! Passes a parsed request to the controller, and builds the response.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Request as HttpRequest, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_job_queue_core::api::{Filter, Request, Verb};
use quorate_server_base::http::problem::{ApiError, no_such_path};
use serde::de::DeserializeOwned;

use crate::scheduler::handle::Handle;
use crate::scheduler::problems::problem;
use crate::scheduler::query::{Query, document, idempotency_key, parse_id};
use crate::scheduler::streams;

pub(super) type Shared = State<Arc<Handle>>;
pub(super) type Reply = Result<Response, ApiError>;

pub(super) async fn respond(handle: Arc<Handle>, query: Query, request: Request) -> Reply {
    if query.flag("watch")? {
        return streams::watch(handle, query.caller, request)
            .await
            .map_err(problem);
    }
    let document = handle.request(&query.caller, request).await;
    Ok(Json(document.map_err(problem)?).into_response())
}

pub(super) async fn list(
    handle: Arc<Handle>,
    request: HttpRequest,
    build: fn(Filter) -> Request,
    known: &[&str],
) -> Reply {
    let query = Query::of(&request, known)?;
    let filter = query.filter()?;
    respond(handle, query, build(filter)).await
}

pub(super) async fn one(
    handle: Arc<Handle>,
    request: HttpRequest,
    id: &str,
    build: fn(u64) -> Request,
) -> Reply {
    let query = Query::of(&request, &["watch"])?;
    respond(handle, query, build(parse_id(id)?)).await
}

pub(super) async fn submit<T: DeserializeOwned>(
    handle: Arc<Handle>,
    request: HttpRequest,
    build: fn(T, Option<String>) -> Request,
) -> Reply {
    let (query, key) = (Query::of(&request, &[])?, idempotency_key(&request)?);
    let response = respond(handle, query, build(document(request).await?, key)).await?;
    Ok((StatusCode::CREATED, response).into_response())
}

pub(super) fn parse_verb(request: &HttpRequest, verb: &str) -> Result<Verb, ApiError> {
    let known = "cancel, suspend, resume and rerun here";
    verb.parse()
        .map_err(|_| no_such_path(request.uri().path(), known))
}
