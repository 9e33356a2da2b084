//! A Redis protocol listener: the connection limit, TLS, the memory budgets and the drain. The kind executes the commands.

mod connection;
mod handler;
mod reply_budget;
mod request_budget;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use quorate_resp::Limits;
use quorate_server_base::accept::{Acceptor, Incoming};
use quorate_server_base::tls::Tls;
use quorate_server_base::write_timeout::WriteTimeout;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use connection::Connection;
pub use handler::Handler;
pub use reply_budget::{ReplyBudget, ReplyCharge};
use request_budget::{RequestBudget, Reservation};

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
    /// Counts the unsent replies. A kind whose replies can be large runs no command while it is exhausted.
    pub replies: ReplyBudget,
}

impl RespListener {
    /// Accepts connections until `stop`, then finishes the pending replies.
    pub async fn serve<H: Handler>(self, stop: CancellationToken, mut handler: impl FnMut() -> H) {
        let acceptor = Acceptor {
            serves_overflow: true,
            keepalive: Some(KEEPALIVE),
            ..Acceptor::new("redis", self.listener, self.tls, self.max_connections)
        };
        let limits = self.limits;
        let requests = Arc::<RequestBudget>::default();
        let serve = |incoming: Incoming| {
            let (handler, stop) = (handler(), stop.clone());
            let reservation = Reservation::new(Arc::clone(&requests));
            let replies = self.replies.clone();
            async move {
                let is_over_limit = incoming.is_over_limit;
                let mut stream = WriteTimeout::new(incoming.handshake().await?, WRITE_TIMEOUT);
                if is_over_limit {
                    stream
                        .write_all(b"-ERR max number of clients reached\r\n")
                        .await?;
                    return stream.shutdown().await;
                }
                let connection = Connection {
                    stream,
                    handler,
                    reservation,
                    replies,
                };
                connection.run(limits, stop).await
            }
        };
        acceptor.run(stop.cancelled(), serve).await.wait().await;
    }
}
