//! Parses a TLS certificate chain, its private key and the trusted CAs, for the operator and the servers that it runs.

use std::sync::Arc;

use rustls::CertificateError::{ExpiredContext, NotValidForNameContext, NotValidYetContext};
use rustls::Error::InvalidCertificate;
use rustls::RootCertStore;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;

/// The last second of the year 9999, after which no certificate can end.
const NEVER: i64 = 253_402_300_799;

/// The PEM contents of a TLS Secret or directory.
#[derive(Clone, Copy, Debug)]
pub struct Pem<'p> {
    /// `tls.crt`: the leaf certificate and any intermediates.
    pub certificate: &'p [u8],
    /// `tls.key`: its private key.
    pub key: &'p [u8],
    /// `ca.crt`: the trusted CAs.
    pub authority: &'p [u8],
}

/// Why certificates are unusable. Each message names the file and the fix.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CredentialsError {
    /// A file lacks the expected PEM block.
    #[error("{file} holds no {what} ({detail}): put it there in PEM form")]
    Pem {
        file: &'static str,
        /// The expected content.
        what: &'static str,
        /// What was found.
        detail: String,
    },
    /// Key and certificate do not belong together.
    #[error(
        "tls.key and tls.crt do not match ({0}): use the key that the certificate was issued for"
    )]
    Key(String),
    /// The authority's certificates cannot be used.
    #[error("ca.crt cannot be used as certificate authority: {0}")]
    Authority(String),
    /// The certificate is expired or not yet valid.
    #[error("{whose} {how}: replace it with a certificate that is valid now")]
    Time {
        /// Description of the certificate.
        whose: String,
        /// When it expired or becomes valid.
        how: String,
    },
    /// The certificate does not verify against the CA.
    #[error(
        "{whose} would be refused by peers that trust ca.crt ({detail}): have it issued by that authority, for client and \
         server authentication"
    )]
    Untrusted {
        /// Description of the certificate.
        whose: String,
        /// Why.
        detail: String,
    },
    /// The certificate lacks members' DNS names.
    #[error(
        "{whose} lacks {missing}, which peers and the operator use to reach members: issue a certificate with these names"
    )]
    Names {
        /// Description of the certificate.
        whose: String,
        /// The names.
        missing: String,
    },
}

/// A parsed certificate with its matching key. [`Credentials::check`] verifies trust and validity.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The certificate chain and its key.
    pub own: Arc<CertifiedKey>,
    /// Accepts clients of the trusted authorities.
    pub clients: Arc<dyn ClientCertVerifier>,
    /// Accepts servers of the trusted authorities.
    pub servers: Arc<WebPkiServerVerifier>,
    /// The names in the certificate.
    pub(crate) names: Vec<String>,
    /// Start of the chain's validity, in Unix seconds.
    pub(crate) not_before: i64,
    /// End of the chain's validity, in Unix seconds.
    pub(crate) not_after: i64,
    /// End of the validity of the CA that signed the chain, in Unix seconds. rustls ignores it, but other clients check it.
    pub(crate) ca_not_after: i64,
    /// That CA's lifetime in seconds.
    pub(crate) ca_lifetime: i64,
}

impl Credentials {
    /// Parses the PEM files.
    ///
    /// # Errors
    /// If a file is invalid or the key does not match the certificate.
    pub fn read(pem: Pem<'_>) -> Result<Self, CredentialsError> {
        let chain = certificates("tls.crt", pem.certificate)?;
        let key =
            PrivateKeyDer::from_pem_slice(pem.key).map_err(|error| CredentialsError::Pem {
                file: "tls.key",
                what: "private key",
                detail: error.to_string(),
            })?;
        let trusted = certificates("ca.crt", pem.authority)?;
        let provider = Arc::new(crate::crypto_provider());
        let own = CertifiedKey::from_der(chain, key, &provider);
        let own = own.map_err(|error| CredentialsError::Key(error.to_string()))?;

        let roots = Arc::new(root_store(&trusted)?);
        let authority =
            |error: VerifierBuilderError| CredentialsError::Authority(error.to_string());
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let clients = clients.build().map_err(authority)?;
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider);
        let servers = servers.build().map_err(authority)?;

