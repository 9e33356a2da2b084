//! One HTTP/1.1 or HTTP/2 connection.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::message::collect;

/// The sending half of a connection. It adds no headers and never reconnects.
pub enum Connection {
    /// One request at a time. Requests need a `Host` header.
    Http1(http1::SendRequest<Full<Bytes>>),
    /// Multiplexed. Requests need an absolute URI.
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl Connection {
    /// Connects to `HOST:PORT` without TLS.
    pub async fn open(address: &str, is_http2: bool) -> Result<Self> {
        let stream = TcpStream::connect(address).await;
        let stream = stream.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        Self::handshake(stream, is_http2).await
    }

    /// Starts HTTP on an established stream.
    pub async fn handshake(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        is_http2: bool,
    ) -> Result<Self> {
        let stream = TokioIo::new(stream);
        if is_http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
            tokio::spawn(connection);
            return Ok(Self::Http2(sender));
        }
        let (sender, connection) = http1::handshake(stream).await?;
        tokio::spawn(connection);
        Ok(Self::Http1(sender))
    }

    /// Another sender on the same connection, if the protocol allows that.
    pub fn share(&self) -> Option<Self> {
        match self {
            Self::Http1(_) => None,
            Self::Http2(sender) => Some(Self::Http2(sender.clone())),
        }
    }

    /// Sends a request and reads the response. Trailers, such as `grpc-status`, appear as headers.
    pub async fn send(&mut self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let request = request.map(Full::new);
        let response = match self {
            Self::Http1(sender) => {
                sender.ready().await?;
                sender.send_request(request).await?
            }
            Self::Http2(sender) => sender.send_request(request).await?,
        };
        collect(response).await
    }
}
