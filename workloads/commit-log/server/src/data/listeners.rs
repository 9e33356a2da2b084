//! Accepts Kafka clients on the internal and the external listener. Both have the same TLS and authentication settings.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_commit_log_core::Identity;
use quorate_member_runtime::{Acceptor, Incoming};
use quorate_server_base::accept::record_over_limit;
use quorate_server_base::client_tls::ClientTls;
use quorate_server_base::conn::Conn;
use quorate_server_base::tls::Tls;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::connection;
use super::principal::principal;
use super::shard::Shard;

/// Load balancers drop idle connections silently, and those would count against the limit forever.
const KEEPALIVE: Duration = Duration::from_secs(60);
/// The memory of a connection's task, session and idle buffer.
const CONNECTION_BYTES: usize = 3 << 10;
/// The same with the state and the buffers of TLS.
const TLS_CONNECTION_BYTES: usize = 12 << 10;

/// What the connections of both listeners share.
pub struct Listeners {
    pub shard: Rc<RefCell<Shard>>,
    /// TLS without client certificates.
    pub tls: Option<Arc<Tls>>,
    pub client_tls: Option<ClientTls>,
    /// One permit per connection.
    pub permits: Semaphore,
    pub max_request_bytes: usize,
    /// Makes the connections finish their requests and close.
    pub closing: CancellationToken,
}

impl Listeners {
    /// Accepts connections until `stop`. The returned future waits for those that are still open.
    pub async fn accept(
        self: Rc<Self>,
        internal: TcpListener,
        external: Option<TcpListener>,
        stop: &CancellationToken,
    ) -> impl Future<Output = ()> + use<> {
        let connection_bytes = if self.tls.is_some() || self.client_tls.is_some() {
            TLS_CONNECTION_BYTES
        } else {
            CONNECTION_BYTES
        };
        let run = |name, listener, is_external| {
            let (this, refused) = (
                Rc::clone(&self),
                self.shard.borrow().metrics.refused.clone(),
            );
            let limit = self.permits.available_permits();
            let acceptor = Acceptor {
                keepalive: Some(KEEPALIVE),
                connection_bytes,
                on_over_limit: Some(Box::new(move || refused.inc())),
                ..Acceptor::new(name, listener, self.tls.clone(), limit)
            };
            acceptor.run_local(stop.cancelled(), move |incoming| {
                Rc::clone(&this).serve(incoming, is_external, limit)
            })
        };
        let external = external.map(|listener| run("external", listener, true));
        let (internal, external) = tokio::join!(run("client", internal, false), async {
            Some(external?.await)
        });
        async move {
            for connections in external.iter().chain([&internal]) {
                connections.wait().await;
            }
        }
    }

    async fn serve(
        self: Rc<Self>,
        incoming: Incoming,
        is_external: bool,
        limit: usize,
    ) -> io::Result<()> {
        let (shard, stop) = (&self.shard, &self.closing);
        let Ok(_permit) = self.permits.try_acquire() else {
            shard.borrow().metrics.refused.inc();
            record_over_limit("client", limit);
            return Ok(());
        };
        // Metadata without this broker would leave the client with no address to retry.
        if is_external && shard.borrow().broker.external_address().is_none() {
            return Err(io::Error::other("the broker has no external address yet"));
        }
        let from = incoming.from;
        // Boxed, or every connection's task would keep the space of the TLS handshake's state.
        let handshake = Box::pin(async {
            match (incoming.handshake().await?, &self.client_tls) {
                (Conn::Left(tcp), Some(tls)) => tls
                    .accept(tcp)
                    .await
                    .inspect_err(|error| tracing::info!(%from, %error, "a TLS handshake failed")),
                (conn, _) => Ok((conn, None)),
            }
        });
        let (conn, subject) = tokio::select! {
            conn = handshake => conn?,
            () = stop.cancelled() => return Ok(()),
        };
        let user = subject.as_ref().map(principal);
        let alias = subject
            .map(|it| it.to_string())
            .filter(|it| user.as_ref() != Some(it));
        let (client, outbox) = shard.borrow_mut().connect(
            Identity {
                user,
                alias,
                is_broker: false,
                host: from.ip().to_string(),
            },
            matches!(conn, Conn::Right(_)),
        );
        if is_external {
            shard.borrow_mut().broker.mark_external(client);
        }
        let served = connection::serve(
            shard,
            conn,
            (client, &*outbox),
            self.max_request_bytes,
            stop,
        )
        .await;
        if shard.borrow().broker.has_failed_authentication(client) {
            shard.borrow().metrics.authentication_failures.inc();
            tracing::info!(%from, "a client failed to authenticate");
        }
        shard.borrow_mut().disconnect(client);
        match served {
            // Log the reason visibly, because the client gets none.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::info!(%from, %error, "a connection was closed");
                Ok(())
            }
            served => served,
        }
    }
}
