//! The CAs that verify a server.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use crate::verifier::Verifier;

/// A set of CAs. The system's are those at `SSL_CERT_FILE` and `SSL_CERT_DIR`, if either is set.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    /// No CA, for a client that uses no TLS. Nothing is read.
    Nothing,
    /// The system's CAs, or Mozilla's if there are none, as in the shipped image.
    System,
    /// Mozilla's CAs, the system's, and those in this PEM text. A member whose `SSL_CERT_FILE` has
    /// only a private CA thus still reaches a cloud's services.
    PublicAnd(&'a [u8]),
    /// Only the CAs in this PEM text.
    Only(&'a [u8]),
}

impl<'a> Trust<'a> {
    /// Only the CAs in `pem`, or without it Mozilla's and the system's.
    pub fn only_or_public(pem: Option<&'a [u8]>) -> Self {
        pem.map_or(Self::PublicAnd(b""), Self::Only)
    }

    /// This set for an `https` URL, and nothing for any other.
    #[must_use]
    pub fn for_url(self, url: &str) -> Self {
        let scheme = url.split(':').next().unwrap_or_default();
        if scheme.eq_ignore_ascii_case("https") {
            self
        } else {
            Self::Nothing
        }
    }
}

/// The configuration of a TLS client without a certificate of its own.
pub fn client_config(trust: Trust<'_>) -> Result<ClientConfig> {
    let system = || rustls_native_certs::load_native_certs().certs;
    let is_system_configured = ["SSL_CERT_FILE", "SSL_CERT_DIR"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider.clone());
    let builder = builder.with_safe_default_protocol_versions()?;
    let roots = Arc::new(roots(trust, system, is_system_configured)?);
    // A verifier cannot be built without a CA.
    if roots.is_empty() {
        return Ok(builder.with_root_certificates(roots).with_no_client_auth());
    }
    let standard = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider).build()?;
    let verifier = Arc::new(Verifier { standard, roots });
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    Ok(builder.with_no_client_auth())
}

fn roots(
    trust: Trust<'_>,
    system: impl FnOnce() -> Vec<CertificateDer<'static>>,
    is_system_configured: bool,
) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    match trust {
        Trust::Nothing => {}
        Trust::System => {
            roots.add_parsable_certificates(system());
            if roots.is_empty() {
                // The user may have meant to exclude the public CAs.
                ensure!(
                    !is_system_configured,
                    "there are no CA certificates at SSL_CERT_FILE or SSL_CERT_DIR: correct the path, or unset it to trust the public CAs"
                );
                roots.roots = webpki_roots::TLS_SERVER_ROOTS.into();
            }
        }
        Trust::PublicAnd(pem) => {
            roots.roots = webpki_roots::TLS_SERVER_ROOTS.into();
            roots.add_parsable_certificates(system());
            add_pem(&mut roots, pem)?;
        }
        Trust::Only(pem) => {
            add_pem(&mut roots, pem)?;
            ensure!(!roots.is_empty(), "the CA file holds no PEM certificate");
        }
    }
    Ok(roots)
}

fn add_pem(roots: &mut RootCertStore, pem: &[u8]) -> Result<()> {
    for certificate in CertificateDer::pem_slice_iter(pem) {
        roots.add(certificate.context("the CA must be in PEM form")?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_has_its_own_sources() {
        let issued = rcgen::generate_simple_self_signed(["ca.test".to_owned()]).unwrap();
        let pem = issued.cert.pem().into_bytes();
        let count = |trust, in_system: usize| {
            let system = || vec![issued.cert.der().clone(); in_system];
            roots(trust, system, false).unwrap().len()
        };
        let public = webpki_roots::TLS_SERVER_ROOTS.len();
        assert_eq!(count(Trust::System.for_url("http://a"), 2), 0);
        assert_eq!(count(Trust::System.for_url("https://a"), 2), 2);
        assert_eq!(count(Trust::System, 0), public);
        assert_eq!(count(Trust::PublicAnd(&pem), 2), public + 3);
        assert_eq!(count(Trust::Only(&pem), 2), 1);
    }

    #[test]
    fn configured_cas_are_never_replaced_by_the_public_ones() {
        let error = roots(Trust::System, Vec::new, true).unwrap_err();
        assert!(error.to_string().contains("SSL_CERT_FILE"));
        assert!(roots(Trust::Only(b"no certificate"), Vec::new, false).is_err());
    }
}
