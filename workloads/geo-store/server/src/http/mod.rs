//! The JSON API of the client port. Bodies are JSON whatever their `Content-Type`, and errors are problem details.

mod call;
mod fields;
mod handlers;
mod operation;
mod output;
mod problem;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::Uri;
use axum::middleware::from_fn_with_state;
use axum::routing::{get, post};
use quorate_server_base::http::problem::{method_not_allowed, no_such_path};

use self::operation::Op;
use crate::service::Service;

const PATHS: &str = "/v1/keys, /v1/keys/KEY (write a `/` in a key as %2F), /v1/keys/KEY/{increment,add,remove,expire,watch}, \
                     /v1/batch, /v1/conflicts and /divergence";

/// The routes of the JSON API, with the client port's fallback.
pub fn router(service: Arc<Service>) -> Router {
    let run = |op| move |State(service), request: Request| handlers::key(service, op, request);
    Router::new()
        .route("/v1/keys", get(handlers::scan))
        .route(
            "/v1/keys/{key}",
            get(run(Op::Get)).put(run(Op::Put)).delete(run(Op::Delete)),
        )
        .route("/v1/keys/{key}/increment", post(run(Op::Increment)))
        .route("/v1/keys/{key}/add", post(run(Op::Add)))
        .route("/v1/keys/{key}/remove", post(run(Op::Remove)))
        .route("/v1/keys/{key}/expire", post(run(Op::Expire)))
        .route("/v1/keys/{key}/watch", get(handlers::watch))
        .route("/v1/batch", post(handlers::batch))
        .route("/v1/conflicts", get(handlers::conflicts))
        .route("/divergence", get(handlers::divergence))
        .fallback(|uri: Uri| async move { no_such_path(uri.path(), PATHS) })
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn_with_state(Arc::clone(&service), call::keep_session))
        .with_state(service)
}
