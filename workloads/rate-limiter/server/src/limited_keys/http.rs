//! `GET /api/v1/limited-keys`. It shows the descriptors of all clients, so it takes the
//! administrator's token, not the clients' password.

use std::sync::Arc;
use std::time::Instant;

use ::http::{StatusCode, Uri};
use axum::extract::State;
use axum::routing::any;
use axum::{Json, Router};
use quorate_server_base::auth::{Authenticator, Challenge, authenticated};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, method_not_allowed};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::LimitedKeyList;
use crate::limiter::Limiter;

const CHALLENGE: Challenge = Challenge {
    hint: "Give the token in the Secret NAME-rlm-admin-token as `Authorization: Bearer TOKEN`, or use `quorate console`.",
    ..Challenge::PASSWORD
};

/// The route and its OpenAPI description.
pub fn table() -> OpenApiRouter<Arc<Limiter>> {
    OpenApiRouter::default().routes(routes!(list_limited_keys))
}

/// The route behind its own authentication. Without a token, it refuses every request.
pub fn routes(limiter: Arc<Limiter>, token: Option<Authenticator>) -> Router {
    let Some(token) = token else {
        let refuse = || async {
            let detail = "The member has no administrator's token. Start it with admin-token-file.";
            ApiError::new(StatusCode::FORBIDDEN, "no-admin-token", "No token", detail)
        };
        return Router::new().route("/api/v1/limited-keys", any(refuse));
    };
    let router = Router::from(table()).method_not_allowed_fallback(method_not_allowed);
    authenticated(router.with_state(limiter), token, CHALLENGE)
}

/// Lists the counters that recently refused the most requests on this member. Needs the administrator's token.
#[utoipa::path(
    get, path = "/api/v1/limited-keys",
    responses((status = 200, description = "The keys", body = LimitedKeyList)),
)]
async fn list_limited_keys(
    State(limiter): State<Arc<Limiter>>,
    uri: Uri,
) -> Result<Json<LimitedKeyList>, ApiError> {
    Parameters::of(&uri, &[])?;
    Ok(Json(limiter.limited_keys.list(Instant::now())))
}
