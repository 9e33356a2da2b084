//! Test certificate authorities, and TLS Secrets issued by them.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

const DAY: Duration = Duration::from_hours(24);

#[expect(clippy::unwrap_used, reason = "its parameters are constant")]
static SHARED_AUTHORITY: LazyLock<Authority> =
    LazyLock::new(|| Authority::new("authority").unwrap());

/// A certificate authority.
#[derive(Debug)]
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// Creates a self-signed CA with this common name.
    ///
    /// # Errors
    /// Key generation fails.
    pub fn new(name: &str) -> Result<Self> {
        Self::self_signed(name, CertificateParams::default())
    }

    /// Creates a CA that expired yesterday. The certificates that it issues are valid.
    ///
    /// # Errors
    /// Key generation fails.
    pub fn expired(name: &str) -> Result<Self> {
        let mut params = CertificateParams::default();
        params.not_after = (SystemTime::now() - DAY).into();
        Self::self_signed(name, params)
    }

    fn self_signed(name: &str, mut params: CertificateParams) -> Result<Self> {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // If the CA had the same name as its leaf certificates, OpenSSL would treat those as self-signed.
        params.distinguished_name.push(DnType::CommonName, name);
        Ok(Self(CertifiedIssuer::self_signed(
            params,
            KeyPair::generate()?,
        )?))
    }

    /// Its certificate.
    #[must_use]
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A Secret in the namespace `default` with a new certificate for the StatefulSet `set` and its client Service. Its
    /// `ca.crt` holds the `trusted` CAs.
    ///
    /// # Errors
    /// A name is not valid in a certificate.
    pub fn secret(&self, secret: &str, set: &str, trusted: &[&Self]) -> Result<Value> {
        let names = vec![
            format!("*.{set}-peers.default.svc.cluster.local"),
            format!("{set}-client.default.svc"),
        ];
        self.secret_with_names(secret, names, trusted)
    }

    /// Like [`Authority::secret`], with a certificate for these DNS names and IP addresses.
    ///
    /// # Errors
    /// A name is not valid in a certificate.
    pub fn secret_with_names(
        &self,
        secret: &str,
        names: Vec<String>,
        trusted: &[&Self],
    ) -> Result<Value> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(names)?;
        params.not_before = (SystemTime::now() - DAY * 10).into();
        params.not_after = (SystemTime::now() + DAY * 80).into();
        let certificate = params.signed_by(&key, &self.0)?;
        let trusted: String = trusted.iter().map(|authority| authority.pem()).collect();
        Ok(json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret, "namespace": "default" },
            "stringData": { "tls.crt": certificate.pem(), "tls.key": key.serialize_pem(), "ca.crt": trusted },
        }))
    }
}

/// Like [`Authority::secret`], with one CA shared by the whole process.
///
/// # Errors
/// A name is not valid in a certificate.
pub fn certificates(secret: &str, set: &str) -> Result<Value> {
    SHARED_AUTHORITY.secret(secret, set, &[&SHARED_AUTHORITY])
}
