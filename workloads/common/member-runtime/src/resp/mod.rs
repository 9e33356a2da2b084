//! A Redis protocol listener: the connection limit, TLS, the memory for clients and the drain. The kind executes the commands.

mod buffer_size;
mod connection;
mod handler;
mod request_memory;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use quorate_resp::Limits;
use quorate_server_base::accept::{Acceptor, Incoming};
use quorate_server_base::client_memory;
use quorate_server_base::tls::Tls;
use quorate_server_base::write_timeout::WriteTimeout;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

pub use buffer_size::CONNECTION_BYTES;
use connection::Connection;
pub use handler::Handler;
use request_memory::ExcessLock;

/// A connection is closed if the client reads no replies for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Idle time before TCP keepalive probes start.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// A listener and its configuration.
pub struct RespListener {
    /// An open listener.
    pub listener: TcpListener,
    /// The certificates, if clients speak TLS.
    pub tls: Option<Arc<Tls>>,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    /// The request limits of a new connection.
    pub limits: Limits,
}

impl RespListener {
    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve<H: Handler>(self, stop: CancellationToken, mut handler: impl FnMut() -> H) {
        let acceptor = Acceptor {
            serves_overflow: true,
            connection_bytes: CONNECTION_BYTES,
            keepalive: Some(KEEPALIVE),
            ..Acceptor::new("redis", self.listener, self.tls, self.max_connections)
        };
        let limits = self.limits;
        let excess_lock = ExcessLock::default();
        let serve = |incoming: Incoming| {
            let (handler, stop) = (handler(), stop.clone());
            let excess_lock = Arc::clone(&excess_lock);
            async move {
                let is_over_limit = incoming.is_over_limit;
                let mut stream = WriteTimeout::new(incoming.handshake().await?, WRITE_TIMEOUT);
                if is_over_limit {
                    stream
                        .write_all(b"-ERR max number of clients reached\r\n")
                        .await?;
                    return stream.shutdown().await;
                }
                let memory = client_memory::global();
                let connection = Connection::new(stream, handler, memory, excess_lock);
                connection.run(limits, stop).await
            }
        };
        acceptor.run(stop.cancelled(), serve).await.wait().await;
    }
}
