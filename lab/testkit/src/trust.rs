//! TLS settings for test clients, which connect to members by IP address but verify a DNS name.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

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

/// A connector for HTTP and HTTPS. Without `trust`, no certificate is accepted.
pub(crate) fn connector(
    tcp: HttpConnector,
    trust: Option<&Trust>,
) -> Result<HttpsConnector<HttpConnector>> {
    let mut roots = RootCertStore::empty();
    if let Some(trust) = trust {
        for authority in CertificateDer::pem_file_iter(&trust.authorities)? {
            roots.add(authority?)?;
        }
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut builder = HttpsConnectorBuilder::new()
        .with_tls_config(config)
        .https_or_http();
    if let Some(trust) = trust {
        let name = ServerName::try_from(trust.name.clone())?;
        builder = builder.with_server_name_resolver(FixedServerNameResolver::new(name));
    }
    Ok(builder.enable_http1().wrap_connector(tcp))
}
