//! Optional password authentication for HTTP and gRPC, as a bearer token. Redis clients send the same password with `AUTH`.
//! Health and reflection reveal no data, and need no password.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::header::{AUTHORIZATION, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderMap, StatusCode};
use quorate_resp::password_matches;
use quorate_server_base::http::problem::ApiError;
use tonic::Status;

/// The client password.
pub type Password = Arc<[u8]>;

const HINT: &str = "Give the password as `Authorization: Bearer PASSWORD`.";

/// Requires the password on these routes, if one is set.
pub fn guarded(routes: Router, password: Option<Password>) -> Router {
    match password {
        Some(password) => routes.layer(from_fn_with_state(password, guard)),
        None => routes,
    }
}

async fn guard(State(password): State<Password>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    if token(headers).is_some_and(|given| password_matches(given, &password)) {
        return next.run(request).await;
    }
    let kind = headers.get(CONTENT_TYPE);
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return Status::unauthenticated(HINT).into_http();
    }
    let status = StatusCode::UNAUTHORIZED;
    let refusal = ApiError::new(status, "no-password", "Password needed", HINT);
    let refusal = refusal.field(AUTHORIZATION.as_str());
    ([(WWW_AUTHENTICATE, "Bearer realm=\"quorate\"")], refusal).into_response()
}

fn token(headers: &HeaderMap) -> Option<&[u8]> {
    const SCHEME: &[u8] = b"Bearer ";
    let given = headers.get(AUTHORIZATION)?.as_bytes();
    let (scheme, token) = given.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then_some(token)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use tower::ServiceExt;

    use super::*;

    /// Returns the HTTP status and the gRPC status.
    async fn request_with_password(kind: &str, given: Option<&str>) -> (u16, Option<String>) {
        let routes = Router::new().fallback(|| async {});
        let routes = guarded(routes, Some(b"open sesame"[..].into()));
        let mut request = Request::post("/").header(CONTENT_TYPE, kind);
        if let Some(given) = given {
            request = request.header(AUTHORIZATION, given);
        }
        let response = routes.oneshot(request.body(Body::empty()).unwrap());
        let response = response.await.unwrap();
        let code = response.headers().get("grpc-status");
        let code = code.map(|code| code.to_str().unwrap().to_owned());
        (response.status().as_u16(), code)
    }

    #[tokio::test]
    async fn missing_password_is_rejected_over_http_and_grpc() {
        let (http, grpc) = ("application/json", "application/grpc+proto");
        for kind in [http, grpc] {
            assert_eq!(
                request_with_password(kind, Some("bearer open sesame")).await,
                (200, None)
            );
        }
        let wrong = ["Bearer open sesam", "Bearer ", "Basic  open sesame", "B"];
        for given in wrong.map(Some).into_iter().chain([None]) {
            assert_eq!(
                request_with_password(http, given).await,
                (401, None),
                "{given:?}"
            );
            assert_eq!(
                request_with_password(grpc, given).await,
                (200, Some("16".into())),
                "{given:?}"
            );
        }
    }
}
