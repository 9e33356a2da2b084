//! Accept loop for the non-HTTP listeners, with a connection limit and graceful shutdown.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The delay after a failed accept, for example when file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Idle time before TCP keepalive probes start.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);

/// Accepts connections until `stop`, then waits for them to end. `serve` is told whether a connection is within the limit.
pub async fn accept<F>(
    listener: TcpListener,
    max_connections: usize,
    stop: CancellationToken,
    serve: impl Fn(TcpStream, bool) -> F,
) where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let (permits, open) = (
        Arc::new(Semaphore::new(max_connections)),
        TaskTracker::new(),
    );
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        if let Err(error) = prepare(&stream) {
            tracing::debug!(%from, %error, "connection ended");
            continue;
        }
        let permit = Arc::clone(&permits).try_acquire_owned();
        let served = serve(stream, permit.is_ok());
        open.spawn(async move {
            if let Err(error) = served.await {
                tracing::debug!(%from, %error, "connection ended");
            }
            drop(permit);
        });
    }
    drop(listener);
    open.close();
    open.wait().await;
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    // Replies are small and a client waits for each.
    stream.set_nodelay(true)?;
    // A peer that closed during a partition would otherwise hold its permit forever.
    set_socket_keepalive(stream, true)?;
    Ok(set_tcp_keepidle(stream, KEEPALIVE_IDLE)?)
}
