//! TLS for requests to servers outside the cluster.

use anyhow::ensure;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

/// A client's configuration. Without `uses_https` it loads and trusts no CA.
pub fn client_config(uses_https: bool) -> anyhow::Result<ClientConfig> {
    let roots = if uses_https {
        let is_configured = ["SSL_CERT_FILE", "SSL_CERT_DIR"]
            .iter()
            .any(|name| std::env::var_os(name).is_some());
        trusted_roots(
            rustls_native_certs::load_native_certs().certs,
            is_configured,
        )?
    } else {
        RootCertStore::empty()
    };
    let provider = rustls::crypto::ring::default_provider();
    Ok(ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// The system's CAs, or Mozilla's if there are none, as in the shipped image. Configured CAs are never replaced.
fn trusted_roots(
    found: Vec<CertificateDer<'_>>,
    is_configured: bool,
) -> anyhow::Result<RootCertStore> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(found);
    if store.is_empty() {
        ensure!(
            !is_configured,
            "there are no CA certificates at SSL_CERT_FILE or SSL_CERT_DIR: correct the path, or unset it to trust the public CAs"
        );
        store.roots = webpki_roots::TLS_SERVER_ROOTS.into();
    }
    Ok(store)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_cas_are_trusted_unless_others_are_configured() {
        assert!(trusted_roots(Vec::new(), false).unwrap().roots == webpki_roots::TLS_SERVER_ROOTS);
        let error = trusted_roots(Vec::new(), true).unwrap_err();
        assert!(error.to_string().contains("SSL_CERT_FILE"));
    }
}
