//! Authentication of HTTP clients: Basic, with the users of SASL.

use std::sync::Arc;

use ::http::StatusCode;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use quorate_commit_log_core::Users;
use quorate_server_base::auth::{Challenge, Credentials, Principal};
use quorate_server_base::http::problem::{ApiError, HttpError};
use tokio::sync::watch;

use super::Api;

/// The response to missing or wrong credentials.
const CHALLENGE: Challenge = Challenge {
    problem: ("unauthorized", "Unauthorized"),
    header: "Basic realm=\"CommitLog\"",
    hint: "Send a valid user and password, as with `curl --user`. They are in the resource's \
           binding, and `quorate connect` supplies them.",
};

/// Middleware that finds the `Principal`. The shared authenticator lacks the generated users.
pub async fn check_password(
    State(users): State<watch::Receiver<Users>>,
    mut request: Request,
    next: Next,
) -> Response {
    let user = Credentials::from_headers(request.headers()).and_then(|given| {
        let name = String::from_utf8(given.user?.to_vec()).ok()?;
        users.borrow().accepts(&name, &given.secret).then_some(name)
    });
    let allows_anonymous = users.borrow().allows_anonymous;
    if let Some(name) = user {
        request.extensions_mut().insert(Principal(name));
    } else if !allows_anonymous {
        return CHALLENGE.into_response();
    }
    next.run(request).await
}

/// Middleware that rejects unknown clients, and gives handlers the others' `Access`.
pub async fn authenticate(
    State(api): State<Arc<Api>>,
    mut request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    let user = request
        .extensions_mut()
        .remove()
        .map(|Principal(name)| name);
    let Some(access) = api.with_broker(|broker| broker.log_in(user)).await? else {
        return Ok(CHALLENGE.into_response());
    };
    request.extensions_mut().insert(access);
    Ok(next.run(request).await)
}

/// 403 unless the condition holds.
pub fn require(is_allowed: bool, detail: &str) -> Result<(), ApiError> {
    is_allowed
        .then_some(())
        .ok_or_else(|| ApiError::new(StatusCode::FORBIDDEN, "forbidden", "Forbidden", detail))
}
