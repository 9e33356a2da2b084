//! Authentication of HTTP clients: Basic, with the users of SASL. Like PLAIN, it is accepted only over TLS.

use std::sync::Arc;

use ::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use ::http::{HeaderMap, StatusCode};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_server_base::http::problem::{ApiError, HttpError};

use super::Api;

/// Middleware that rejects unknown clients, and gives handlers the others' `Access`.
pub async fn authenticate(
    State(api): State<Arc<Api>>,
    mut request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    let is_encrypted = api.scheme == "https";
    let credentials = basic(request.headers()).filter(|_| is_encrypted);
    let Some(access) = api.with_broker(|broker| broker.log_in(credentials)).await? else {
        require(
            is_encrypted,
            "Passwords are accepted only over TLS: set spec.tls.",
        )?;
        return Err(HttpError {
            error: ApiError::new(
                StatusCode::UNAUTHORIZED,
                "unauthorized",
                "Unauthorized",
                "Send a valid user and password, as with `curl --user`.",
            ),
            header: Some((WWW_AUTHENTICATE, "Basic realm=\"CommitLog\"".into())),
        });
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

fn basic(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    scheme
        .eq_ignore_ascii_case("basic")
        .then(|| (user.into(), password.into()))
}
