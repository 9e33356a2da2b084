//! HTTP/2 connections to a scheduler, and the generated gRPC service.

use std::time::Duration;

use axum::body::Body;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use quorate_server_base::conn::Conn;

include!(concat!(env!("OUT_DIR"), "/quorate.jobqueue.v1.rs"));

/// The limit on a gRPC message.
pub(crate) const MAX_MESSAGE_BYTES: usize = 16 << 20;
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Pings detect a scheduler that is paused or cut off.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// What a scheduler buffers of a response that it relays to a slow client.
const STREAM_WINDOW: u32 = 64 << 10;

pub(crate) type Sender = http2::SendRequest<Body>;

/// Starts HTTP/2 on a connection, which closes with its last sender.
pub(crate) async fn handshake(conn: Conn) -> hyper::Result<Sender> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL);
    let (sender, connection) = builder.handshake(TokioIo::new(conn)).await?;
    tokio::spawn(connection);
    Ok(sender)
}
