//! The loopback listeners of one protocol: one for the resource, and one for each member.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use tokio::net::{TcpListener, TcpStream};

use super::profile::{LOOPBACK, Protocol, Service};
use super::upstream::{Route, Upstream};
use super::{http_proxy, kafka, resp, socket_owner};

const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A listener stays open after its member is removed. Otherwise another user could bind the port,
/// and receive the password of a client that still knows it.
pub(super) struct Listeners {
    pub service: Service,
    upstream: Arc<Upstream>,
    ports: Mutex<HashMap<Route, u16>>,
}

impl Listeners {
    pub fn new(service: Service, upstream: Arc<Upstream>) -> Arc<Self> {
        Arc::new(Self {
            service,
            upstream,
            ports: Mutex::default(),
        })
    }

    /// The local port of a route. The first call binds `port`, or a free port if that is 0.
    pub fn listen(self: &Arc<Self>, route: Route, port: u16) -> Result<u16> {
        let mut ports = self.ports.lock().expect("not poisoned");
        if let Some(port) = ports.get(&route) {
            return Ok(*port);
        }
        let listener = std::net::TcpListener::bind((LOOPBACK, port))
            .with_context(|| format!("cannot listen on {LOOPBACK}:{port}"))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        tokio::spawn(
            self.clone()
                .accept(TcpListener::from_std(listener)?, route.clone()),
        );
        ports.insert(route, port);
        Ok(port)
    }

    async fn accept(self: Arc<Self>, listener: TcpListener, route: Route) {
        loop {
            match listener.accept().await {
                Ok((client, _)) => {
                    let (this, route) = (self.clone(), route.clone());
                    tokio::spawn(async move {
                        if let Err(error) = this.clone().serve(client, route).await
                            && !is_disconnect(&error)
                        {
                            this.upstream.warn(&error);
                        }
                    });
                }
                Err(error) => {
                    self.upstream
                        .warn(&anyhow!("cannot accept a connection: {error}"));
                    tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
                }
            }
        }
    }

    async fn serve(self: Arc<Self>, mut client: TcpStream, route: Route) -> Result<()> {
        let (peer, local) = (client.peer_addr()?, client.local_addr()?);
        let owner = tokio::task::spawn_blocking(move || socket_owner::user_id(peer, local));
        let owner = owner
            .await??
            .context("dropped a connection that closed before its user was identified")?;
        ensure!(
            owner == rustix::process::geteuid().as_raw(),
            "refused a connection from user ID {owner}: only your own processes may connect"
        );
        client.set_nodelay(true)?;

        let (Service { port, protocol, .. }, upstream) = (self.service, self.upstream.clone());
        let ports = move |host: &str| self.listen(self.upstream.route_to(host), 0);
        let protocol = match protocol {
            Protocol::DynamoDb | Protocol::Etcd => Protocol::Http(None),
            other => other,
        };
        if let Protocol::Http(links) = protocol {
            http_proxy::HttpProxy::new(upstream, route, port, links, ports)
                .serve(client)
                .await;
            return Ok(());
        }
        let mut member = upstream.open(&route, port, None).await?;
        match protocol {
            Protocol::Kafka => kafka::relay(client, member, &ports).await,
            Protocol::RedisCluster => resp::relay(client, member, &ports).await,
            _ => {
                tokio::io::copy_bidirectional(&mut client, &mut member).await?;
                Ok(())
            }
        }
    }
}

/// Whether one side merely closed an established connection.
fn is_disconnect(error: &anyhow::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionReset, NotConnected, UnexpectedEof};
    let outermost = error.chain().next().and_then(|error| error.downcast_ref());
    matches!(
        outermost.map(io::Error::kind),
        Some(BrokenPipe | ConnectionReset | NotConnected | UnexpectedEof)
    )
}
