//! The CommitLog broker's HTTP API for topics, records and consumer groups. A broker serves what it has, and points to
//! the broker that has the rest.

mod auth;
mod consume;
mod consumer;
mod error;
mod groups;
mod memory;
mod produce;
mod records;
#[cfg(test)]
mod tests;
mod topic_admin;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use ::http::Uri;
use axum::Router;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request};
use quorate_commit_log_core::cluster::ClusterMetadata;
use quorate_commit_log_core::{Access, Broker, ErrorCode};
use quorate_server_base::http::admission::Admitted;
use quorate_server_base::http::body;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{
    ApiError, HttpError, bad_request, method_not_allowed, no_such_path,
};
use quorate_server_base::http::route_table::RouteTable;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub use self::auth::check_password;
use self::error::unavailable;
pub use self::memory::admit_body;
use crate::data::BrokerHandle;

/// How long a request waits for the data thread.
const JOB_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on concurrent record reads of each size, which bounds the pages that wait to be decoded.
const MAX_CONCURRENT_READS: usize = 4;
/// Limit on concurrent polls of group members, which mostly wait.
const MAX_CONCURRENT_POLLS: usize = 256;
const MAX_BODY_BYTES: usize = 1 << 20;
/// A body is in memory twice at a time: as JSON and parsed, and then as a batch and as a request.
const BODY_COPIES: usize = 2;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that the handlers share.
pub struct Api {
    broker: BrokerHandle,
    large_reads: Semaphore,
    /// Reads of a few records do not queue behind the large ones.
    small_reads: Semaphore,
    poll_permits: Semaphore,
    broker_id: i32,
    /// The scheme and port of this API, which are the same on all brokers.
    scheme: &'static str,
    port: u16,
}

/// A path parameter, or why it is invalid.
type Name = Result<Path<String>, PathRejection>;

impl Api {
    /// Creates the API of one broker.
    pub fn new(broker: BrokerHandle, broker_id: i32, (scheme, port): (&'static str, u16)) -> Self {
        Self {
            broker,
            large_reads: Semaphore::new(MAX_CONCURRENT_READS),
            small_reads: Semaphore::new(MAX_CONCURRENT_READS),
            poll_permits: Semaphore::new(MAX_CONCURRENT_POLLS),
            broker_id,
            scheme,
            port,
        }
    }

    /// The routes of the listener. The schema registry describes the records that it skips in
    /// `skipped_schemas`.
    pub fn routes(self, skipped_schemas: watch::Sender<Option<String>>) -> Router {
        let api = Arc::new(self);
        let routes = table()
            .into_router()
            .layer(crate::registry::extensions(api.broker.clone(), skipped_schemas))
            .fallback(|uri: Uri| async move {
                let api = "/topics, /topics/{topic}, /topics/{topic}/records, /topics/{topic}/compact, \
                    /topics/{topic}/salvage, /groups, /groups/{group}, /groups/{group}/poll, /groups/{group}/leave and /subjects";
                no_such_path(uri.path(), api)
            })
            .method_not_allowed_fallback(method_not_allowed)
            .layer(axum::middleware::from_fn_with_state(Arc::clone(&api), auth::authenticate))
            .layer(axum::middleware::from_fn(memory::count_response))
            .with_state(api);
        // A layer runs after routing, so only an outer router can change the path.
        Router::new()
            .fallback_service(routes)
            .layer(axum::middleware::map_request(trim_trailing_slash))
    }

    /// Runs a job on the data thread.
    async fn with_broker<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Broker) -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        let result = timeout(JOB_TIMEOUT, self.broker.run(job)).await;
        let result = result.ok().flatten();
        result.ok_or_else(|| unavailable("The broker is stopping or overloaded.").into())
    }

    /// The broker's current cluster metadata.
    async fn metadata(&self) -> Result<Arc<ClusterMetadata>, HttpError> {
        self.with_broker(|broker| Arc::clone(broker.cluster_metadata()))
            .await
    }

    /// Sends a Kafka request in its latest version, with the client's permissions.
    async fn request<R: quorate_kafka::Request>(
        &self,
        to: i32,
        access: &Access,
        request: &R,
    ) -> Result<R::Response, ErrorCode> {
        let response =
            self.broker
                .request(to, access.identity().clone(), *R::VERSIONS.end(), request);
        response.await.ok_or(ErrorCode::REQUEST_TIMED_OUT)
    }

    /// The URL of a path on another broker.
    fn url_on(&self, host: &str, path: &str) -> String {
        let host = match host.contains(':') {
            true => format!("[{host}]"),
            false => host.to_owned(),
        };
        format!("{}://{host}:{}{path}", self.scheme, self.port)
    }
}

/// Confluent's registry ignores a trailing slash, and some of its clients send one.
async fn trim_trailing_slash(mut request: Request) -> Request {
    let uri = request.uri();
    if let Some(path) = uri.path().strip_suffix('/').filter(|path| !path.is_empty())
        && let Ok(trimmed) = format!("{path}?{}", uri.query().unwrap_or_default()).parse()
    {
        *request.uri_mut() = trimmed;
    }
    request
}

/// The body of a request that takes no query parameters, and the memory to hold while it is used.
async fn json_body<T: DeserializeOwned>(request: Request) -> Result<(T, Admitted), ApiError> {
    Parameters::of(request.uri(), &[])?;
    let memory = admit_body(&request, MAX_BODY_BYTES, BODY_COPIES).await?;
    let limit_name = "the body size limit of this route";
    let body = body::json(request, BODY_TIMEOUT, MAX_BODY_BYTES, limit_name).await?;
    Ok((body, memory))
}

fn name(name: Name, field: &str) -> Result<String, ApiError> {
    let name = name.map_err(|error| bad_request(field, error.body_text()))?;
    Ok(name.0)
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Api>> {
    let api = OpenApiRouter::default()
        .routes(routes!(topics::list, topic_admin::create))
        .routes(routes!(topics::describe, topic_admin::delete))
        .routes(routes!(topic_admin::compact))
        .routes(routes!(topic_admin::salvage))
        .routes(routes!(records::records, produce::produce))
        .routes(routes!(groups::list))
        .routes(routes!(groups::describe))
        .routes(routes!(consume::poll))
        .routes(routes!(consume::leave))
        .merge(crate::registry::routes());
    openapi::publish("CommitLog", Security::OptionalBasic, api)
}
