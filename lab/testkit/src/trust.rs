//! TLS settings for test clients, which connect to members by IP address but verify a DNS name.

use std::path::PathBuf;

use anyhow::{Context, Result};
use quorate_net_client::http::Client;

/// The CAs that clients trust, and the server name that they verify.
#[derive(Clone, Debug)]
pub struct Trust {
    /// A file with the authorities' certificates.
    pub authorities: PathBuf,
    /// The name that every member's certificate has.
    pub name: String,
}

impl Trust {
    /// The curl arguments for a base URL, and the URL to request instead.
    ///
    /// # Errors
    /// The URL is not `https://HOST:PORT`.
    pub fn curl_args(&self, endpoint: &str) -> Result<([String; 4], String)> {
        let address = endpoint
            .strip_prefix("https://")
            .context("the endpoint is not an https:// URL")?;
        let (host, port) = address
            .rsplit_once(':')
            .context("the endpoint has no port")?;
        let options = [
            "--cacert".into(),
            self.authorities.display().to_string(),
            "--connect-to".into(),
            format!("::{host}:"),
        ];
        Ok((options, format!("https://{}:{port}", self.name)))
    }
}

/// A client for HTTP and HTTPS. Without `trust`, no certificate is accepted.
pub(crate) fn http_client(trust: Option<&Trust>, max_idle_per_host: usize) -> Result<Client> {
    let Some(Trust { authorities, name }) = trust else {
        return Client::new(None, max_idle_per_host);
    };
    let pem = std::fs::read(authorities)
        .with_context(|| format!("cannot read {}", authorities.display()))?;
    Client::new(Some((&pem, name)), max_idle_per_host)
}
