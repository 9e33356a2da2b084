//! The handlers of the HTTP API.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Request as HttpRequest, State};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use quorate_job_queue_core::api::{Filter, Request, Verb};
use quorate_job_queue_core::spec::{CronSpec, JobSpec, WorkflowSpec};
use quorate_job_queue_core::storage::{Journal, read_records};
use quorate_server_base::http::problem::{ApiError, bad_request, no_such_path};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::handle::Handle;
use super::problems::problem;
use super::query::{Query, document, idempotency_key};
use super::schemas::{
    AccountList, AuditRecordPage, Cron, CronList, Explanation, Format, Idempotency, InvalidPath,
    Job, JobPage, JobSummary, ListQuery, NodeList, RecordQuery, Tenant, UsageList, UsageRecordPage,
    Watch, Workflow, WorkflowPage, WriteErrors,
};
use super::{csv, streams};

type Shared = State<Arc<Handle>>;
type Reply = Result<Response, ApiError>;

/// The routes that only the leader serves.
pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(list_jobs))
        .routes(routes!(list_workflows))
        .routes(routes!(submit_job))
        .routes(routes!(get_job))
        .routes(routes!(change_job))
        .routes(routes!(submit_workflow))
        .routes(routes!(get_workflow))
        .routes(routes!(change_workflow))
        .routes(routes!(explain_job))
        .routes(routes!(logs))
        .routes(routes!(add_tasks))
        .routes(routes!(put_cron))
        .routes(routes!(delete_cron))
        .routes(routes!(list_crons))
        .routes(routes!(list_tenants))
        .routes(routes!(list_queues))
        .routes(routes!(list_nodes))
        .routes(routes!(usage))
        .routes(routes!(usage_records))
        .routes(routes!(audit_records))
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

async fn list(
    handle: Arc<Handle>,
    request: HttpRequest,
    build: fn(Filter) -> Request,
    known: &[&str],
) -> Reply {
    let query = Query::of(&request, known)?;
    let filter = query.filter()?;
    respond(handle, query, build(filter)).await
}

async fn one(
    handle: Arc<Handle>,
    request: HttpRequest,
    id: &str,
    build: fn(u64) -> Request,
) -> Reply {
    let query = Query::of(&request, &["watch"])?;
    respond(handle, query, build(parse_id(id)?)).await
}

async fn submit<T: DeserializeOwned>(
    handle: Arc<Handle>,
    request: HttpRequest,
    build: fn(T, Option<String>) -> Request,
) -> Reply {
    let (query, key) = (Query::of(&request, &[])?, idempotency_key(&request)?);
    let response = respond(handle, query, build(document(request).await?, key)).await?;
    Ok((StatusCode::CREATED, response).into_response())
}

async fn change(
    handle: Arc<Handle>,
    request: HttpRequest,
    (id, verb): (String, String),
    build: fn(u64, Verb) -> Request,
) -> Reply {
    let verb = verb.parse().map_err(|_| {
        no_such_path(
            request.uri().path(),
            "cancel, suspend, resume and rerun here",
        )
    })?;
    let query = Query::of(&request, &[])?;
    respond(handle, query, build(parse_id(&id)?, verb)).await
}

/// Adds tasks to a running workflow.
#[utoipa::path(
    post, path = "/api/v1/workflows/{id}/tasks",
    params(("id" = u64, Path), Tenant),
    request_body = WorkflowSpec,
    responses((status = 200, description = "OK", body = Workflow), WriteErrors, InvalidPath),
)]
async fn add_tasks(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(
        handle,
        query,
        Request::AddTasks(parse_id(&id)?, document(request).await?),
    )
    .await
}

/// Creates or replaces a cron job.
#[utoipa::path(
    put, path = "/api/v1/crons/{name}",
    params(("name" = String, Path), Tenant),
    request_body = CronSpec,
    responses((status = 200, description = "OK", body = Cron), WriteErrors, InvalidPath),
)]
async fn put_cron(State(handle): Shared, Path(name): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(
        handle,
        query,
        Request::PutCron(name, document(request).await?),
    )
    .await
}

