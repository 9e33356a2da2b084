//! The JSON API of the client port. Bodies are JSON whatever their `Content-Type`, and errors are problem details.

mod call;
mod fields;
mod handlers;
mod keys;
mod operation;
mod output;
mod problem;
mod schemas;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::http::Uri;
use axum::middleware::from_fn_with_state;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::service::Service;

const PATHS: &str = "/v1/keys, /v1/keys/KEY (write a `/` in a key as %2F), /v1/keys/KEY/{increment,add,remove,expire,watch}, \
                     /v1/batch, /v1/conflicts and /divergence";

/// The routes of the JSON API, with the client port's fallback.
pub fn router(service: Arc<Service>) -> Router {
    table()
        .into_router()
        .fallback(|uri: Uri| async move { no_such_path(uri.path(), PATHS) })
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn_with_state(Arc::clone(&service), call::keep_session))
        .with_state(service)
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Service>> {
    let api = OpenApiRouter::default()
        .routes(routes!(handlers::scan))
        .routes(routes!(keys::get_key, keys::put_key, keys::delete_key))
        .routes(routes!(keys::increment))
        .routes(routes!(keys::add))
        .routes(routes!(keys::remove))
        .routes(routes!(keys::expire))
        .routes(routes!(handlers::watch))
        .routes(routes!(handlers::batch))
        .routes(routes!(handlers::conflicts))
        .routes(routes!(handlers::divergence));
    openapi::publish("GeoStore", Security::OptionalBearer, api)
}
