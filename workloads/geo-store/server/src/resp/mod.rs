//! The Redis protocol front end. Strings are LWW registers, `INCR` uses PN-counters, sets are OR-sets and hashes are OR-maps.
//!
//! Most commands become a `plan`: requests for the state machine, and a function that turns their results into the reply. The
//! `session` of a connection submits the plans of a pipeline together, so that they share an fsync.

mod client;
mod commands;
mod connection;
mod cursors;
mod hashes;
mod keys;
mod plan;
mod reply;
mod scan;
mod session;
mod sets;
mod strings;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorate_member_runtime::resp::RespListener;
use quorate_resp::{Connection, Limits, PasswordCheck, ServerInfo};
use quorate_server_base::tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::handle::Handle;
use client::Client;
use cursors::Cursors;
use session::Session;

const SERVER: ServerInfo = ServerInfo {
    name: "quorate-geo-store",
    version: env!("CARGO_PKG_VERSION"),
};

/// The state that all Redis connections share.
pub struct Server {
    handle: Handle,
    password: Option<PasswordCheck>,
    cursors: Arc<Cursors>,
    last_client_id: i64,
}

impl Server {
    /// Creates the server. With a password, clients must send `AUTH` first.
    pub fn new(handle: Handle, password: Option<PasswordCheck>) -> Self {
        Self {
            handle,
            password,
            cursors: Arc::default(),
            last_client_id: 0,
        }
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
        let cursors = Arc::clone(&self.cursors);
        Session::new(Client::new(connection, self.handle.clone(), cursors))
    }
}
