//! The routes of the HTTP API.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request as HttpRequest, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::Uri;
use quorate_job_queue_core::api::Caller;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;

use super::forward::{Forwarder, to_leader};
use super::handle::Handle;
use super::handlers;
use super::tokens::{CHALLENGE, Role};

type Shared = State<Arc<Handle>>;

/// Every scheduler serves the OpenAPI document itself, because the leader may be of another release.
pub(super) fn table(forwarder: Option<Arc<Forwarder>>) -> RouteTable<Arc<Handle>> {
    let mut api = handlers::routes();
    if let Some(forwarder) = forwarder {
        api = api.route_layer(from_fn_with_state(forwarder, to_leader));
    }
    openapi::publish("JobQueue", Security::Bearer, api)
}

/// Without a forwarder, a follower responds with 503.
pub(super) fn routes(handle: &Arc<Handle>, forwarder: Option<Arc<Forwarder>>) -> Router {
    table(forwarder)
        .into_router()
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
