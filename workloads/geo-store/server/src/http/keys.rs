//! The JSON API's routes for one key.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_server_base::http::problem::ApiError;

use super::handlers::key;
use super::operation::Op;
use super::schemas::{
    AddBody, ExpireBody, IncrementBody, Outcome, PutBody, ReadQuery, RemoveBody, SessionHeader,
    WriteQuery,
};
use crate::service::Service;

type Reply = Result<Response, ApiError>;

/// Reads a key or a field.
#[utoipa::path(
    get, path = "/v1/keys/{key}",
    params(("key" = String, Path), ReadQuery, SessionHeader),
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn get_key(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Get, request).await
}

/// Writes a register.
#[utoipa::path(
    put, path = "/v1/keys/{key}",
    params(("key" = String, Path), WriteQuery, SessionHeader),
    request_body = PutBody,
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn put_key(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Put, request).await
}

/// Deletes a key or a field.
#[utoipa::path(
    delete, path = "/v1/keys/{key}",
    params(("key" = String, Path), WriteQuery, SessionHeader),
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn delete_key(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Delete, request).await
}

/// Adds to a counter.
#[utoipa::path(
    post, path = "/v1/keys/{key}/increment",
    params(
        ("key" = String, Path),
        WriteQuery,
        SessionHeader,
        ("Idempotency-Key" = Option<String>, Header, nullable = false),
    ),
    request_body = IncrementBody,
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn increment(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Increment, request).await
}

/// Adds elements to a set.
#[utoipa::path(
    post, path = "/v1/keys/{key}/add",
    params(("key" = String, Path), WriteQuery, SessionHeader),
    request_body = AddBody,
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn add(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Add, request).await
}

/// Removes elements from a set.
#[utoipa::path(
    post, path = "/v1/keys/{key}/remove",
    params(("key" = String, Path), WriteQuery, SessionHeader),
    request_body = RemoveBody,
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn remove(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Remove, request).await
}

/// Sets or removes a key's expiry.
#[utoipa::path(
    post, path = "/v1/keys/{key}/expire",
    params(("key" = String, Path), WriteQuery, SessionHeader),
    request_body = ExpireBody,
    responses(
        (status = 200, description = "The result",
            body = Outcome,
            headers(("Quorate-Session" = String))),
        (status = 409, description = "The operation does not fit the stored value"),
    ),
)]
pub async fn expire(State(service): State<Arc<Service>>, request: Request) -> Reply {
    key(service, Op::Expire, request).await
}
