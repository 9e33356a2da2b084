//! The HTTP listeners of a process, with shared TLS, metrics and graceful shutdown.

use std::sync::Arc;

use axum::Router;
use prometheus::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::conn::Demand;
use crate::http::callers::Callers;
use crate::http::metrics::HttpMetrics;
use crate::serve::{ConnectionMetrics, Server, TOLD};
use crate::tls::{Tls, measure};

/// Connection limit of the admin and health listeners, used by the operator, the kubelet and Prometheus.
pub const FEW_CONNECTIONS: usize = 64;
/// The most file descriptors that one such listener uses.
pub const FEW_DESCRIPTORS: usize = FEW_CONNECTIONS + TOLD;

/// An HTTP listener with its routes and access policy.
pub struct Face {
    /// In logs and metrics, as `client`.
    pub name: &'static str,
    /// An open listener.
    pub listener: TcpListener,
    /// Whether clients need a certificate.
    pub demand: Demand,
    /// The allowed hosts and origins.
    pub callers: Callers,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    /// The routes.
    pub routes: Router,
}

/// The running HTTP listeners.
pub struct Faces {
    tls: Option<Arc<Tls>>,
    connections: ConnectionMetrics,
    requests: HttpMetrics,
    stop: CancellationToken,
    open: TaskTracker,
}

impl Faces {
    /// Creates an empty set. Its listeners use TLS if `tls` is set, and drain when `stop` is cancelled.
    pub fn new(
        tls: Option<Arc<Tls>>,
        registry: &Registry,
        stop: CancellationToken,
    ) -> Result<Self, prometheus::Error> {
        if let Some(tls) = &tls {
            measure(tls, registry)?;
        }
        Ok(Self {
            tls,
            connections: ConnectionMetrics::new(registry)?,
            requests: HttpMetrics::new(registry)?,
            stop,
            open: TaskTracker::new(),
        })
    }

    /// Serves a listener until shutdown.
    pub fn serve(&self, face: Face) {
        let server = self.server(face, self.tls.clone());
        self.open.spawn(server.run(self.stop.clone()));
    }

    /// Like `serve`, for a process with a strict memory budget: request headers are limited to 16 KiB.
    pub fn serve_frugally(&self, face: Face) {
        let mut server = self.server(face, self.tls.clone());
        server.is_frugal = true;
        self.open.spawn(server.run(self.stop.clone()));
    }

    /// Serves the health listener until the process exits, so that draining can be observed. It never uses TLS, because the
    /// kubelet has no certificate.
    pub fn serve_health(&self, listener: TcpListener, routes: Router) {
        let face = Face {
            name: "health",
            listener,
            demand: Demand::Nothing,
            callers: Callers::default(),
            max_connections: FEW_CONNECTIONS,
            routes,
        };
        tokio::spawn(self.server(face, None).run(CancellationToken::new()));
    }

    /// Waits until all listeners have stopped and their in-flight requests have finished.
    pub async fn drained(&self) {
        self.open.close();
        self.open.wait().await;
    }

    fn server(&self, face: Face, tls: Option<Arc<Tls>>) -> Server {
        Server {
            name: face.name,
            listener: face.listener,
            tls,
            demand: face.demand,
            callers: face.callers,
            max_connections: face.max_connections,
            is_frugal: false,
            routes: face.routes,
            connections: self.connections.clone(),
            requests: self.requests.clone(),
        }
    }
}
