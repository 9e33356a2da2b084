//! The nodes of the system under test, and how clients connect to them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_net_client::dialer::{Dialer, Stream};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that serves clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its name in the history and in faults.
    pub name: String,
    /// Its client port, as `HOST:PORT`.
    pub address: String,
}

/// The CAs that clients trust.
#[derive(Clone, Debug)]
pub struct Trust {
    /// Their certificates.
    pub pem: Vec<u8>,
    /// The name that every node's certificate has.
    pub name: String,
}

/// A client's login. It has no `Debug`, which keeps the password out of logs.
#[derive(Clone)]
pub struct Credentials {
    /// `None` for the protocol's default user.
    pub user: Option<String>,
    /// The password or token.
    pub password: String,
}

/// Everything that a client needs to reach the nodes.
#[derive(Clone, Default)]
pub struct Endpoints {
    /// The current nodes, including those that are down.
    pub nodes: Vec<Node>,
    /// Replaces TCP, also for the addresses that nodes advertise.
    pub dialer: Option<Arc<dyn Dialer>>,
    /// Set if the nodes speak TLS.
    pub trust: Option<Trust>,
    /// Set if the nodes require a login.
    pub credentials: Option<Credentials>,
}

impl Endpoints {
    /// Connects to `HOST:PORT`, with TLS if the nodes speak it.
    pub async fn connect(&self, address: &str) -> Result<Box<dyn Stream>> {
        let stream = self.open(address).await;
        stream.with_context(|| format!("cannot connect to {address}"))
    }

    async fn open(&self, address: &str) -> Result<Box<dyn Stream>> {
        let stream: Box<dyn Stream> = match &self.dialer {
            Some(dialer) => {
                let (host, port) = address.rsplit_once(':').context("it has no port")?;
                dialer.dial(host, port.parse()?).await?
            }
            None => {
                let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
                let stream = stream.await??;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
        };
        let Some(Trust { pem, name }) = &self.trust else {
            return Ok(stream);
        };
        let tls = TlsConnector::from(Arc::new(quorate_certificates::anonymous_client(pem)?));
        Ok(Box::new(
            tls.connect(name.clone().try_into()?, stream).await?,
        ))
    }

    /// The name of the node at an address that the system advertised, or else the address.
    pub fn name_of<'a>(&'a self, address: &'a str) -> &'a str {
        // A pod's DNS name starts with the pod's name.
        let label = address.split(['.', ':']).next();
        let mut nodes = self.nodes.iter();
        let node = nodes.find(|node| node.address == address || Some(&*node.name) == label);
        node.map_or(address, |node| &node.name)
    }
}
