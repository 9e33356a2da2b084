//! RaftCluster's HTTP key-value API: the routes, and the state that their handlers share.

mod auth;
mod batch;
mod conditions;
mod import;
mod keys;
mod outcome;
mod pages;
mod problems;
mod read;
mod schemas;
mod session;
mod sessions;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderName, Uri};
use axum::Router;
use bytes::Bytes;
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft_core::{Refused, Reply, Request};
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http::body;
use quorate_server_base::http::openapi::{self, Security};
use quorate_server_base::http::problem::{ApiError, method_not_allowed, no_such_path};
use quorate_server_base::http::route_table::RouteTable;
use quorate_server_base::resolve::Resolver;
use tokio::sync::Semaphore;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

pub use self::auth::authenticated;
use crate::replica::Replica;
use crate::settings::MemberSettings;

/// The header with the store's revision, on every successful response.
pub const REVISION: HeaderName = HeaderName::from_static("quorate-revision");
/// The header with the maximum staleness of a stale read, in milliseconds.
pub const MAX_AGE: HeaderName = HeaderName::from_static("quorate-max-age-ms");

/// Added to the request timeout. The group enforces that timeout itself, so this is only a backstop.
const TIMEOUT_GRACE: Duration = Duration::from_secs(1);

/// What the handlers share.
pub struct Api<G> {
    group: G,
    settings: MemberSettings,
    admission: Admission,
    /// Limits concurrent range scans.
    scan_permits: Arc<Semaphore>,
    resolver: Resolver,
    replica: Arc<Replica>,
}

impl<G: GroupAccess> Api<G> {
    /// The API of a group.
    pub fn new(group: G, settings: MemberSettings, replica: Arc<Replica>) -> Self {
        let admission = Admission::new(settings.max_pending_requests, settings.max_pending_bytes);
        let resolver = Resolver::new(settings.common.hosts_file.clone());
        Self {
            group,
            settings,
            admission,
            scan_permits: Arc::new(Semaphore::new(max_concurrent_scans())),
            resolver,
            replica,
        }
    }

    /// The routes of the client listener.
    pub fn routes(self) -> Router {
        table::<G>()
            .into_router()
            .fallback(path_fallback)
            .method_not_allowed_fallback(method_not_allowed)
            .with_state(Arc::new(self))
    }

    /// Sends a request to the group. A timeout yields `Reply::Unknown`. After a failure, also returns the leader's URL if known.
    async fn request(&self, request: Request) -> (Reply, Option<String>) {
        let timeout = self.settings.request_timeout() + TIMEOUT_GRACE;
        let reply = tokio::time::timeout(timeout, self.submit(auth::marked(request)))
            .await
            .unwrap_or(Reply::Unknown);
        let leader = match &reply {
            Reply::Refused(why) => self.leader_url(why),
            Reply::Unknown => self.leader_url(&Refused::NoLeader { hint: None }),
            _ => None,
        };
        (reply, leader)
    }

    async fn submit(&self, request: Request) -> Reply {
        let reply = self.group.request(request.clone()).await;
        if !matches!(reply, Reply::Refused(Refused::TooNew { .. })) {
            return reply;
        }
        // A new or lagging member may not have applied the entry that raised the level.
        match self.group.request(Request::Read).await {
            Reply::Ready => self.group.request(request).await,
            _ => Reply::Refused(Refused::NoLeader { hint: None }),
        }
    }

    fn leader_url(&self, why: &Refused) -> Option<String> {
        let leader = self.group.leader(why)?;
        self.settings
            .member_url(&self.resolver, &leader.address, self.settings.client_port)
    }

    /// Reads a body of at most `limit` bytes within the request timeout.
    async fn body(
        &self,
        body: axum::body::Body,
        limit: usize,
        limit_name: &str,
    ) -> Result<Bytes, ApiError> {
        body::read(body, self.settings.request_timeout(), limit, limit_name).await
    }
}

/// Scans may use half of the processors. The rest stay free for Raft.
fn max_concurrent_scans() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    (processors / 2).max(1)
}

async fn path_fallback(uri: Uri) -> ApiError {
    no_such_path(uri.path(), "/kv/{key}, /kv, /kv:batch and /sessions")
}

/// The routes of the HTTP API.
pub fn table<G: GroupAccess>() -> RouteTable<Arc<Api<G>>> {
    let api = OpenApiRouter::default()
        .routes(routes!(pages::page))
        .routes(routes!(keys::get, keys::put, keys::delete))
        .routes(routes!(batch::batch))
        .routes(routes!(import::import))
        .routes(routes!(sessions::open))
        .routes(routes!(sessions::close));
    openapi::publish("RaftCluster", Security::OptionalBearer, api)
        // A wildcard does not match the empty key, which has its own error.
        .get("/kv/", keys::get)
        .put("/kv/", keys::put)
        .delete("/kv/", keys::delete)
}