/// Deletes a cron job.
#[utoipa::path(
    delete, path = "/api/v1/crons/{name}",
    params(("name" = String, Path), Tenant),
    responses((status = 200, description = "OK", body = Cron), InvalidPath),
)]
async fn delete_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::DeleteCron(name)).await
}

/// Returns a job's log.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/logs",
    params(
        ("id" = u64, Path),
        ("follow" = Option<bool>, Query, description = "Streams until the job ends"),
        ("offset" = Option<u64>, Query, description = "The first byte"),
        Tenant,
    ),
    responses(
        (status = 200, description = "OK", body = String, headers(("Quorate-Log-Offset" = u64))),
        InvalidPath,
    ),
)]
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

/// Returns each queue's total usage.
#[utoipa::path(
    get, path = "/api/v1/usage",
    params(("format" = inline(Option<Format>), Query), Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((UsageList = "application/json"),
                (UsageList = "application/x-ndjson"),
                (String = "text/csv"))),
    ),
)]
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

async fn records(
    handle: Arc<Handle>,
    request: HttpRequest,
    journal: Journal,
    columns: &[&str],
) -> Reply {
    let query = Query::of(&request, &["after", "limit", "format"])?;
    let tenant = query
        .caller
        .tenant()
        .ok_or_else(|| bad_request("tenant", "must name a tenant: each has its own records"))?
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
    let page = json!({ "items": items[..limit.min(items.len())], "more": items.len() > limit });
    Ok(if query.wants_csv()? {
        csv_response(columns, &page)
    } else {
        Json(page).into_response()
    })
}

/// Lists jobs, newest first.
#[utoipa::path(
    get, path = "/api/v1/jobs",
    params(
        ListQuery,
        ("queue" = Option<String>, Query),
        ("workflow" = Option<u64>, Query),
        ("since" = Option<u64>, Query, description = "Only jobs changed after this revision"),
        Watch,
        Tenant,
    ),
    responses(
        (status = 200, description = "OK",
            content((JobPage = "application/json"), (JobSummary = "application/x-ndjson"))),
    ),
)]
async fn list_jobs(State(handle): Shared, request: HttpRequest) -> Reply {
    list(
        handle,
        request,
        Request::ListJobs,
        &[
            "watch", "state", "before", "limit", "queue", "workflow", "since",
        ],
    )
    .await
}

/// Lists workflows, newest first.
#[utoipa::path(
    get, path = "/api/v1/workflows",
    params(ListQuery, Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((WorkflowPage = "application/json"), (WorkflowPage = "application/x-ndjson"))),
    ),
)]
async fn list_workflows(State(handle): Shared, request: HttpRequest) -> Reply {
    list(
        handle,
        request,
        Request::ListWorkflows,
        &["watch", "state", "before", "limit"],
    )
    .await
}

/// Submits a job.
#[utoipa::path(
    post, path = "/api/v1/jobs",
    params(Idempotency, Tenant),
    request_body = JobSpec,
    responses((status = 201, description = "Submitted", body = Job), WriteErrors),
)]
async fn submit_job(State(handle): Shared, request: HttpRequest) -> Reply {
    submit(handle, request, Request::SubmitJob).await
}

/// Returns a job.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}",
    params(("id" = u64, Path), Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((Job = "application/json"), (Job = "application/x-ndjson"))),
        InvalidPath,
    ),
)]
async fn get_job(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    one(handle, request, &id, Request::GetJob).await
}

/// Cancels, suspends, resumes or reruns a job.
#[utoipa::path(
    post, path = "/api/v1/jobs/{id}/{verb}",
    params(("id" = u64, Path), ("verb" = inline(Verb), Path), Tenant),
    responses((status = 200, description = "OK", body = Job), WriteErrors, InvalidPath),
)]
async fn change_job(
    State(handle): Shared,
    Path(target): Path<(String, String)>,
    request: HttpRequest,
) -> Reply {
    change(handle, request, target, Request::ChangeJob).await
}

