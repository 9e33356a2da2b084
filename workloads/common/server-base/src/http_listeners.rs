//! The HTTP listeners of a process, with shared TLS, metrics and graceful shutdown.

use std::sync::Arc;

use axum::Router;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::accept::MAX_OVERFLOW_CONNECTIONS;
use crate::conn::ClientAuth;
use crate::http::metrics::HttpMetrics;
use crate::http::origin_policy::OriginPolicy;
use crate::http::problem::ErrorFormat;
use crate::metrics::Registry;
use crate::patterns::Patterns;
use crate::serve::{CONNECTION_BYTES, ConnectionMetrics, Server};
use crate::tls::{Tls, register_expiry_metric};

pub use crate::serve::{HttpListener, Plaintext};

/// Connection limit of the admin and health listeners, used by the operator, the kubelet and Prometheus.
pub const ADMIN_MAX_CONNECTIONS: usize = 64;
/// The most file descriptors that one such listener uses.
pub const ADMIN_MAX_FDS: usize = ADMIN_MAX_CONNECTIONS + MAX_OVERFLOW_CONNECTIONS;

/// The running HTTP listeners.
pub struct HttpListeners {
    tls: Option<Arc<Tls>>,
    /// The connection metrics, also for a listener that a kind serves itself.
    pub connections: ConnectionMetrics,
    /// The request metrics.
    pub requests: HttpMetrics,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl HttpListeners {
    /// Creates an empty set. Its listeners use TLS if `tls` is set, and drain when `stop` is cancelled.
    pub fn new(
        tls: Option<Arc<Tls>>,
        registry: &Registry,
        stop: CancellationToken,
    ) -> Result<Self, prometheus::Error> {
        if let Some(tls) = &tls {
            register_expiry_metric(tls, registry)?;
        }
        Ok(Self {
            tls,
            connections: ConnectionMetrics::new(registry)?,
            requests: HttpMetrics::new(registry)?,
            stop,
            tasks: TaskTracker::new(),
        })
    }

    /// Serves a listener for peers or the operator until shutdown.
    pub fn serve(&self, config: HttpListener) {
        let server = self.server(config, self.tls.clone());
        self.tasks.spawn(server.run(self.stop.clone()));
    }

    /// Serves a listener for clients, with its own TLS settings. `is_low_memory` is for a process
    /// with a strict memory budget: request headers are then limited to 16 KiB.
    pub fn serve_with(
        &self,
        config: HttpListener,
        tls: Option<Arc<Tls>>,
        is_low_memory: bool,
        error_format: Option<ErrorFormat>,
    ) {
        let server = Server {
            is_low_memory,
            connection_bytes: CONNECTION_BYTES / if is_low_memory { 2 } else { 1 },
            error_format,
            ..self.server(config, tls)
        };
        self.tasks.spawn(server.run(self.stop.clone()));
    }

    /// Serves the health listener until the process exits, so that draining can be observed. It never uses TLS, because the
    /// kubelet has no certificate.
    pub fn serve_health(&self, listener: TcpListener, routes: Router) {
        self.serve_health_until(listener, routes, CancellationToken::new());
    }

    /// Like `serve_health`. The port is free again when the returned task has ended.
    pub fn serve_health_until(
        &self,
        listener: TcpListener,
        routes: Router,
        stop: CancellationToken,
    ) -> tokio::task::JoinHandle<()> {
        let config = HttpListener {
            name: "health",
            listener,
            client_auth: ClientAuth::Disabled,
            origin_policy: OriginPolicy::any_host(Patterns::default()),
            max_connections: ADMIN_MAX_CONNECTIONS,
            routes,
        };
        tokio::spawn(self.server(config, None).run(stop))
    }

    /// Waits until all listeners have stopped and their in-flight requests have finished.
    pub async fn drained(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn server(&self, config: HttpListener, tls: Option<Arc<Tls>>) -> Server {
        Server {
            config,
            tls,
            is_low_memory: false,
            connection_bytes: 0,
            error_format: None,
            connections: self.connections.clone(),
            requests: self.requests.clone(),
        }
    }
}
