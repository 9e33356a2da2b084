//! The routes of the HTTP API.

use std::sync::Arc;

use axum::extract::{Path, Request as HttpRequest, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post, put};
use axum::{Json, Router};
use http::{StatusCode, Uri, header};
use quorate_job_queue_core::api::{Caller, Filter, Request, Verb};
use quorate_job_queue_core::storage::{Journal, read_records};
use quorate_server_base::http::problem::{ApiError, bad_request, method_not_allowed, no_such_path};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::forward::{Forwarder, to_leader};
use super::handle::Handle;
use super::problems::problem;
use super::query::{Query, document, idempotency_key};
use super::tokens::{CHALLENGE, Role};
use super::{csv, streams};

type Shared = State<Arc<Handle>>;
type Route = MethodRouter<Arc<Handle>>;
type Reply = Result<Response, ApiError>;

/// Without a forwarder, a follower responds with 503.
pub(super) fn routes(handle: &Arc<Handle>, forwarder: Option<Arc<Forwarder>>) -> Router {
    let jobs = list(
        Request::ListJobs,
        &[
            "watch", "state", "before", "limit", "queue", "workflow", "since",
        ],
    );
    let workflows = list(
        Request::ListWorkflows,
        &["watch", "state", "before", "limit"],
    );
    let mut routes = Router::new()
        .route("/api/v1/jobs", jobs)
        .route("/api/v1/jobs", submit(Request::SubmitJob))
        .route("/api/v1/jobs/{id}", one(Request::GetJob))
        .route("/api/v1/jobs/{id}/explain", one(Request::ExplainJob))
        .route("/api/v1/jobs/{id}/logs", get(logs))
        .route("/api/v1/jobs/{id}/{verb}", change(Request::ChangeJob))
        .route("/api/v1/workflows", workflows)
        .route("/api/v1/workflows", submit(Request::SubmitWorkflow))
        .route("/api/v1/workflows/{id}", one(Request::GetWorkflow))
        .route("/api/v1/workflows/{id}/tasks", post(add_tasks))
        .route(
            "/api/v1/workflows/{id}/{verb}",
            change(Request::ChangeWorkflow),
        )
        .route("/api/v1/crons", list(|_| Request::ListCrons, &["watch"]))
        .route("/api/v1/crons/{name}", put(put_cron).delete(delete_cron))
        .route(
            "/api/v1/tenants",
            list(|_| Request::ListTenants, &["watch"]),
        )
        .route("/api/v1/queues", list(|_| Request::ListQueues, &["watch"]))
        .route("/api/v1/nodes", list(|_| Request::ListNodes, &["watch"]))
        .route("/api/v1/usage", get(usage))
        .route(
            "/api/v1/usage/records",
            records(Journal::Usage, csv::USAGE_RECORDS),
        )
        .route("/api/v1/audit", records(Journal::Audit, csv::AUDIT_RECORDS));
    if let Some(forwarder) = forwarder {
        routes = routes.route_layer(from_fn_with_state(forwarder, to_leader));
    }
    routes
        .route_layer(from_fn_with_state(handle.clone(), authenticate))
        .fallback(async |uri: Uri| {
            no_such_path(
                uri.path(),
                "/api/v1/{jobs,workflows,crons,tenants,queues,nodes,usage,audit}",
            )
        })
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(handle.clone())
}

async fn authenticate(State(handle): Shared, mut request: HttpRequest, next: Next) -> Response {
    let role = Role::of(request.extensions());
    request.extensions_mut().insert(match role {
        Some(Role::Admin) => Caller::Admin(None),
        Some(Role::Tenant(name)) if handle.policy.borrow().tenant(&name).is_some() => {
            Caller::Tenant(name)
        }
        _ => return CHALLENGE.into_response(),
    });
    next.run(request).await
}

fn parse_id(id: &str) -> Result<u64, ApiError> {
    id.parse()
        .map_err(|_| bad_request("id", "must be a number"))
}

