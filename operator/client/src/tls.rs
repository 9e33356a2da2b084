//! The operator's client certificate for mutual TLS with members.

use std::sync::Arc;

use jiff::Timestamp;
use quorate_certificates::{Credentials, CredentialsError, Pem, validate_certificates};
use quorate_wire::{CertificateNames, CertificateProblem};
use rustls::ClientConfig;
use rustls::sign::SingleCertAndKey;

/// A client certificate, its key and the authority of the members, all PEM: `tls.crt`, `tls.key` and `ca.crt` of the
/// Secret that the resource names.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The certificate chain, leaf first.
    pub certificate: Vec<u8>,
    /// The leaf's private key.
    pub key: Vec<u8>,
    /// The CA that signed the members' certificates.
    pub authority: Vec<u8>,
}

/// Why a [`ClientCertificate`] is unusable.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is invalid, or the key does not match the certificate.
    #[error(transparent)]
    Invalid(#[from] CredentialsError),
    /// rustls refused it.
    #[error(transparent)]
    Refused(#[from] rustls::Error),
}

impl ClientCertificate {
    /// Takes the parts out of a Secret's data.
    ///
    /// # Errors
    /// The key that is missing.
    pub fn from_secret_data(
        mut data: impl FnMut(&str) -> Option<Vec<u8>>,
    ) -> Result<Self, &'static str> {
        let mut part = |key| data(key).ok_or(key);
        Ok(Self {
            certificate: part("tls.crt")?,
            key: part("tls.key")?,
            authority: part("ca.crt")?,
        })
    }

    fn pem(&self) -> Pem<'_> {
        Pem {
            certificate: &self.certificate,
            key: &self.key,
            authority: &self.authority,
        }
    }

    /// Validates the certificate for these member names. Members use the same Secret.
    pub fn validate(
        &self,
        secret: &str,
        names: &CertificateNames,
        now: Timestamp,
    ) -> Option<CertificateProblem> {
        let problem = validate_certificates(self.pem(), names, now)?;
        Some(CertificateProblem {
            message: format!("Secret `{secret}`: {}", problem.message),
            ..problem
        })
    }

    /// See [`Credentials::renew_before`]. `None` also if the files are invalid.
    pub fn renew_before(&self, duration: i64) -> Option<i64> {
        Credentials::read(self.pem()).ok()?.renew_before(duration)
    }

    /// A rustls configuration that presents this certificate and trusts only this CA.
    ///
    /// # Errors
    /// If a file is invalid, or the key does not match the certificate.
    pub fn client_config(&self) -> Result<ClientConfig, TlsError> {
        let credentials = Credentials::read(self.pem())?;
        let provider = quorate_certificates::crypto_provider();
        Ok(ClientConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()?
            .with_webpki_verifier(credentials.servers)
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.own))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_part_is_named() {
        let signed = rcgen::generate_simple_self_signed(vec!["a.test".into()]).unwrap();
        let good = ClientCertificate {
            certificate: signed.cert.pem().into_bytes(),
            key: signed.signing_key.serialize_pem().into_bytes(),
            authority: signed.cert.pem().into_bytes(),
        };
        good.client_config().unwrap();

        let error = |identity: ClientCertificate| identity.client_config().unwrap_err().to_string();
        assert!(
            error(ClientCertificate {
                authority: b"x".to_vec(),
                ..good.clone()
            })
            .contains("ca.crt")
        );
        assert!(
            error(ClientCertificate {
                certificate: Vec::new(),
                ..good.clone()
            })
            .contains("tls.crt")
        );
        assert!(
            error(ClientCertificate {
                key: b"x".to_vec(),
                ..good.clone()
            })
            .contains("tls.key")
        );
        let other = rcgen::generate_simple_self_signed(vec!["b.test".into()]).unwrap();
        let mismatched = ClientCertificate {
            key: other.signing_key.serialize_pem().into_bytes(),
            ..good
        };
        assert!(error(mismatched).contains("do not match"));
    }
}
