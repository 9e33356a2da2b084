//! The routes of tenants, queues and nodes.

use std::sync::Arc;

use axum::extract::{Path, Request as HttpRequest, State};
use quorate_job_queue_core::api::{NodeVerb, Request};
use quorate_server_base::http::problem::{bad_request, no_such_path};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::dispatch::{Reply, Shared, list, respond};
use crate::scheduler::handle::Handle;
use crate::scheduler::query::Query;
use crate::scheduler::schemas::{
    AccountList, InvalidPath, Node, NodeList, Tenant, Watch, WriteErrors,
};

pub(super) fn routes() -> OpenApiRouter<Arc<Handle>> {
    OpenApiRouter::default()
        .routes(routes!(list_tenants))
        .routes(routes!(list_queues))
        .routes(routes!(list_nodes))
        .routes(routes!(change_node))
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

/// Cordons, uncordons or drains a worker. Only the administrator may.
#[utoipa::path(
    post, path = "/api/v1/nodes/{name}/{verb}",
    params(
        ("name" = String, Path),
        ("verb" = inline(NodeVerb), Path),
        ("timeoutSeconds" = Option<u64>, Query,
            description = "How long a drain waits before it requeues the running jobs"),
    ),
    responses((status = 200, description = "OK", body = Node), WriteErrors, InvalidPath),
)]
async fn change_node(
    State(handle): Shared,
    Path((name, verb)): Path<(String, String)>,
    request: HttpRequest,
) -> Reply {
    let verb: NodeVerb = verb
        .parse()
        .map_err(|_| no_such_path(request.uri().path(), "cordon, uncordon and drain here"))?;
    let query = Query::of(&request, &["timeoutSeconds"])?;
    let timeout = query.number("timeoutSeconds")?;
    if timeout.is_some() && verb != NodeVerb::Drain {
        return Err(bad_request("timeoutSeconds", "applies only to drain"));
    }
    respond(handle, query, Request::ChangeNode(name, verb, timeout)).await
}
