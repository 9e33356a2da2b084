//! Connections to the ports of pods: TCP under `quorate up`, and port-forwards on Kubernetes.

mod tunnel;

use std::fmt::Display;
use std::io;
use std::time::Duration;

use futures::{SinkExt, TryStreamExt, future};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Bytes;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::error::causes;
use crate::{ClientError, Member, ResourceClient};
use tunnel::Tunnel;

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Below the idle timeout of common load balancers in front of an API server.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// A bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> ByteStream for T {}

/// A connection to a port of a pod.
pub type MemberStream = Box<dyn ByteStream>;

impl ResourceClient {
    /// Connects to a port. On Kubernetes, each connection is its own port-forward to the pod of
    /// that name, and a closed port is reported by the first read.
    pub async fn open(&self, member: &Member, port: u16) -> Result<MemberStream, ClientError> {
        let opened = timeout(OPEN_TIMEOUT, async {
            match self.kube() {
                Some(kube) => self.port_forward(kube, member, port).await,
                None => connect(member, port)
                    .await
                    .map_err(|error| port_error(member, port, error)),
            }
        });
        let opened = opened.await;
        opened.map_err(|_| port_error(member, port, "the connection timed out"))?
    }

    /// Fails only if the user may not connect to this pod.
    pub async fn check_port_forward(&self, member: &Member) -> Result<(), ClientError> {
        let Some(port) = member.port("health").filter(|_| self.kube().is_some()) else {
            return Ok(());
        };
        match self.open(member, port).await {
            Err(
                error @ ClientError::Refused {
                    code: 401 | 403, ..
                },
            ) => Err(error),
            _ => Ok(()),
        }
    }

    /// The body of a successful response to a GET in plain HTTP/1.1.
    pub async fn http_get(
        &self,
        member: &Member,
        port: u16,
        path: &str,
    ) -> Result<Bytes, ClientError> {
        let stream = self.open(member, port).await?;
        timeout(RESPONSE_TIMEOUT, get(stream, path))
            .await
            .unwrap_or_else(|_| Err("the request timed out".into()))
            .map_err(|error| port_error(member, port, error))
    }

    async fn port_forward(
        &self,
        kube: &kube::Client,
        member: &Member,
        port: u16,
    ) -> Result<MemberStream, ClientError> {
        let namespace = &member.namespace;
        let request = kube::core::Request::new(format!("/api/v1/namespaces/{namespace}/pods"))
            .portforward(&member.name, &[port])
            .map_err(|error| port_error(member, port, error))?;
        // A WebSocket upgrade is a GET. Newer API servers also check `create`, as for kubectl.
        let socket = kube
            .connect(request)
            .await
            .map_err(|error| {
                self.kube_error(error, "get and create", "pods/portforward", namespace)
            })?
            .into_stream()
            .try_filter(|message| future::ready(message.is_binary()))
            .map_ok(|message| message.into_data())
            .map_err(io::Error::other)
            .sink_map_err(io::Error::other)
            .with(|frame: Vec<u8>| future::ok::<_, io::Error>(frame.into()));
        let (sink, frames) = futures::StreamExt::split(socket);
        Ok(Box::new(Tunnel::start(sink, frames, KEEPALIVE_INTERVAL)))
    }
}

async fn connect(member: &Member, port: u16) -> io::Result<MemberStream> {
    let ip = member
        .ip
        .ok_or_else(|| io::Error::other("the pod is not running"))?;
    let stream = TcpStream::connect((ip, port)).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

async fn get(stream: MemberStream, path: &str) -> Result<Bytes, String> {
    let cause = |error: hyper::Error| causes(&error).last().unwrap_or(&error).to_string();
    let request = hyper::Request::get(path)
        .header("host", "localhost")
        .body(Empty::<Bytes>::new())
        .map_err(|error| error.to_string())?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(cause)?;
    tokio::spawn(connection);
    let response = sender.send_request(request).await.map_err(cause)?;
    if !response.status().is_success() {
        return Err(format!("GET {path} returned {}", response.status()));
    }
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES);
    Ok(body
        .collect()
        .await
        .map_err(|error| error.to_string())?
        .to_bytes())
}

fn port_error(member: &Member, port: u16, cause: impl Display) -> ClientError {
    ClientError::Connection(format!("pod {}, port {port}: {cause}", member.name))
}
