//! The authentication middleware for HTTP and gRPC.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};

use super::authenticator::Authenticator;
use super::credentials::Credentials;
use crate::http::grpc;
use crate::http::problem::ApiError;

/// The 401 response of an API.
#[derive(Clone, Copy, Debug)]
pub struct Challenge {
    /// The problem's type and title.
    pub problem: (&'static str, &'static str),
    /// The value of `WWW-Authenticate`.
    pub header: &'static str,
    /// What the client should send, in printable ASCII without `%`.
    pub hint: &'static str,
}

impl Challenge {
    /// The challenge for [`Authenticator::password`].
    pub const PASSWORD: Self = Self {
        problem: ("no-password", "Password needed"),
        // Some clients, such as wget, send a password only after a challenge for Basic.
        header: "Bearer realm=\"quorate\", Basic realm=\"quorate\"",
        hint: "Give the password as `Authorization: Bearer PASSWORD`. It is in the resource's \
               binding, and `quorate connect` supplies it.",
    };
}

impl IntoResponse for Challenge {
    fn into_response(self) -> Response {
        let (kind, title) = self.problem;
        let error = ApiError::new(StatusCode::UNAUTHORIZED, kind, title, self.hint);
        (
            [(WWW_AUTHENTICATE, self.header)],
            error.field(AUTHORIZATION.as_str()),
        )
            .into_response()
    }
}

/// Requires credentials on every route and on the fallback. Handlers find the `Principal` in the
/// request's extensions, unless the client is anonymous during an overlap.
pub fn authenticated(routes: Router, authenticator: Authenticator, challenge: Challenge) -> Router {
    routes.layer(from_fn_with_state(
        Arc::new((authenticator, challenge)),
        authenticate,
    ))
}

async fn authenticate(
    State(state): State<Arc<(Authenticator, Challenge)>>,
    mut request: Request,
    next: Next,
) -> Response {
    let (authenticator, challenge) = &*state;
    let principal = Credentials::from_headers(request.headers())
        .and_then(|given| authenticator.authenticate(given.user.as_deref(), &given.secret));
    match principal {
        Some(principal) => {
            request.extensions_mut().insert(principal);
            next.run(request).await
        }
        None if authenticator.allows_anonymous() => next.run(request).await,
        None if grpc::is_call(&request) => grpc::unauthenticated(challenge.hint),
        None => challenge.into_response(),
    }
}
