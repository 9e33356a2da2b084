//! Serves inbound connections from other members.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use quorate_node::conn::{ClientAuth, Conn};
use quorate_node::tls::Tls;
use quorate_node::write_timeout::WriteTimeout;
use quorate_rate_limiter_core::ring::{DecideResponse, Message};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::codec::Framed;
use tokio_util::sync::CancellationToken;

use super::{Peers, codec, non_voter};

/// How long a new connection has to send its cluster ID.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection fails if a write makes no progress for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves one peer connection.
pub async fn serve_connection(
    peers: Arc<Peers>,
    tls: Option<Arc<Tls>>,
    cluster: Arc<str>,
    stream: TcpStream,
    stop: CancellationToken,
) -> io::Result<()> {
    let conn = Conn::accept(stream, tls.as_ref(), ClientAuth::Required).await?;
    let mut frames = Framed::new(WriteTimeout::new(conn, WRITE_TIMEOUT), codec());
    let greeting = timeout(HANDSHAKE_TIMEOUT, frames.next()).await?;
    let greeting = greeting.ok_or(io::ErrorKind::UnexpectedEof)??;
    if greeting != cluster.as_bytes() {
        return Err(io::Error::other("the peer belongs to another cluster"));
    }
    loop {
        let frame = tokio::select! {
            () = stop.cancelled() => return Ok(()),
            frame = frames.next() => frame,
        };
        let Some(frame) = frame else {
            return Ok(());
        };
        let frame = frame?;
        if frame.first() == Some(&non_voter::KIND) {
            frames.send(peers.serve_forwarded(&frame).await?).await?;
            continue;
        }
        match Message::decode(&frame).map_err(io::Error::other)? {
            Message::Notification(notification) => peers.on_notification(notification),
            Message::Request(request) => {
                let response = DecideResponse {
                    number: request.number,
                    results: peers.decide_as_owner(
                        &request.debits,
                        request.mode,
                        Some(request.version),
                    ),
                };
                frames.feed(Bytes::from(response.encode())).await?;
            }
        }
        // Flush once per batch of pipelined requests.
        if frames.read_buffer().is_empty() {
            SinkExt::<Bytes>::flush(&mut frames).await?;
        }
    }
}
