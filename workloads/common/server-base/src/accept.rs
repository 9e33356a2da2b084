//! The accept loop of every TCP listener: a connection limit, backoff after errors, the TLS handshake and draining.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::TaskTracker;

use crate::client_memory::{self, Exhausted, Reservation, Use};
use crate::conn::{self, ClientAuth, Conn};
use crate::refusals::{self, Cause};
use crate::tls::Tls;

/// How many connections over the limit are served at once, so that they can be sent an error.
pub(crate) const MAX_OVERFLOW_CONNECTIONS: usize = 64;
/// The delay after a failed accept, for example when file descriptors are exhausted (`EMFILE`).
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// How often a listener that has refused a connection checks whether it is still at its limit.
const LIMIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A connection's place within the listener's limit, and its memory.
type Permit = (OwnedSemaphorePermit, Reservation);

/// A listener's accept loop and its configuration.
pub struct Acceptor {
    /// The listener's name in logs, such as `client`.
    pub name: &'static str,
    /// An open listener.
    pub listener: TcpListener,
    /// The certificates, if the listener uses TLS.
    pub tls: Option<Arc<Tls>>,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// The limit on concurrent connections.
    pub max_connections: usize,
    /// The memory for clients that each connection reserves. One that does not fit is over the limit.
    pub connection_bytes: usize,
    /// Whether a few connections over the limit are served with [`Incoming::is_over_limit`] set. All others are closed.
    pub serves_overflow: bool,
    /// The idle time before TCP keepalive probes start. Without them, a peer that vanishes counts against the limit forever,
    /// unless the protocol has its own timeout.
    pub keepalive: Option<Duration>,
    /// Counts the connections over the limit. Without a counter, those that are closed are logged.
    pub on_over_limit: Option<Box<dyn Fn() + Send + Sync>>,
}

/// An accepted connection, before its TLS handshake.
pub struct Incoming {
    /// The remote address.
    pub from: SocketAddr,
    /// Whether the connection exceeds the limit, and should only be sent an error.
    pub is_over_limit: bool,
    listener: &'static str,
    stream: TcpStream,
    tls: Option<Arc<Tls>>,
    client_auth: ClientAuth,
}

impl Acceptor {
    /// Creates an acceptor that requests no client certificate and closes connections over the limit.
    pub fn new(
        name: &'static str,
        listener: TcpListener,
        tls: Option<Arc<Tls>>,
        max_connections: usize,
    ) -> Self {
        Self {
            name,
            listener,
            tls,
            client_auth: ClientAuth::Disabled,
            max_connections,
            connection_bytes: 0,
            serves_overflow: false,
            keepalive: None,
            on_over_limit: None,
        }
    }

