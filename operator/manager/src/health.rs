//! The operator's `/livez`, `/readyz` and `/metrics` endpoints.

use std::time::Duration;

use anyhow::Context;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{MethodRouter, get};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::metrics::Metrics;

/// The lease is read at least every 15 s. After this long without a read, the process is hung or cannot reach the API server.
const MAX_LEASE_READ_AGE: Duration = Duration::from_secs(30);

/// The state that the health listener reports.
#[derive(Clone, Debug)]
pub(crate) struct Health {
    pub metrics: Metrics,
    /// When the lease was last read.
    pub alive: watch::Receiver<Option<Instant>>,
}

impl Health {
    /// Serves the health endpoints.
    pub async fn serve(self, listener: TcpListener) -> anyhow::Result<()> {
        let router = routes()
            .into_iter()
            .fold(Router::new(), |router, (path, handler)| {
                router.route(path, handler)
            })
            .with_state(self);
        axum::serve(listener, router)
            .await
            .context("the health listener ended")
    }
}

fn routes() -> [(&'static str, MethodRouter<Health>); 3] {
    [
        ("/livez", get(livez)),
        ("/readyz", get(readyz)),
        ("/metrics", get(metrics)),
    ]
}

/// The operator's routes and metrics for the compatibility check, in the form that members print.
pub fn surface() -> anyhow::Result<Vec<String>> {
    let routes = routes().map(|(path, _)| format!("route GET {path}"));
    let metrics = Metrics::new()?.registry.entries();
    Ok(metrics
        .iter()
        .map(|metric| format!("metric {metric}"))
        .chain(routes)
        .collect())
}

/// Checks only that the runtime responds. A restart would not fix an unreachable API server.
async fn livez() -> &'static str {
    "ok\n"
}

async fn readyz(State(health): State<Health>) -> (StatusCode, &'static str) {
    let last_heartbeat = *health.alive.borrow();
    match last_heartbeat {
        Some(at) if at.elapsed() < MAX_LEASE_READ_AGE => (StatusCode::OK, "ok\n"),
        Some(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the lease was not seen for 30 s: is the API server reachable?\n",
        ),
        None => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the lease was not seen yet: is the API server reachable, and may this ServiceAccount read it?\n",
        ),
    }
}

async fn metrics(State(health): State<Health>) -> (StatusCode, String) {
    match health.metrics.text() {
        Ok(text) => (StatusCode::OK, text),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
    }
}
