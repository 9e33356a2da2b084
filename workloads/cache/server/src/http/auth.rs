//! Authenticates HTTP clients as ACL users.

use ::http::HeaderMap;
use ::http::header::AUTHORIZATION;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate_server_base::auth::{Challenge, Credentials, DEFAULT_USER};
use quorate_server_base::http::problem::{ApiError, HttpError, bad_request};
use tokio::time::timeout;

use super::REQUEST_TIMEOUT;
use super::error::outcome_unknown;
use crate::data::DataHandle;

const CHALLENGE: Challenge = Challenge {
    header: "Basic realm=\"quorate\"",
    hint: "Give a user and password, as `curl -u default:PASSWORD` does, or `Authorization: Bearer PASSWORD`. \
           The password is in the resource's binding, and `quorate connect` supplies it.",
    ..Challenge::PASSWORD
};

/// The arguments of `AUTH`, if the request has credentials.
pub fn credentials(headers: &HeaderMap) -> Result<Option<(Bytes, Bytes)>, ApiError> {
    if !headers.contains_key(AUTHORIZATION) {
        return Ok(None);
    }
    let given = Credentials::from_headers(headers)
        .ok_or_else(|| bad_request(AUTHORIZATION.as_str(), CHALLENGE.hint))?;
    Ok(Some((
        given.user.unwrap_or(DEFAULT_USER.into()),
        given.secret,
    )))
}

/// Requires an ACL user's credentials, also on routes that run no command.
pub fn authenticated(routes: Router, data: DataHandle) -> Router {
    routes.layer(from_fn_with_state(data, authenticate))
}

async fn authenticate(
    State(data): State<DataHandle>,
    request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    // Key requests authenticate in their own job, which saves a round trip to the data thread.
    if !request.uri().path().starts_with("/cache") {
        let given = credentials(request.headers())?;
        let is_refused = data.run(move |context| {
            if let Some((user, password)) = given {
                context.command([b"AUTH", &user, &password]);
            }
            context.needs_auth()
        });
        let is_refused = timeout(REQUEST_TIMEOUT, is_refused).await.ok();
        if is_refused
            .and_then(Result::ok)
            .ok_or_else(outcome_unknown)?
        {
            return Ok(CHALLENGE.into_response());
        }
    }
    Ok(next.run(request).await)
}
