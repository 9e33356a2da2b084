//! Connections that are not HTTP: so many at a time, and when the member stops they end before it does.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// After an accept that failed (no file descriptors, say) the next try waits.
const PAUSE: Duration = Duration::from_millis(100);
/// Whoever is silent for so long is asked whether he is still there.
const SILENCE: Duration = Duration::from_secs(15);

/// Serves each connection, until `stop`, and returns when all have ended. It is told whether there is room for one more.
pub async fn accept<F>(
    listener: TcpListener,
    most: usize,
    stop: CancellationToken,
    serve: impl Fn(TcpStream, bool) -> F,
) where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let (places, open) = (Arc::new(Semaphore::new(most)), TaskTracker::new());
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        if let Err(error) = prepare(&stream) {
            tracing::debug!(%from, %error, "connection ended");
            continue;
        }
        let place = Arc::clone(&places).try_acquire_owned();
        let served = serve(stream, place.is_ok());
        open.spawn(async move {
            if let Err(error) = served.await {
                tracing::debug!(%from, %error, "connection ended");
            }
            drop(place);
        });
    }
    drop(listener);
    open.close();
    open.wait().await;
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    // Replies are small and a client waits for each.
    stream.set_nodelay(true)?;
    // Who gave his end up while he was cut off could not say so, and would keep his place for ever.
    set_socket_keepalive(stream, true)?;
    Ok(set_tcp_keepidle(stream, SILENCE)?)
}
