//! Forwards client connections to the primary, in mode Replicated. The client Service therefore
//! follows a failover without the operator or the API server.
//!
//! Bytes pass unchanged, so TLS and authentication end at the primary. The target is its Sentinel
//! port, which never forwards: members that disagree about the primary cannot form a loop.

use std::io;
use std::pin::pin;
use std::time::Duration;

use quorate_cache_core::cluster::Endpoint;
use quorate_server_base::conn::Conn;
use quorate_server_base::dial::Dialler;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::primary_tracker::{FAILOVER_TIMEOUT, PrimaryLocation};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How long the replies in flight may take once a connection has to end.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
const BUFFER_BYTES: usize = 32 << 10;

#[derive(Clone)]
pub struct Forwarder {
    /// It has no certificates.
    pub dialler: Dialler,
    pub location: watch::Receiver<PrimaryLocation>,
    /// Cancelled when the member stops serving.
    pub stop: CancellationToken,
}

/// A connection to the primary.
pub struct Upstream {
    stream: TcpStream,
    location: PrimaryLocation,
}

impl Forwarder {
    /// Waits for a primary and connects to it. `None` if it is this member.
    ///
    /// # Errors
    /// There was none in time, or this member stops.
    pub async fn connect(&self) -> io::Result<Option<Upstream>> {
        let attempts = timeout(FAILOVER_TIMEOUT, self.retry_until_connected());
        let connected = self.stop.run_until_cancelled(attempts).await;
        Ok(connected.ok_or(io::ErrorKind::Interrupted)??)
    }

    async fn retry_until_connected(&self) -> Option<Upstream> {
        loop {
            let location = self.location.borrow().clone();
            match &location {
                PrimaryLocation::Local => return None,
                PrimaryLocation::Remote(primary) => match self.dial(primary).await {
                    Ok(stream) => return Some(Upstream { stream, location }),
                    Err(error) => tracing::debug!(%error, "cannot connect to the primary"),
                },
                PrimaryLocation::Unknown => {}
            }
            tokio::select! {
                () = self.moved_from(&location) => {}
                () = sleep(RETRY_INTERVAL) => {}
            }
        }
    }

    async fn dial(&self, primary: &Endpoint) -> io::Result<TcpStream> {
        let address = format!("{}:{}", primary.host, primary.client);
        let conn = self.dialler.dial(&address).await;
        conn.map(into_tcp).map_err(io::Error::other)
    }

    async fn moved_from(&self, old: &PrimaryLocation) {
        let mut location = self.location.clone();
        if location.wait_for(|new| new != old).await.is_err() {
            std::future::pending().await
        }
    }

    /// Relays until the primary closes the connection, is replaced, or this member stops.
    pub async fn relay(&self, mut client: TcpStream, mut upstream: Upstream) -> io::Result<()> {
        let (requests, mut to_client) = client.split();
        let (replies, mut to_primary) = upstream.stream.split();
        let mut replying = pin!(copy(replies, &mut to_client));
        let requesting = async {
            // The primary may have replied with an error before it stopped reading.
            if let Err(error) = copy(requests, &mut to_primary).await {
                tracing::debug!(%error, "cannot forward requests");
            }
            // This fails only if the connection is gone, which `replying` then reports.
            let _ = to_primary.shutdown().await;
            std::future::pending::<()>().await
        };
        tokio::select! {
            ended = &mut replying => return ended,
            () = requesting => {}
            // A primary that hangs or is cut off closes nothing itself.
            () = self.moved_from(&upstream.location) => {}
            () = self.stop.cancelled() => {}
        }
        // A reply may hold an element that was popped, and would be lost with it.
        to_primary.shutdown().await?;
        timeout(DRAIN_TIMEOUT, replying).await?
    }
}

/// The socket of a connection that was made without certificates.
pub fn into_tcp(conn: Conn) -> TcpStream {
    match conn {
        Conn::Left(stream) => stream,
        Conn::Right(_) => unreachable!("forwarded connections are not decrypted"),
    }
}

/// Copies until the end of the input. Unlike `tokio::io::copy`, it holds no buffer while idle.
async fn copy(from: ReadHalf<'_>, to: &mut WriteHalf<'_>) -> io::Result<()> {
    loop {
        from.readable().await?;
        let mut buffer = Vec::with_capacity(BUFFER_BYTES);
        match from.try_read_buf(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(_) => to.write_all(&buffer).await?,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}
