//! The Cache's HTTP API, for clients without a Redis library. Each request runs Redis commands on the data thread, which owns the
//! keys.

mod auth;
mod batch;
mod body;
mod error;
mod inspect;
mod keys;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, Uri};
use axum::Router;
use quorate_resp::Request;
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{
    ApiError, HttpError, bad_request, method_not_allowed, no_such_path,
};
use quorate_server_base::http::route_table::RouteTable;
use tokio::sync::watch;
use tokio::time::timeout;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub use self::auth::authenticated;
use self::auth::credentials;
use self::error::{JobError, checked, outcome_unknown};
use crate::cluster::NodeStatus;
use crate::data::{DataHandle, JobContext, Limits, RespValue};

/// The parameter of a read that a replica may answer.
const MAX_STALENESS_MS: &str = "maxStalenessMs";
/// The maximum number of requests in flight.
const MAX_PENDING: usize = 4096;
/// The timeout for reading a body, and for a job's acknowledgement.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What the handlers share.
pub struct Api {
    data: DataHandle,
    /// Set in cluster mode.
    node_status: Option<watch::Receiver<NodeStatus>>,
    limits: Limits,
    admission: Admission,
    /// The scheme and port for redirects. All members have the same.
    scheme: &'static str,
    port: u16,
    has_backends: bool,
}

impl Api {
    /// The API of a member.
    pub fn new(
        data: DataHandle,
        node_status: Option<watch::Receiver<NodeStatus>>,
        limits: Limits,
        (scheme, port): (&'static str, u16),
    ) -> Self {
        let pending = limits.request.max(limits.value);
        Self {
            data,
            node_status,
            limits,
            admission: Admission::new(MAX_PENDING, pending),
            scheme,
            port,
            has_backends: false,
        }
    }

    /// States whether there is a tier or an origin.
    pub fn with_backends(self, has_backends: bool) -> Self {
        Self {
            has_backends,
            ..self
        }
    }

    /// Runs a command if it needs the tier or an origin, which a job cannot wait for. Otherwise it returns `None`.
    async fn run_deferred(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        request: impl FnOnce() -> Request,
    ) -> Result<Option<RespValue>, HttpError> {
        if !self.has_backends {
            return Ok(None);
        }
        let request = request();
        let Some(reply) = self
            .run(uri, headers, |context| {
                Ok(context.start_if_deferred(request))
            })
            .await?
        else {
            return Ok(None);
        };
        let reply = timeout(2 * REQUEST_TIMEOUT, reply)
            .await
            .ok()
            .and_then(Result::ok)
            .ok_or_else(outcome_unknown)?;
        checked(reply)
            .map(Some)
            .map_err(|stop| self.to_http_error(stop, uri))
    }

    /// Brings a key's value into memory, for the job that follows.
    async fn load(&self, uri: &Uri, headers: &HeaderMap, key: &[u8]) -> Result<(), HttpError> {
        self.run_deferred(uri, headers, || Request::of([b"GET", key]))
            .await
            .map(drop)
    }

    /// The routes of the listener.
    pub fn routes(self) -> Router {
        table()
            .into_router()
            .fallback(|uri: Uri| async move {
                let api = "/cache/{key}, /cache:batch, /hot-keys and /cluster";
                no_such_path(uri.path(), api)
            })
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }

    /// Runs a job on the data thread, after authenticating with the request's credentials.
    async fn run<T: Send + 'static>(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        job: impl FnOnce(&mut JobContext<'_>) -> Result<T, JobError> + Send + 'static,
    ) -> Result<T, HttpError> {
        let given = credentials(headers)?;
        let result = self.data.run(move |context| {
            if let Some((user, password)) = given {
                checked(context.command([b"AUTH", &user, &password]))?;
            }
            job(context)
        });
        let result = timeout(REQUEST_TIMEOUT, result)
            .await
            .ok()
            .and_then(Result::ok);
        let result = result.ok_or_else(outcome_unknown)?;
        result.map_err(|stop| self.to_http_error(stop, uri))
    }
}

/// Parses a positive number of milliseconds.
fn millis(parameters: &Parameters, name: &str) -> Result<Option<usize>, ApiError> {
    match parameters.number(name)? {
        Some(0) => Err(bad_request(name, "It must be at least 1.")),
        given => Ok(given),
    }
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Api>> {
    let api = OpenApiRouter::default()
        .routes(routes!(keys::get, keys::put, keys::delete))
        .routes(routes!(batch::batch))
        .routes(routes!(inspect::hot_keys))
        .routes(routes!(inspect::cluster));
    openapi::publish("Cache", Security::OptionalBasic, api)
        // A wildcard does not match the empty key, which has its own error.
        .get("/cache/", keys::get)
        .put("/cache/", keys::put)
        .delete("/cache/", keys::delete)
}
