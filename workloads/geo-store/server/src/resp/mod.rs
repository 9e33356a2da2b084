//! The Redis protocol front end. It keeps each connection's state, and sends its commands to the
//! core's `redis` module in pipelines, which share an fsync.

mod blocked;
mod client;
mod connection;
mod info;
mod script_cache;
mod scripts;
mod session;
mod stats;
mod subscriber;
#[cfg(test)]
mod tests;
mod transaction;
mod turns;
#[cfg(test)]
mod waiting_tests;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_member_runtime::resp::RespListener;
use quorate_resp::{Connection, Limits, PasswordCheck, ServerInfo};
use quorate_server_base::tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;
use client::{Client, Resources};
use session::Session;

const SERVER: ServerInfo = ServerInfo {
    name: "quorate-geo-store",
    version: env!("CARGO_PKG_VERSION"),
};

/// The state that all Redis connections share.
pub struct Server {
    handle: Handle,
    password: Option<PasswordCheck>,
    resources: Arc<Resources>,
    is_strict: bool,
}

impl Server {
    /// Creates the server. With a password, clients must send `AUTH` first.
    pub fn new(handle: Handle, password: Option<PasswordCheck>) -> Self {
        Self {
            handle,
            password,
            resources: Arc::default(),
            is_strict: false,
        }
    }

    /// Sets whether what cannot run isolated is refused, instead of running key by key.
    #[must_use]
    pub fn with_strict_isolation(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve(
        self,
        listener: TcpListener,
        tls: Option<Arc<Tls>>,
        max_connections: usize,
        stop: CancellationToken,
    ) {
        let stats = &self.resources.stats;
        stats.max_clients.store(max_connections as u64, Relaxed);
        let listener = RespListener {
            listener,
            tls,
            max_connections,
            // The session raises them after authentication.
            limits: Limits::UNAUTHENTICATED,
        };
        listener.serve(stop, move || self.session()).await;
    }

    fn session(&self) -> Session {
        let mut connection = Connection::new(SERVER, self.password.clone());
        let earlier = self.resources.stats.connections.fetch_add(1, Relaxed);
        connection.id = Some(earlier as i64 + 1);
        let resources = Arc::clone(&self.resources);
        Session::new(Client {
            is_strict: self.is_strict,
            ..Client::new(connection, self.handle.clone(), resources)
        })
    }
}
