//! The Redis protocol front end. It keeps each connection's state, and sends its commands to the
//! core's `redis` module in pipelines, which share an fsync.

mod client;
mod connection;
mod script_cache;
mod scripts;
mod session;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;

use quorate_member_runtime::resp::RespListener;
use quorate_resp::{Connection, Limits, PasswordCheck, ServerInfo};
use quorate_server_base::tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;
use client::{Client, Resources};
use session::Session;

type Result<T = ()> = std::result::Result<T, quorate_geo_store_core::redis::Failure>;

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
    last_client_id: i64,
}

impl Server {
    /// Creates the server. With a password, clients must send `AUTH` first.
    pub fn new(handle: Handle, password: Option<PasswordCheck>) -> Self {
        Self {
            handle,
            password,
            resources: Arc::default(),
            is_strict: false,
            last_client_id: 0,
        }
    }

    /// Sets whether what cannot run isolated is refused, instead of running key by key.
    #[must_use]
    pub fn with_strict_isolation(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve(
        mut self,
        listener: TcpListener,
        tls: Option<Arc<Tls>>,
        max_connections: usize,
        stop: CancellationToken,
    ) {
        let listener = RespListener {
            listener,
            tls,
            max_connections,
            // The session raises them after authentication.
            limits: Limits::UNAUTHENTICATED,
        };
        listener.serve(stop, move || self.session()).await;
    }

    fn session(&mut self) -> Session {
        let mut connection = Connection::new(SERVER, self.password.clone());
        self.last_client_id += 1;
        connection.id = Some(self.last_client_id);
        let resources = Arc::clone(&self.resources);
        Session::new(Client {
            is_strict: self.is_strict,
            ..Client::new(connection, self.handle.clone(), resources)
        })
    }
}
