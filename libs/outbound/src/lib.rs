//! Connections to other systems: which CAs verify the server, and which proxy leads to it.
//!
//! [`Outbound::new`] supplies both. A client that never uses a proxy calls [`client_config`] alone,
//! and for HTTP passes the result to [`HttpClient`].
//! Connections between members and from the operator to members use neither.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod connector;
mod http_client;
mod proxy;
mod request_secrets;
mod trust;
mod verifier;

use std::sync::Arc;

use anyhow::Result;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub use connector::HttpStream;
pub use http_client::HttpClient;
pub use proxy::Proxies;
pub use request_secrets::RequestSecrets;
pub use trust::{Trust, client_config};

/// The settings of a client of another system.
#[derive(Clone, Debug)]
pub struct Outbound {
    pub tls: ClientConfig,
    pub proxies: Proxies,
}

impl Outbound {
    /// Trusts these CAs, and uses the proxies of the environment.
    pub fn new(trust: Trust<'_>) -> Result<Self> {
        Ok(Self {
            tls: client_config(trust)?,
            proxies: Proxies::from_environment(),
        })
    }

    /// Opens a TLS connection for any protocol, through `HTTPS_PROXY` if that applies.
    pub async fn connect_tls(&self, host: &str, port: u16) -> Result<TlsStream<TcpStream>> {
        let url = if host.contains(':') {
            format!("https://[{host}]:{port}")
        } else {
            format!("https://{host}:{port}")
        };
        let tcp = self.proxies.connect(&url.parse()?).await?;
        let connector = TlsConnector::from(Arc::new(self.tls.clone()));
        Ok(connector.connect(host.to_owned().try_into()?, tcp).await?)
    }
}