    /// Serves each connection in its own task until `stop` completes, then closes the listener. Returns the tasks that are
    /// still running: wait for them to drain.
    pub async fn run<F: Future<Output = io::Result<()>> + Send + 'static>(
        self,
        stop: impl Future<Output = ()>,
        mut serve: impl FnMut(Incoming) -> F,
    ) -> TaskTracker {
        self.accept_until(stop, |tasks, incoming, permit| {
            let on_end = incoming.on_end(permit);
            tasks.spawn(serve(incoming).map(on_end));
        })
        .await
    }

    /// Like [`Self::run`], with tasks that stay on this thread.
    pub async fn run_local<F: Future<Output = io::Result<()>> + 'static>(
        self,
        stop: impl Future<Output = ()>,
        mut serve: impl FnMut(Incoming) -> F,
    ) -> TaskTracker {
        self.accept_until(stop, |tasks, incoming, permit| {
            let on_end = incoming.on_end(permit);
            tasks.spawn_local(serve(incoming).map(on_end));
        })
        .await
    }

    async fn accept_until(
        self,
        stop: impl Future<Output = ()>,
        mut spawn: impl FnMut(&TaskTracker, Incoming, Permit),
    ) -> TaskTracker {
        let within_limit = Arc::new(Semaphore::new(self.max_connections));
        let overflow = Arc::new(Semaphore::new(match self.serves_overflow {
            true => MAX_OVERFLOW_CONNECTIONS,
            false => 0,
        }));
        let (tasks, mut stop) = (TaskTracker::new(), pin!(stop));
        let mut is_refusing = false;
        loop {
            let incoming = tokio::select! {
                () = &mut stop => break,
                incoming = self.accept() => incoming,
                // A refused client may back off for minutes, while the next would be refused too.
                () = async { tokio::time::sleep(LIMIT_CHECK_INTERVAL).await }, if is_refusing => {
                    is_refusing = within_limit.available_permits() == 0 || self.reserve().is_err();
                    if is_refusing {
                        refusals::prolong(Cause::ConnectionLimit);
                    }
                    continue;
                }
            };
            match (
                Arc::clone(&within_limit).try_acquire_owned(),
                self.reserve(),
            ) {
                (Ok(permit), Ok(reservation)) => {
                    spawn(&tasks, incoming, (permit, reservation));
                    continue;
                }
                (Ok(_), Err(exhausted)) => exhausted.record(),
                (Err(_), _) => record_over_limit(self.name, self.max_connections),
            }
            is_refusing = true;
            if let Some(count) = &self.on_over_limit {
                count();
            }
            if let Ok(permit) = Arc::clone(&overflow).try_acquire_owned() {
                let incoming = Incoming {
                    is_over_limit: true,
                    ..incoming
                };
                spawn(&tasks, incoming, (permit, Reservation::default()));
                // Let the task send its error, or a burst of connections would use up the overflow.
                tokio::task::yield_now().await;
            } else if self.on_over_limit.is_none() {
                tracing::warn!(listener = self.name, from = %incoming.from, limit = self.max_connections, "closed a connection: too many are open");
            }
        }
        tasks.close();
        tasks
    }

    fn reserve(&self) -> Result<Reservation, Exhausted> {
        client_memory::global().try_reserve(Use::Connection, self.connection_bytes)
    }

    /// Waits for the next connection. Cancel-safe.
    async fn accept(&self) -> Incoming {
        let (stream, from) = loop {
            match self.listener.accept().await {
                Ok(accepted) => break accepted,
                Err(error) => {
                    tracing::warn!(listener = self.name, %error, "cannot accept connections");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        };
        // Responses are small, and a client waits for each. These calls fail only on a socket whose first read fails too.
        let _ = stream.set_nodelay(true);
        if let Some(idle) = self.keepalive {
            let _ = set_socket_keepalive(&stream, true);
            let _ = set_tcp_keepidle(&stream, idle);
        }
        Incoming {
            from,
            is_over_limit: false,
            listener: self.name,
            stream,
            tls: self.tls.clone(),
            client_auth: self.client_auth,
        }
    }
}

/// Records a refused connection. An [`Acceptor`] does so itself; this is for a limit that several listeners share.
pub fn record_over_limit(listener: &str, limit: usize) {
    refusals::record(
        Cause::ConnectionLimit,
        format_args!(
            "the {listener} port has reached its limit of {limit} connections; close some, or raise the limit"
        ),
    );
}

impl Incoming {
    /// Holds `permit` until the connection ends, and logs its error. An async block around the connection's future would double
    /// its size.
    fn on_end(&self, permit: Permit) -> impl FnOnce(io::Result<()>) + use<> {
        let (listener, from) = (self.listener, self.from);
        move |ended| {
            drop(permit);
            if let Err(error) = ended {
                tracing::debug!(listener, %from, %error, "connection ended");
            }
        }
    }

    /// The address that the client connected to.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.stream.local_addr()
    }

    /// Performs the TLS handshake, if the listener uses TLS.
    ///
    /// # Errors
    /// The handshake failed or timed out. The failure is logged with its likely cause.
    pub async fn handshake(self) -> io::Result<Conn> {
        let hint = match self.client_auth {
            ClientAuth::Disabled => {
                "this listener speaks TLS; the client must trust ca.crt of tls-dir"
            }
            ClientAuth::Required => {
                "clients of this listener must present a certificate signed by the CA in ca.crt of tls-dir, with an allowed name"
            }
        };
        let conn = conn::accept(self.stream, self.tls.as_ref(), self.client_auth).await;
        conn.inspect_err(|error| {
            tracing::info!(listener = self.listener, from = %self.from, %error, hint, "a TLS handshake failed");
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio_util::sync::CancellationToken;

    use super::*;

    /// Sends whether the connection is over the limit, and keeps it open until the client closes it.
    async fn report_limit(incoming: Incoming) -> io::Result<()> {
        let is_over_limit = incoming.is_over_limit;
        let mut conn = incoming.handshake().await?;
        conn.write_u8(is_over_limit.into()).await?;
        conn.read_u8().await.map(drop)
    }

    #[tokio::test]
    async fn connections_are_limited_and_drained() {
        for (serves_overflow, overflow) in [(false, 0), (true, MAX_OVERFLOW_CONNECTIONS)] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let (stop, refused) = (CancellationToken::new(), Arc::new(AtomicUsize::new(0)));
            let counter = Arc::clone(&refused);
            let acceptor = Acceptor {
                serves_overflow,
                on_over_limit: Some(Box::new(move || {
                    counter.fetch_add(1, Ordering::Relaxed);
                })),
                ..Acceptor::new("test", listener, None, 1)
            };
            let running = tokio::spawn(acceptor.run(stop.clone().cancelled_owned(), report_limit));
            let mut clients = Vec::new();
            let over_limit = std::iter::repeat_n(Some(1), overflow);
            for expected in [Some(0)].into_iter().chain(over_limit).chain([None]) {
                let mut client = TcpStream::connect(address).await.unwrap();
                assert_eq!(client.read_u8().await.ok(), expected);
                clients.push(client);
            }
            assert_eq!(refused.load(Ordering::Relaxed), overflow + 1);
            assert!(refusals::is_recent(Cause::ConnectionLimit));

            stop.cancel();
            let tasks = running.await.unwrap();
            assert!(TcpStream::connect(address).await.is_err());
            assert_eq!(tasks.len(), overflow + 1, "connections outlive the loop");
            drop(clients);
            tasks.wait().await;
        }
    }
}