/// Submits a workflow.
#[utoipa::path(
    post, path = "/api/v1/workflows",
    params(Idempotency, Tenant),
    request_body = WorkflowSpec,
    responses((status = 201, description = "Submitted", body = Workflow), WriteErrors),
)]
async fn submit_workflow(State(handle): Shared, request: HttpRequest) -> Reply {
    submit(handle, request, Request::SubmitWorkflow).await
}

/// Returns a workflow.
#[utoipa::path(
    get, path = "/api/v1/workflows/{id}",
    params(("id" = u64, Path), Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((Workflow = "application/json"), (Workflow = "application/x-ndjson"))),
        InvalidPath,
    ),
)]
async fn get_workflow(
    State(handle): Shared,
    Path(id): Path<String>,
    request: HttpRequest,
) -> Reply {
    one(handle, request, &id, Request::GetWorkflow).await
}

/// Cancels, suspends, resumes or reruns a workflow.
#[utoipa::path(
    post, path = "/api/v1/workflows/{id}/{verb}",
    params(("id" = u64, Path), ("verb" = inline(Verb), Path), Tenant),
    responses((status = 200, description = "OK", body = Workflow), WriteErrors, InvalidPath),
)]
async fn change_workflow(
    State(handle): Shared,
    Path(target): Path<(String, String)>,
    request: HttpRequest,
) -> Reply {
    change(handle, request, target, Request::ChangeWorkflow).await
}

/// Explains why a job waits.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/explain",
    params(("id" = u64, Path), Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((Explanation = "application/json"), (Explanation = "application/x-ndjson"))),
        InvalidPath,
    ),
)]
async fn explain_job(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    one(handle, request, &id, Request::ExplainJob).await
}

/// Lists the cron jobs.
#[utoipa::path(
    get, path = "/api/v1/crons",
    params(Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((CronList = "application/json"), (CronList = "application/x-ndjson"))),
    ),
)]
async fn list_crons(State(handle): Shared, request: HttpRequest) -> Reply {
    list(handle, request, |_| Request::ListCrons, &["watch"]).await
}

/// Lists the tenants.
#[utoipa::path(
    get, path = "/api/v1/tenants",
    params(Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((AccountList = "application/json"), (AccountList = "application/x-ndjson"))),
    ),
)]
async fn list_tenants(State(handle): Shared, request: HttpRequest) -> Reply {
    list(handle, request, |_| Request::ListTenants, &["watch"]).await
}

/// Lists the queues.
#[utoipa::path(
    get, path = "/api/v1/queues",
    params(Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((AccountList = "application/json"), (AccountList = "application/x-ndjson"))),
    ),
)]
async fn list_queues(State(handle): Shared, request: HttpRequest) -> Reply {
    list(handle, request, |_| Request::ListQueues, &["watch"]).await
}

/// Lists the nodes.
#[utoipa::path(
    get, path = "/api/v1/nodes",
    params(Watch, Tenant),
    responses(
        (status = 200, description = "OK",
            content((NodeList = "application/json"), (NodeList = "application/x-ndjson"))),
    ),
)]
async fn list_nodes(State(handle): Shared, request: HttpRequest) -> Reply {
    list(handle, request, |_| Request::ListNodes, &["watch"]).await
}

/// Lists a tenant's usage records.
#[utoipa::path(
    get, path = "/api/v1/usage/records",
    params(RecordQuery, Tenant),
    responses(
        (status = 200, description = "OK",
            content((UsageRecordPage = "application/json"), (String = "text/csv"))),
    ),
)]
async fn usage_records(State(handle): Shared, request: HttpRequest) -> Reply {
    records(handle, request, Journal::Usage, csv::USAGE_RECORDS).await
}

/// Lists a tenant's audit records.
#[utoipa::path(
    get, path = "/api/v1/audit",
    params(RecordQuery, Tenant),
    responses(
        (status = 200, description = "OK",
            content((AuditRecordPage = "application/json"), (String = "text/csv"))),
    ),
)]
async fn audit_records(State(handle): Shared, request: HttpRequest) -> Reply {
    records(handle, request, Journal::Audit, csv::AUDIT_RECORDS).await
}
