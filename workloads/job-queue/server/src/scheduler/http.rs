//! The routes of the HTTP API, and who may call them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, Method, StatusCode, Uri, header};
use quorate_job_queue_core::api::Caller;
use quorate_job_queue_core::error::Error;
use quorate_job_queue_core::files::{AttemptToken, FileCall, FileReply};
use quorate_server_base::auth::{Authenticator, Credentials, authenticated};
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{ApiError, method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;

use super::files::{self, FileStore};
use super::forward::{Forwarder, to_leader};
use super::handle::Handle;
use super::problems::problem;
use super::tokens::{CHALLENGE, Role};
use super::{admission, handlers};

/// Every scheduler serves files and the OpenAPI document itself. The leader may be of another release.
pub(super) fn table(forwarder: Option<Arc<Forwarder>>) -> RouteTable<Arc<Handle>> {
    let api = handlers::routes().route_layer(from_fn(admission::queue_heavy));
    let api = match forwarder {
        Some(forwarder) => api.route_layer(from_fn_with_state(forwarder, to_leader)),
        None => api.route_layer(from_fn(admission::read_forwarded)),
    };
    let api = api.route_layer(from_fn(admission::reserve_reply));
    openapi::publish(
        "JobQueue",
        Security::Bearer,
        api.merge(files::routes::routes()),
    )
}

/// The API on one listener.
#[derive(Clone)]
pub(super) struct Api {
    pub handle: Arc<Handle>,
    pub files: Arc<FileStore>,
    /// Without it, only the tokens of attempts are accepted.
    pub tokens: Option<Authenticator>,
    /// Without it, a follower responds with 503.
    pub forwarder: Option<Arc<Forwarder>>,
}

impl Api {
    pub fn routes(self) -> Router {
        table(self.forwarder.clone())
            .into_router()
            .fallback(async |uri: Uri| {
                no_such_path(
                    uri.path(),
                    "/api/v1/{jobs,workflows,cancel,crons,files,tenants,queues,nodes,usage,audit}",
                )
            })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(self.handle.clone())
            .layer(from_fn_with_state(Arc::new(self), authenticate))
    }

    fn user(&self, given: &Credentials) -> Option<Caller> {
        let principal = self
            .tokens
            .as_ref()?
            .authenticate(given.user.as_deref(), &given.secret)?;
        match Role::of_file(&principal.0)? {
            Role::Admin => Some(Caller::Admin(None)),
            Role::Tenant(name) if self.handle.policy.borrow().tenant(&name).is_some() => {
                Some(Caller::Tenant(name))
            }
            _ => None,
        }
    }

    /// An attempt acts as its tenant, but only to read its workflow and to add tasks to it.
    async fn serve_attempt(
        &self,
        token: AttemptToken,
        mut request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        let route = request.extensions().get::<MatchedPath>();
        if route.is_some_and(|route| files::routes::PATHS.contains(&route.as_str())) {
            request.extensions_mut().insert(token);
            return Ok(next.run(request).await);
        }
        if let FileReply::Attempt(tenant, Some(id)) =
            self.files.peers.call(FileCall::Authenticate(token)).await?
            && matches!(
                (
                    request.method(),
                    request
                        .uri()
                        .path()
                        .strip_prefix(&format!("/api/v1/workflows/{id}"))
                ),
                (&Method::GET, Some("")) | (&Method::POST, Some("/tasks"))
            )
        {
            request.extensions_mut().insert(Caller::Tenant(tenant));
            return Ok(next.run(request).await);
        }
        let detail =
            "a job's token may only transfer its files, read its workflow and add tasks to it";
        Err(problem(Error::Forbidden(detail.into())))
    }
}

async fn authenticate(State(api): State<Arc<Api>>, mut request: Request, next: Next) -> Response {
    let Some(given) = Credentials::from_headers(request.headers()) else {
        return CHALLENGE.into_response();
    };
    request.extensions_mut().insert(api.files.clone());
    if let Some(caller) = api.user(&given) {
        request.extensions_mut().insert(caller);
        return next.run(request).await;
    }
    let Some(token) = str::from_utf8(&given.secret)
        .ok()
        .and_then(AttemptToken::parse)
    else {
        return CHALLENGE.into_response();
    };
    let mut response = api
        .serve_attempt(token, request, next)
        .await
        .into_response();
    if response.status() == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(
            header::WWW_AUTHENTICATE,
            HeaderValue::from_static(CHALLENGE.header),
        );
    }
    response
}

/// The routes between schedulers, which need the administrator's token.
pub(super) fn peer_routes(store: Arc<FileStore>, tokens: Authenticator) -> Router {
    let routes = files::bus_routes::table().into_router().with_state(store);
    authenticated(
        routes.route_layer(from_fn(require_admin)),
        tokens,
        CHALLENGE,
    )
}

async fn require_admin(request: Request, next: Next) -> Response {
    if Role::of(request.extensions()) != Some(Role::Admin) {
        return CHALLENGE.into_response();
    }
    next.run(request).await
}
