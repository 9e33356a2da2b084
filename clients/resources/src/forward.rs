//! Connections to the ports of pods: TCP under `quorate up`, and port-forwards on Kubernetes.

mod tunnel;

use std::fmt::Display;
use std::io;
use std::time::Duration;

use futures::{SinkExt, TryStreamExt, future};
use http::{Request, Response};
use hyper::body::Bytes;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::http_pool::HttpConnection;
use crate::{ClientError, Member, MemberStream, ResourceClient};
use tunnel::Tunnel;

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Below the idle timeout of common load balancers in front of an API server.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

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
        let request = Request::get(path).body(Bytes::new());
        let request = request.map_err(|error| port_error(member, port, error))?;
        let response = self
            .http_send(member, port, &request, self.open(member, port))
            .await?;
        if !response.status().is_success() {
            let cause = format!("GET {path} returned {}", response.status());
            return Err(port_error(member, port, cause));
        }
        Ok(response.into_body())
    }

    /// Sends a request that is safe to repeat in HTTP/1.1, and reads the response, whatever its
    /// status. It reuses an idle connection to that port, and otherwise awaits `connect`.
    pub async fn http_send(
        &self,
        member: &Member,
        port: u16,
        request: &Request<Bytes>,
        connect: impl Future<Output = Result<MemberStream, ClientError>>,
    ) -> Result<Response<Bytes>, ClientError> {
        let timed_out = |_| port_error(member, port, "the request timed out");
        if let Some(mut idle) = self.http_pool.take(member, port) {
            let result = timeout(RESPONSE_TIMEOUT, idle.send(request)).await;
            // The member may have closed the connection meanwhile, so an error proves nothing.
            if let Ok(response) = result.map_err(timed_out)? {
                self.http_pool.put(member, port, idle);
                return Ok(response);
            }
        }
        let failed = |cause| port_error(member, port, cause);
        let mut connection = HttpConnection::start(connect.await?)
            .await
            .map_err(failed)?;
        let result = timeout(RESPONSE_TIMEOUT, connection.send(request)).await;
        let response = result.map_err(timed_out)?.map_err(failed)?;
        self.http_pool.put(member, port, connection);
        Ok(response)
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

fn port_error(member: &Member, port: u16, cause: impl Display) -> ClientError {
    ClientError::Connection(format!("pod {}, port {port}: {cause}", member.name))
}
