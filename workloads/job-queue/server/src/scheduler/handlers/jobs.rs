//! The routes of jobs and their logs.

use std::sync::Arc;

use axum::extract::{Path, Request as HttpRequest, State};
use quorate_job_queue_core::api::{Request, Verb};
use quorate_job_queue_core::spec::JobSpec;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::dispatch::{Reply, Shared, list, one, parse_verb, respond, submit};
use crate::scheduler::handle::Handle;
use crate::scheduler::problems::problem;
use crate::scheduler::query::{Query, document, parse_id};
use crate::scheduler::schemas::{
    Cancellation, CancellationResult, Explanation, Idempotency, InvalidPath, Job, JobPage,
    JobSummary, ListQuery, LogFrame, Tenant, Watch, WriteErrors,
};
use crate::scheduler::streams::{self, LogCursor, LogFormat};

pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(list_jobs))
        .routes(routes!(submit_job))
        .routes(routes!(get_job))
        .routes(routes!(change_job))
        .routes(routes!(cancel))
        .routes(routes!(explain_job))
        .routes(routes!(logs))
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
            "watch", "state", "name", "before", "limit", "queue", "workflow", "since",
        ],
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
    Path((id, verb)): Path<(String, String)>,
    request: HttpRequest,
) -> Reply {
    let verb = parse_verb(&request, &verb)?;
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::ChangeJob(parse_id(&id)?, verb)).await
}

/// Cancels jobs and workflows in one commit, so that none of them starts because another has ended.
#[utoipa::path(
    post, path = "/api/v1/cancel",
    params(Tenant),
    request_body = Cancellation,
    responses((status = 200, description = "OK", body = CancellationResult)),
)]
async fn cancel(State(handle): Shared, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &[])?;
    let Cancellation { ids } = document(request).await?;
    respond(handle, query, Request::Cancel(ids)).await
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

/// Returns the end of a job's log: both streams of all attempts and ranks.
#[utoipa::path(
    get, path = "/api/v1/jobs/{id}/logs",
    params(
        ("id" = u64, Path),
        ("follow" = Option<bool>, Query, description = "Streams until the job ends"),
        ("offset" = Option<u64>, Query, description = "The first byte"),
        ("format" = inline(Option<LogFormat>), Query),
        Tenant,
    ),
    responses(
        (status = 200, description = "OK", headers(("Quorate-Log-Offset" = u64)),
            content((String = "text/plain"), (LogFrame = "application/x-ndjson"))),
        InvalidPath,
    ),
)]
async fn logs(State(handle): Shared, Path(id): Path<String>, request: HttpRequest) -> Reply {
    let query = Query::of(&request, &["follow", "offset", "format"])?;
    let cursor = LogCursor {
        job: parse_id(&id)?,
        offset: query.number("offset")?.unwrap_or(0),
        format: query
            .get("format", "text or frames")?
            .unwrap_or(LogFormat::Text),
    };
    let follows = query.flag("follow")?;
    streams::log(handle, query.caller, cursor, follows)
        .await
        .map_err(problem)
}
