//! The read-only HTTP API for topics, records and groups. A broker serves what it has, and points to the broker that has the
//! rest.

mod groups;
mod records;
mod refused;
#[cfg(test)]
mod tests;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use ::http::{Method, Uri};
use axum::Router;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::routing::{MethodRouter, get};
use quorate_commit_log_core::Broker;
use quorate_commit_log_core::cluster::State;
use quorate_node::http::problem::{Refusal, bad_request, no_such_method, no_such_path};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use self::refused::{Refused, not_served};
use crate::data::Door;

/// How long a request waits for the data thread.
const PATIENCE: Duration = Duration::from_secs(10);
/// Limit on concurrent record reads, because decompression takes memory.
const MOST_LOOKING: usize = 4;

/// The state that the handlers share.
pub struct Api {
    door: Door,
    looking: Semaphore,
    own: i32,
    /// The scheme and port of this API, which are the same on all brokers.
    scheme: &'static str,
    port: u16,
}

/// A path parameter, or why it is invalid.
type Name = Result<Path<String>, PathRejection>;

impl Api {
    /// Creates the API of one broker.
    pub fn new(door: Door, own: i32, (scheme, port): (&'static str, u16)) -> Self {
        Self {
            door,
            looking: Semaphore::new(MOST_LOOKING),
            own,
            scheme,
            port,
        }
    }

    /// The routes of the listener.
    pub fn routes(self) -> Router {
        let only = |method: MethodRouter<Arc<Self>>| {
            method.fallback(|method: Method| async move { no_such_method(method.as_str()) })
        };
        Router::new()
            .route("/topics", only(get(topics::all)))
            .route("/topics/{topic}", only(get(topics::one)))
            .route("/topics/{topic}/records", only(get(records::records)))
            .route("/groups", only(get(groups::all)))
            .route("/groups/{group}", only(get(groups::one)))
            .fallback(|uri: Uri| async move {
                let api = "/topics, /topics/{topic}, /topics/{topic}/records, /groups and /groups/{group}";
                no_such_path(uri.path(), api)
            })
            .with_state(Arc::new(self))
    }

    /// Runs a job on the data thread.
    async fn ask<T: Send + 'static>(
        &self,
        errand: impl FnOnce(&mut Broker) -> T + Send + 'static,
    ) -> Result<T, Refused> {
        let came = timeout(PATIENCE, self.door.run(errand)).await;
        let came = came.ok().flatten();
        came.ok_or_else(|| not_served("The broker is stopping or overloaded.").into())
    }

    /// The broker's current cluster metadata.
    async fn state(&self) -> Result<Arc<State>, Refused> {
        self.ask(|broker| Arc::clone(broker.agreed())).await
    }

    /// The URL of a path on another broker.
    fn on(&self, host: &str, path: &str) -> String {
        let host = match host.contains(':') {
            true => format!("[{host}]"),
            false => host.to_owned(),
        };
        format!("{}://{host}:{}{path}", self.scheme, self.port)
    }
}

fn name(name: Name, field: &str) -> Result<String, Refusal> {
    let name = name.map_err(|error| bad_request(field, error.body_text()))?;
    Ok(name.0)
}
