//! Serves inbound connections from other members.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use quorate_node::conn::{Conn, Demand};
use quorate_node::stall::Impatient;
use quorate_node::tls::Tls;
use quorate_rate_limiter_core::ring::{Answer, Message};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::codec::Framed;
use tokio_util::sync::CancellationToken;

use super::{Peers, codec, petition};

/// How long a new connection has to send its cluster ID.
const GREETING: Duration = Duration::from_secs(5);
/// A connection fails if a write makes no progress for this long.
const STALL: Duration = Duration::from_secs(5);

/// Serves one peer connection.
pub async fn answer(
    peers: Arc<Peers>,
    tls: Option<Arc<Tls>>,
    cluster: Arc<str>,
    stream: TcpStream,
    stop: CancellationToken,
) -> io::Result<()> {
    let conn = Conn::accept(stream, tls.as_ref(), Demand::Certificate).await?;
    let mut frames = Framed::new(Impatient::new(conn, STALL), codec());
    let greeting = timeout(GREETING, frames.next()).await?;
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
        if frame.first() == Some(&petition::KIND) {
            frames.send(peers.answer_petition(&frame).await?).await?;
            continue;
        }
        match Message::decode(&frame).map_err(io::Error::other)? {
            Message::Notice(notice) => peers.hear(notice),
            Message::Question(question) => {
                let answer = Answer {
                    number: question.number,
                    findings: peers.decide_as_owner(
                        &question.claims,
                        question.purpose,
                        Some(question.version),
                    ),
                };
                frames.feed(Bytes::from(answer.encode())).await?;
            }
        }
        // Flush once per batch of pipelined requests.
        if frames.read_buffer().is_empty() {
            SinkExt::<Bytes>::flush(&mut frames).await?;
        }
    }
}
