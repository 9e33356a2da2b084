//! HTTP/2 connections to schedulers. Each carries one transfer at a time, so that a stalled
//! transfer cannot use up the flow control window of another.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::chunks::{CHUNK_BYTES, Chunks};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Pings detect a scheduler that is paused or cut off.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A ping may queue behind a full window of data.
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// The idle connections that are kept for each address.
pub(crate) const MAX_IDLE: usize = 8;

/// An established connection.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

/// Connects to `HOST:PORT`, with TLS if the schedulers use it.
pub type Connector = Arc<dyn Fn(String) -> BoxFuture<'static, Result<Box<dyn Io>>> + Send + Sync>;

type Sender = http2::SendRequest<StreamBody<BoxStream<'static, io::Result<Frame<Bytes>>>>>;

/// A connection pool, which clones share.
#[derive(Clone)]
pub struct ConnectionPool {
    connector: Connector,
    idle: Arc<Mutex<BTreeMap<String, Vec<Sender>>>>,
}

impl ConnectionPool {
    /// An empty pool.
    pub fn new(connector: Connector) -> Self {
        Self {
            connector,
            idle: Arc::default(),
        }
    }

    /// Sends a request whose URI is a path. The connection is reused if the response is read to its end.
    pub async fn send(
        &self,
        address: &str,
        mut request: Request<Chunks>,
    ) -> Result<Response<Chunks>> {
        *request.uri_mut() = format!("http://{address}{}", request.uri()).parse()?;
        let mut sender = match self.take_idle(address) {
            Some(sender) => sender,
            None => self
                .connect(address)
                .await
                .with_context(|| format!("cannot connect to {address}"))?,
        };
        let response = sender
            .send_request(request.map(|body| StreamBody::new(body.map_ok(Frame::data).boxed())));
        let response = response
            .await
            .with_context(|| format!("the request to {address} failed"))?;
        let (pool, address) = (self.clone(), address.to_owned());
        let release = stream::once(async move {
            pool.release(address, sender);
            stream::empty()
        });
        Ok(response.map(|body| {
            body.into_data_stream()
                .map_err(io::Error::other)
                .chain(release.flatten())
                .boxed()
        }))
    }

    fn connect(&self, address: &str) -> BoxFuture<'static, Result<Sender>> {
        let connecting = timeout(CONNECT_TIMEOUT, (self.connector)(address.into()));
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .max_frame_size(CHUNK_BYTES as u32)
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT);
        Box::pin(async move {
            let io = TokioIo::new(connecting.await??);
            let handshake: BoxFuture<'static, _> = Box::pin(builder.handshake(io));
            let (sender, connection) = handshake.await?;
            tokio::spawn(connection);
            Ok(sender)
        })
    }

    fn take_idle(&self, address: &str) -> Option<Sender> {
        let mut idle = self.idle();
        let senders = idle.get_mut(address)?;
        senders.retain(|sender| !sender.is_closed());
        senders.pop()
    }

    fn release(&self, address: String, sender: Sender) {
        let mut idle = self.idle();
        let senders = idle.entry(address).or_default();
        if senders.len() < MAX_IDLE {
            senders.push(sender);
        }
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Sender>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
