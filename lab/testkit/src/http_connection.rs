//! One plain HTTP connection for a benchmark's client. Its futures are boxed, so that hyper's generic code is compiled in this
//! crate, which the `fast` profile optimises.

use std::pin::Pin;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// The sending half of a connection.
pub enum HttpConnection {
    /// One request at a time.
    Http1(http1::SendRequest<Full<Bytes>>),
    /// Clones of the sender share the connection.
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl HttpConnection {
    /// Connects to `HOST:PORT`.
    pub fn open(address: &str, is_http2: bool) -> Boxed<'_, Self> {
        Box::pin(async move {
            let stream = TcpStream::connect(address)
                .await
                .with_context(|| format!("cannot connect to {address}"))?;
            stream.set_nodelay(true)?;
            if is_http2 {
                let (sender, connection) =
                    http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                return Ok(Self::Http2(sender));
            }
            let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(connection);
            Ok(Self::Http1(sender))
        })
    }

    /// Another sender on the same connection, if the protocol allows that.
    pub fn share(&self) -> Option<Self> {
        match self {
            Self::Http1(_) => None,
            Self::Http2(sender) => Some(Self::Http2(sender.clone())),
        }
    }

    /// Sends a request and reads the response. Returns its status and trailers.
    pub fn send<'a>(
        &'a mut self,
        method: http::Method,
        uri: &'a str,
        headers: &'a [(&str, &str)],
        body: Bytes,
    ) -> Boxed<'a, (StatusCode, Option<HeaderMap>)> {
        Box::pin(async move {
            let request = Request::builder().method(method).uri(uri);
            let request = headers
                .iter()
                .fold(request, |request, (name, value)| {
                    request.header(*name, *value)
                })
                .body(Full::new(body))?;
            let response = match self {
                Self::Http1(sender) => {
                    sender.ready().await?;
                    sender.send_request(request).await?
                }
                Self::Http2(sender) => sender.send_request(request).await?,
            };
            Ok((
                response.status(),
                response.collect().await?.trailers().cloned(),
            ))
        })
    }
}
