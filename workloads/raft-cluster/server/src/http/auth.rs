//! Authentication of the HTTP API. It admits only clients that may use every key.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_multi_raft::{GroupAccess, GroupHandle};
use quorate_multi_raft_core::Request as GroupRequest;
use quorate_server_base::auth::{Challenge, Credentials};
use quorate_server_base::http::problem::ApiError;

use super::outcome;
use crate::access::{Access, Identity, Rights, mark_if};

const USER_CHALLENGE: Challenge = Challenge {
    hint: "Authentication is enabled for the etcd API. Give a user with the role root, as in `curl -u root:PASSWORD`.",
    ..Challenge::PASSWORD
};

tokio::task_local! {
    /// Whether the member knew any user when it authorized the current request.
    static KNEW_USERS: bool;
}

/// Prepares a handler's request for the group.
pub fn marked(request: GroupRequest) -> GroupRequest {
    mark_if(KNEW_USERS.try_get().unwrap_or(false), request)
}

/// Applies the access policy to every route.
pub fn authenticated(routes: Router, access: Arc<Access>, group: GroupHandle) -> Router {
    routes.layer(from_fn_with_state(Arc::new((access, group)), authenticate))
}

async fn authenticate(
    State(state): State<Arc<(Arc<Access>, GroupHandle)>>,
    request: Request,
    next: Next,
) -> Response {
    let (access, group) = &*state;
    let knows_users = access.has_users();
    let given = Credentials::from_headers(request.headers());
    if given
        .as_ref()
        .is_some_and(|it| access.is_admin(it.user.as_deref(), &it.secret))
    {
        return KNEW_USERS.scope(knows_users, next.run(request)).await;
    }
    let is_read = request.method().is_safe();
    if !is_read
        && knows_users
        && let Err(error) =
            outcome::of_read(Box::pin(group.request(GroupRequest::Read)).await, None)
    {
        return error.into_response();
    }
    let identity = match given {
        Some(given) => Box::pin(identify(access, given)).await,
        None => None,
    };
    let identity = identity.unwrap_or(Identity::Anonymous);
    if let Some(refusal) = refusal(access, &identity) {
        return refusal;
    }
    let response = KNEW_USERS.scope(knows_users, next.run(request)).await;
    // The read's own ReadIndex may have brought newer rights along with newer data.
    if is_read {
        refusal(access, &identity).unwrap_or(response)
    } else {
        response
    }
}

async fn identify(access: &Access, Credentials { user, secret }: Credentials) -> Option<Identity> {
    match user {
        Some(user) => access.log_in(str::from_utf8(&user).ok()?, &secret).await,
        None => access.holder(&secret),
    }
}

fn refusal(access: &Access, identity: &Identity) -> Option<Response> {
    Some(match access.rights(identity) {
        Ok(Rights::All) => return None,
        Ok(Rights::Of(..)) => {
            let detail = "This API needs the role root. Use the etcd API for access by key range.";
            ApiError::new(
                StatusCode::FORBIDDEN,
                "permission-denied",
                "Permission denied",
                detail,
            )
            .into_response()
        }
        Err(_) if access.has_password_file() => Challenge::PASSWORD.into_response(),
        Err(_) => USER_CHALLENGE.into_response(),
    })
}