        let (from, until) = validity_period(&*clients, &own.cert);
        // A CA that was renewed with its key may be in the bundle twice.
        let (ca_from, ca_until) = trusted
            .chunks(1)
            .filter(|authority| is_issuer(authority, &own.cert, until))
            .map(|authority| validity_period(&*clients, authority))
            .max_by_key(|(_, until)| *until)
            .unwrap_or((0, NEVER));
        Ok(Self {
            ca_not_after: ca_until,
            ca_lifetime: ca_until - ca_from,
            not_after: until,
            not_before: from,
            names: own.cert.first().map(names).unwrap_or_default(),
            own: Arc::new(own),
            clients,
            servers,
        })
    }
}

/// The configuration of a client that trusts this CA and has no certificate of its own.
///
/// # Errors
/// The PEM text holds no valid CA.
pub fn anonymous_client(authority: &[u8]) -> Result<rustls::ClientConfig, CredentialsError> {
    let roots = root_store(&certificates("ca.crt", authority)?)?;
    let builder = rustls::ClientConfig::builder_with_provider(crate::crypto_provider().into());
    let builder = builder
        .with_safe_default_protocol_versions()
        .map_err(|error| CredentialsError::Authority(error.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

/// Whether this CA alone verifies the chain at the time `at`.
fn is_issuer(authority: &[CertificateDer<'static>], chain: &[CertificateDer<'_>], at: i64) -> bool {
    let (Ok(roots), Some((end, intermediates))) = (root_store(authority), chain.split_first())
    else {
        return false;
    };
    let provider = crate::crypto_provider().into();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build();
    verifier.is_ok_and(|verifier| {
        verifier
            .verify_client_cert(end, intermediates, time(at))
            .is_ok()
    })
}

fn root_store(trusted: &[CertificateDer<'static>]) -> Result<RootCertStore, CredentialsError> {
    let mut roots = RootCertStore::empty();
    for authority in trusted {
        let added = roots.add(authority.clone());
        added.map_err(|error| CredentialsError::Authority(error.to_string()))?;
    }
    Ok(roots)
}

fn certificates(
    file: &'static str,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    let none = |detail: String| CredentialsError::Pem {
        file,
        what: "certificate",
        detail,
    };
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = found.map_err(|error| none(error.to_string()))?;
    match found.is_empty() {
        true => Err(none("no CERTIFICATE block".into())),
        false => Ok(found),
    }
}

/// The period in which the whole chain is valid. The verifier checks validity first and reports the violated bound, so this
/// probes it with the extreme times and then with each bound that it reports.
pub(crate) fn validity_period(
    verifier: &dyn ClientCertVerifier,
    chain: &[CertificateDer<'_>],
) -> (i64, i64) {
    let Some((end, intermediates)) = chain.split_first() else {
        return (0, NEVER);
    };
    let verify = |at: i64| verifier.verify_client_cert(end, intermediates, time(at));
    let seconds = |time: UnixTime| i64::try_from(time.as_secs()).unwrap_or(NEVER);
    let (mut from, mut until) = (0, NEVER);
    while let Err(InvalidCertificate(NotValidYetContext { not_before, .. })) = verify(from)
        && seconds(not_before) > from
    {
        from = seconds(not_before);
    }
    while let Err(InvalidCertificate(ExpiredContext { not_after, .. })) = verify(until)
        && seconds(not_after) < until
    {
        until = seconds(not_after);
    }
    (from, until)
}

/// Converts Unix seconds.
pub(crate) fn time(seconds: i64) -> UnixTime {
    let seconds = u64::try_from(seconds).unwrap_or_default();
    UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds))
}

/// The certificate's subject alternative names, extracted from the error for a name that never matches.
pub(crate) fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let (Ok(parsed), Ok(invalid_name)) = (
        ParsedCertificate::try_from(certificate),
        ServerName::try_from("nobody.invalid"),
    ) else {
        return Vec::new();
    };
    let Err(InvalidCertificate(NotValidForNameContext { presented, .. })) =
        verify_server_name(&parsed, &invalid_name)
    else {
        return Vec::new();
    };
    let plain = |name: &String| {
        let inner = name.split_once('(')?.1.strip_suffix(')')?;
        Some(inner.trim_matches('"').to_owned())
    };
    let names = presented.iter();
    names
        .map(|name| plain(name).unwrap_or_else(|| name.clone()))
        .collect()
}
