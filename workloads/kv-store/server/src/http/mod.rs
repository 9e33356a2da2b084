//! KvStore's HTTP API: the routes, and the state that their handlers share.

mod batch;
mod context;
mod entry;
mod keys;
mod options;
mod problems;
mod ranges;
mod scan;
mod store;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use ::http::{HeaderMap, Uri};
use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use quorate_kv_store_core::api::{self, Error, Request};
use quorate_kv_store_core::keys::Class as KeyClass;
use quorate_server_base::client_memory::Reservation;
use quorate_server_base::http::admission::{Admission, Admitted, ConnectionUsage};
use quorate_server_base::http::body;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{ApiError, method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;
use serde::Serialize;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::metrics::Class;
use crate::read_budget::ReadBudget;
use store::Store;

/// The total size of a port's request bodies in flight, however much memory the member has.
pub const MAX_PENDING_BYTES: usize = 128 << 20;
/// How long a client may take to send a body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of the HTTP API.
pub struct Config {
    /// The mode of each table. The table `default` is Mixed unless it is listed.
    pub tables: BTreeMap<String, KeyClass>,
    /// The number of replicas of a range, which bounds `r` and `w`.
    pub replication_factor: u32,
    /// The largest value.
    pub max_value_bytes: usize,
    /// The limit on concurrent requests.
    pub max_pending_requests: usize,
    /// How long a scan visits further ranges to fill its page.
    pub request_timeout: Duration,
    /// The memory for reads, which the DynamoDB API shares.
    pub reads: ReadBudget,
}

/// What the handlers share.
pub struct Api {
    store: Box<dyn Store>,
    config: Config,
    admission: Admission,
}

impl Api {
    /// Admits a request that has no body.
    async fn admit(&self, usage: &ConnectionUsage, class: Class) -> Result<Admitted, ApiError> {
        self.reserve(usage, class, &HeaderMap::new(), (0, "")).await
    }

    /// Admits a request and reads its body. `limit` is the largest size with its name.
    async fn admit_body(
        &self,
        usage: &ConnectionUsage,
        class: Class,
        headers: &HeaderMap,
        body: Body,
        limit: (usize, &str),
    ) -> Result<(Admitted, Bytes), ApiError> {
        let mut admitted = self.reserve(usage, class, headers, limit).await?;
        let bytes = body::read(body, BODY_TIMEOUT, limit.0, limit.1).await?;
        admitted.shrink(bytes.len());
        Ok((admitted, bytes))
    }

    async fn reserve(
        &self,
        usage: &ConnectionUsage,
        class: Class,
        headers: &HeaderMap,
        (limit, name): (usize, &str),
    ) -> Result<Admitted, ApiError> {
        self.admission
            .admit(usage, headers, limit, "body", name)
            .await
            .inspect_err(|error| {
                // Overload counts against the SLO, but an oversized body does not.
                self.store
                    .record(class, error.retry_after.is_some(), Duration::ZERO);
            })
    }

    /// Awaits the store's part of one client request, and records its metrics.
    async fn measure<T>(
        &self,
        class: Class,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let started = Instant::now();
        let result = call.await.map_err(|error| match (error, class) {
            // A read has no effect, so its outcome is never unknown.
            (Error::Unknown(cause), Class::StrongRead | Class::EventualRead) => {
                Error::Unavailable(cause)
            }
            (error, _) => error,
        });
        let failed = result.as_ref().is_err_and(problems::is_server_failure);
        self.store.record(class, failed, started.elapsed());
        result
    }

    /// Serves a read that needs at most `max_bytes` of memory.
    async fn read(
        &self,
        class: Class,
        max_bytes: usize,
        request: Request,
    ) -> Result<(api::Response, Reservation), Error> {
        let read = |bound| self.store.request(request.clone().within(bound));
        self.measure(class, self.config.reads.run(max_bytes, read))
            .await
    }

    /// A JSON response, in the memory that its read has reserved.
    fn json(
        &self,
        usage: &ConnectionUsage,
        body: &impl Serialize,
        reserved: Reservation,
    ) -> Result<Response, ApiError> {
        let mut json = serde_json::to_vec(body).expect("a response is valid JSON");
        json.shrink_to_fit();
        let headers = [
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_TYPE, "application/json"),
        ];
        let body = self.admission.read_body(usage, json.into(), reserved)?;
        Ok((headers, body).into_response())
    }
}

/// The router of the client listener.
pub fn routes(store: impl Store, mut config: Config) -> Router {
    config
        .tables
        .entry(table::DEFAULT.into())
        .or_insert(KeyClass::Mixed);
    let admission = Admission::new(config.max_pending_requests, MAX_PENDING_BYTES);
    table()
        .into_router()
        .fallback(path_fallback)
        .method_not_allowed_fallback(method_not_allowed)
        .with_state(Arc::new(Api {
            store: Box::new(store),
            config,
            admission,
        }))
}

async fn path_fallback(uri: Uri) -> ApiError {
    no_such_path(
        uri.path(),
        "/kv/{key}, /kv, /kv:batch, /kv:read and /v1/ranges",
    )
}

/// The routes of the HTTP API.
pub fn table() -> RouteTable<Arc<Api>> {
    let api = OpenApiRouter::default()
        .routes(routes!(scan::scan))
        .routes(routes!(keys::get, keys::put, keys::delete))
        .routes(routes!(batch::write))
        .routes(routes!(batch::read))
        .routes(routes!(ranges::list));
    openapi::publish("KvStore", Security::OptionalBearer, api)
        // A wildcard does not match the empty key, which has its own error.
        .get("/kv/", keys::get)
        .put("/kv/", keys::put)
        .delete("/kv/", keys::delete)
}
