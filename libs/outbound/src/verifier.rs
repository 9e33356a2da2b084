//! Accepts a server whose own certificate is one of the trusted ones, as OpenSSL and Go do.
//!
//! `openssl req -x509` marks a self-signed certificate as a CA, and rustls refuses a CA as a server.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

#[derive(Debug)]
pub(crate) struct Verifier {
    pub standard: Arc<WebPkiServerVerifier>,
    pub roots: Arc<RootCertStore>,
}

impl Verifier {
    /// Whether a trusted CA has the certificate's subject, key and name constraints. The handshake
    /// proves that the server has that key, with which it could issue any certificate.
    fn is_trusted(&self, certificate: &CertificateDer<'_>) -> bool {
        let anchor = webpki::anchor_from_trusted_cert(certificate);
        anchor.is_ok_and(|it| {
            it.name_constraints.is_none() && self.roots.roots.contains(&it.to_owned())
        })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let standard = &self.standard;
        match standard.verify_server_cert(end_entity, intermediates, name, ocsp_response, now) {
            // The dates are checked before this error, and the name is not.
            Err(Error::InvalidCertificate(CertificateError::Other(error)))
                if matches!(
                    error.0.downcast_ref(),
                    Some(webpki::Error::CaUsedAsEndEntity)
                ) =>
            {
                if !self.is_trusted(end_entity) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    fn self_signed() -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["store.test".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        let key = KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().der().clone()
    }

    #[test]
    fn a_trusted_ca_is_a_valid_server_for_its_names_until_it_expires() {
        let trusted = self_signed();
        let mut roots = RootCertStore::empty();
        roots.add(trusted.clone()).unwrap();
        let roots = Arc::new(roots);
        let provider = rustls::crypto::aws_lc_rs::default_provider().into();
        let standard = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider);
        let standard = standard.build().unwrap();
        let verifier = Verifier { standard, roots };
        let accepts = |certificate: &CertificateDer<'_>, name: &str, years: u64| {
            let name = ServerName::try_from(name).unwrap();
            let now = UnixTime::since_unix_epoch(Duration::from_hours(years * 365 * 24));
            let verified = verifier.verify_server_cert(certificate, &[], &name, &[], now);
            verified.is_ok()
        };
        assert!(accepts(&trusted, "store.test", 30));
        assert!(!accepts(&trusted, "store.test", 32));
        assert!(!accepts(&trusted, "other.test", 30));
        assert!(!accepts(&self_signed(), "store.test", 30));
    }
}
