//! The routes of workflows.

use std::sync::Arc;

use axum::extract::{Path, Request as HttpRequest, State};
use quorate_job_queue_core::api::{Request, Verb};
use quorate_job_queue_core::spec::WorkflowSpec;
use quorate_server_base::http::problem::bad_request;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::dispatch::{Reply, Shared, list, one, parse_verb, respond, submit};
use crate::scheduler::handle::Handle;
use crate::scheduler::query::{Query, document, parse_id};
use crate::scheduler::schemas::{
    Idempotency, InvalidPath, ListQuery, Tenant, Watch, Workflow, WorkflowPage, WriteErrors,
};

pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(list_workflows))
        .routes(routes!(submit_workflow))
        .routes(routes!(get_workflow))
        .routes(routes!(change_workflow))
        .routes(routes!(add_tasks))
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
        &["watch", "state", "name", "before", "limit"],
    )
    .await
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
    params(
        ("id" = u64, Path),
        ("verb" = inline(Verb), Path),
        ("from" = Option<String>, Query, description = "Reruns this task and all downstream of it"),
        Tenant,
    ),
    responses((status = 200, description = "OK", body = Workflow), WriteErrors, InvalidPath),
)]
async fn change_workflow(
    State(handle): Shared,
    Path((id, verb)): Path<(String, String)>,
    request: HttpRequest,
) -> Reply {
    let verb = parse_verb(&request, &verb)?;
    let (query, id) = (Query::of(&request, &["from"])?, parse_id(&id)?);
    let change = match (verb, query.get("from", "a task's name")?) {
        (_, None) => Request::ChangeWorkflow(id, verb),
        (Verb::Rerun, Some(task)) => Request::RerunWorkflowFrom(id, task),
        (_, Some(_)) => return Err(bad_request("from", "applies only to rerun")),
    };
    respond(handle, query, change).await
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
