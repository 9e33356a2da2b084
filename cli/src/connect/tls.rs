//! TLS from the proxy to the members.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quorate_resource_client::{Access, MemberStream, TrustAnchor};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The resource's CA, and the user's client certificate.
pub(super) struct Tls {
    access: Access,
    anchor: Mutex<TrustAnchor>,
    identity: Option<Arc<SingleCertAndKey>>,
}

impl Tls {
    /// `None` if clients use plaintext. `identity` is a certificate file and its key file.
    pub async fn load(access: &Access, identity: Option<(&Path, &Path)>) -> Result<Option<Self>> {
        let Some(anchor) = access.trust_anchor().await? else {
            ensure!(
                identity.is_none(),
                "--cert needs a resource whose clients use TLS"
            );
            return Ok(None);
        };
        Ok(Some(Self {
            access: access.clone(),
            anchor: Mutex::new(anchor),
            identity: identity.map(read_identity).transpose()?,
        }))
    }

    pub async fn handshake(
        &self,
        stream: MemberStream,
        alpn: Option<&str>,
    ) -> Result<TlsStream<MemberStream>> {
        let anchor = self.anchor.lock().await;
        let mut config = quorate_certificates::anonymous_client(&anchor.pem)?;
        let name = ServerName::try_from(anchor.name.clone())?;
        drop(anchor);
        config.alpn_protocols.extend(alpn.map(Vec::from));
        if let Some(identity) = &self.identity {
            config.client_auth_cert_resolver = identity.clone();
        }
        Ok(TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?)
    }

    /// Reads the CA again, after it may have been rotated.
    pub async fn reload(&self) -> Result<()> {
        if let Some(anchor) = self.access.trust_anchor().await? {
            *self.anchor.lock().await = anchor;
        }
        Ok(())
    }
}

/// Whether a handshake failed because the member's certificate was not accepted.
pub(super) fn is_untrusted(error: &anyhow::Error) -> bool {
    let cause = error.downcast_ref().and_then(std::io::Error::get_ref);
    matches!(
        cause.and_then(|cause| cause.downcast_ref()),
        Some(rustls::Error::InvalidCertificate(_))
    )
}

/// Reads a client certificate and its key.
pub(crate) fn read_identity((certificate, key): (&Path, &Path)) -> Result<Arc<SingleCertAndKey>> {
    let chain = CertificateDer::pem_file_iter(certificate)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .with_context(|| format!("cannot read a certificate from {}", certificate.display()))?;
    let key = PrivateKeyDer::from_pem_file(key)
        .with_context(|| format!("cannot read a private key from {}", key.display()))?;
    let pair = CertifiedKey::from_der(chain, key, &quorate_certificates::crypto_provider())
        .context("the files are not a certificate and its key")?;
    Ok(Arc::new(pair.into()))
}
