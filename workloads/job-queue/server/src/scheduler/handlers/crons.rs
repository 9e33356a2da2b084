//! The routes of cron jobs.

use std::sync::Arc;

use axum::extract::{Path, Request as HttpRequest, State};
use axum::response::IntoResponse;
use http::StatusCode;
use quorate_job_queue_core::api::Request;
use quorate_job_queue_core::spec::{Backfill, CronSpec, Trigger};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::dispatch::{Reply, Shared, list, respond};
use crate::scheduler::handle::Handle;
use crate::scheduler::query::{Query, document, idempotency_key, optional_document};
use crate::scheduler::schemas::{
    BackfillRunList, CancellationResult, Cron, CronList, CronRun, Idempotency, InvalidPath, Tenant,
    Watch, WriteErrors,
};

pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(list_crons))
        .routes(routes!(put_cron))
        .routes(routes!(delete_cron))
        .routes(routes!(pause_cron))
        .routes(routes!(resume_cron))
        .routes(routes!(trigger_cron))
        .routes(routes!(backfill_cron))
        .routes(routes!(cancel_backfill))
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

/// Pauses a cron job's schedule.
#[utoipa::path(
    post, path = "/api/v1/crons/{name}/pause",
    params(("name" = String, Path), Tenant),
    responses((status = 200, description = "OK", body = Cron), WriteErrors, InvalidPath),
)]
async fn pause_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::PauseCron(name, true)).await
}

/// Resumes a cron job's schedule.
#[utoipa::path(
    post, path = "/api/v1/crons/{name}/resume",
    params(("name" = String, Path), Tenant),
    responses((status = 200, description = "OK", body = Cron), WriteErrors, InvalidPath),
)]
async fn resume_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::PauseCron(name, false)).await
}

/// Runs a cron job now.
#[utoipa::path(
    post, path = "/api/v1/crons/{name}/trigger",
    params(("name" = String, Path), Idempotency, Tenant),
    request_body = Option<Trigger>,
    responses((status = 201, description = "Submitted", body = CronRun), WriteErrors, InvalidPath),
)]
async fn trigger_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let (query, key) = (Query::of(&request, &[])?, idempotency_key(&request)?);
    let trigger = optional_document(request).await?;
    let response = respond(handle, query, Request::TriggerCron(name, trigger, key)).await?;
    Ok((StatusCode::CREATED, response).into_response())
}

/// Submits a cron job's runs for a past period.
#[utoipa::path(
    post, path = "/api/v1/crons/{name}/backfill",
    params(("name" = String, Path), Idempotency, Tenant),
    request_body = Backfill,
    responses(
        (status = 201, description = "Submitted", body = BackfillRunList), WriteErrors, InvalidPath,
    ),
)]
async fn backfill_cron(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    let key = idempotency_key(&request)?;
    let backfill = document(request).await?;
    let response = respond(handle, query, Request::BackfillCron(name, backfill, key)).await?;
    Ok((StatusCode::CREATED, response).into_response())
}

/// Cancels the unfinished runs of a cron job's backfills in one commit.
#[utoipa::path(
    post, path = "/api/v1/crons/{name}/backfill/cancel",
    params(("name" = String, Path), Tenant),
    responses(
        (status = 200, description = "OK", body = CancellationResult), WriteErrors, InvalidPath,
    ),
)]
async fn cancel_backfill(
    State(handle): Shared,
    Path(name): Path<String>,
    request: HttpRequest,
) -> Reply {
    let query = Query::of(&request, &[])?;
    respond(handle, query, Request::CancelBackfill(name)).await
}
