//! TLS for connections to brokers.

use std::io::{self, Read, Write};
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

/// The trusted CA, an optional client certificate, and the expected server name.
#[derive(Clone, Debug)]
pub struct TlsConfig {
    config: Arc<ClientConfig>,
    name: Option<String>,
}

impl TlsConfig {
    /// Trusts certificates that this CA issued for `name`, or else for the dialed host.
    pub fn new(authority: &[u8], name: Option<String>) -> io::Result<Self> {
        let config = quorate_certificates::anonymous_client(authority).map_err(|error| {
            io::Error::other(format!("the CA certificate must be in PEM format: {error}"))
        })?;
        Ok(Self::from_rustls(Arc::new(config), name))
    }

    /// Like [`Self::new`], with any rustls configuration.
    pub fn from_rustls(config: Arc<ClientConfig>, name: Option<String>) -> Self {
        Self { config, name }
    }

    /// Wraps a connection to the broker at `address` in TLS.
    pub fn connect<S: Read + Write>(
        &self,
        stream: S,
        address: &str,
    ) -> io::Result<StreamOwned<ClientConnection, S>> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = self.name.as_deref().unwrap_or(host).to_owned();
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::clone(&self.config), name);
        Ok(StreamOwned::new(
            connection.map_err(io::Error::other)?,
            stream,
        ))
    }
}
