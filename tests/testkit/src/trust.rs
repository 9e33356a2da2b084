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
    pub(crate) fn load(&self) -> Result<quorate_lab_workloads::Trust> {
        let pem = std::fs::read(&self.authorities)
            .with_context(|| format!("cannot read {}", self.authorities.display()))?;
        Ok(quorate_lab_workloads::Trust {
            pem,
            name: self.name.clone(),
        })
    }
}

/// A client for HTTP and HTTPS. Without `trust`, no certificate is accepted.
pub(crate) fn http_client(trust: Option<&Trust>, max_idle_per_host: usize) -> Result<Client> {
    let trust = trust.map(Trust::load).transpose()?;
    Client::new(
        trust.as_ref().map(|it| (&*it.pem, &*it.name)),
        max_idle_per_host,
    )
}
