//! The client listener: the middleware stack around a kind's HTTP and gRPC routes.

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use quorate_resp::PasswordCheck;
use quorate_server_base::auth::{Authenticator, Challenge, authenticated};
use quorate_server_base::conn::ClientAuth;
use quorate_server_base::http::problem::ErrorFormat;
use quorate_server_base::http_listeners::HttpListener;
use quorate_server_base::tls::Tls;
use quorate_server_base::tls_required::Protocol;
use tokio::net::TcpListener;

use crate::lifecycle::Member;

/// A port for HTTP and gRPC clients. A request passes, in order: the connection limit, TLS, metrics
/// and tracing, the host and origin checks, and authentication.
pub struct ClientListener {
    /// The name in logs and metrics.
    pub name: &'static str,
    /// The open port.
    pub listener: TcpListener,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    /// The kind's API.
    pub routes: Router,
    /// Routes that need no credentials, such as gRPC health checks.
    pub public_routes: Option<Router>,
    /// Without it, requests reach the routes with no principal.
    pub authenticator: Option<Authenticator>,
    /// The response to missing or wrong credentials.
    pub challenge: Challenge,
    /// Whether connections use small buffers, which limits request headers to 16 KiB.
    pub is_low_memory: bool,
    /// The form of errors, if it is not problem details.
    pub error_format: Option<ErrorFormat>,
}

impl ClientListener {
    /// The listener `client`, with every check on.
    pub fn new(
        listener: TcpListener,
        max_connections: usize,
        routes: Router,
        authenticator: Option<Authenticator>,
    ) -> Self {
        Self {
            name: "client",
            listener,
            max_connections,
            routes,
            public_routes: None,
            authenticator,
            challenge: Challenge::PASSWORD,
            is_low_memory: false,
            error_format: None,
        }
    }
}

impl Member {
    /// The authenticator for the password that all clients share, if there is a file.
    pub fn client_password(&self, file: Option<&Path>) -> anyhow::Result<Option<Authenticator>> {
        Ok(Authenticator::password(file)?.map(|it| it.with_overlap(&self.overlap)))
    }

    /// The certificates for a client port; `None` if clients use plaintext.
    pub fn client_tls(&self, protocol: Protocol) -> Option<Arc<Tls>> {
        let mode = self.settings.effective_client_tls_mode();
        self.info.tls.as_ref()?.for_clients(mode, protocol)
    }

    /// Serves clients until shutdown.
    pub fn serve_clients(&self, clients: ClientListener) {
        // Not at the start: a process that serves no client, such as a worker, needs no certificate.
        if self.info.tls.is_none() {
            tracing::warn!(
                listener = clients.name,
                "insecure: no certificates were given (tls-dir), so anybody who reaches the ports may read, write and administer"
            );
        }
        let mut routes = clients.routes;
        if let Some(authenticator) = clients.authenticator {
            routes = authenticated(routes, authenticator, clients.challenge);
        }
        if let Some(public) = clients.public_routes {
            routes = routes.merge(public);
        }
        let config = HttpListener {
            name: clients.name,
            listener: clients.listener,
            client_auth: ClientAuth::Disabled,
            origin_policy: self.settings.origin_policy(),
            max_connections: clients.max_connections,
            routes,
        };
        let tls = self.client_tls(Protocol::Http(clients.error_format));
        self.http
            .serve_with(config, tls, clients.is_low_memory, clients.error_format);
    }
}

/// Adapts an authenticator to `AUTH` and `HELLO` on a Redis protocol port.
pub fn password_check(authenticator: Authenticator) -> PasswordCheck {
    Arc::new(move |password| match password {
        Some(password) => authenticator.authenticate(None, password).is_some(),
        None => authenticator.allows_anonymous(),
    })
}