async fn respond(handle: Arc<Handle>, query: Query, request: Request) -> Reply {
    let response = match query.flag("watch")? {
        true => streams::watch(handle, query.caller, request).await,
        false => handle
            .request(&query.caller, request)
            .await
            .map(|document| Json(document).into_response()),
    };
    response.map_err(problem)
}

fn list(build: fn(Filter) -> Request, known: &'static [&str]) -> Route {
    get(
        move |State(handle): Shared, request: HttpRequest| async move {
            let query = Query::of(&request, known)?;
            let filter = query.filter()?;
            respond(handle, query, build(filter)).await
        },
    )
}

fn one(build: fn(u64) -> Request) -> Route {
    get(
        move |State(handle): Shared, Path(id): Path<String>, request: HttpRequest| async move {
            let query = Query::of(&request, &["watch"])?;
            respond(handle, query, build(parse_id(&id)?)).await
        },
    )
}

fn submit<T: DeserializeOwned + Send + 'static>(build: fn(T, Option<String>) -> Request) -> Route {
    post(
        move |State(handle): Shared, request: HttpRequest| async move {
            let (query, key) = (Query::of(&request, &[])?, idempotency_key(&request)?);
            respond(handle, query, build(document(request).await?, key))
                .await
                .map(|response| (StatusCode::CREATED, response))
        },
    )
}

fn change(build: fn(u64, Verb) -> Request) -> Route {
    post(
        move |State(handle): Shared,
              Path((id, verb)): Path<(String, String)>,
              request: HttpRequest| async move {
            let verb = verb.parse().map_err(|_| {
                no_such_path(
                    request.uri().path(),
                    "cancel, suspend, resume and rerun here",
                )
            })?;
            let query = Query::of(&request, &[])?;
            respond(handle, query, build(parse_id(&id)?, verb)).await
        },
    )
}

async fn add_tasks(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(
        handle,
        query,
        Request::AddTasks(parse_id(&id)?, document(request).await?),
    )
    .await
}

async fn put_cron(State(handle): Shared, Path(name): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(
        handle,
        query,
        Request::PutCron(name, document(request).await?),
    )
    .await
}

async fn delete_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::DeleteCron(name)).await
}

async fn logs(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &["follow", "offset"])?;
    let (offset, follows) = (query.number("offset")?.unwrap_or(0), query.flag("follow")?);
    streams::log(handle, query.caller, parse_id(&id)?, offset, follows)
        .await
        .map_err(problem)
}

fn csv_response(columns: &[&str], page: &Value) -> Response {
    (
        [(header::CONTENT_TYPE, "text/csv")],
        csv::render(columns, page),
    )
        .into_response()
}

async fn usage(State(handle): Shared, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &["watch", "format"])?;
    match query.wants_csv()? {
        true => Ok(csv_response(
            csv::USAGE_TOTALS,
            &handle
                .request(&query.caller, Request::GetUsage)
                .await
                .map_err(problem)?,
        )),
        false => respond(handle, query, Request::GetUsage).await,
    }
}

fn records(journal: Journal, columns: &'static [&str]) -> Route {
    get(
        move |State(handle): Shared, request: HttpRequest| async move {
            let query = Query::of(&request, &["after", "limit", "format"])?;
            let tenant = query
                .caller
                .tenant()
                .ok_or_else(|| {
                    bad_request("tenant", "must name a tenant: each has its own records")
                })?
                .to_owned();
            let (after, limit) = (query.number("after")?.unwrap_or(0), query.limit()?);
            // Any request confirms that the local store is current.
            handle
                .request(&query.caller, Request::GetUsage)
                .await
                .map_err(problem)?;
            let items = handle
                .read(move |view| read_records(view, journal, &tenant, after, limit + 1))
                .await
                .map_err(problem)?;
            let page =
                json!({ "items": items[..limit.min(items.len())], "more": items.len() > limit });
            Reply::Ok(if query.wants_csv()? {
                csv_response(columns, &page)
            } else {
                Json(page).into_response()
            })
        },
    )
}
