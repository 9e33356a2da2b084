//! The TLS handshake of clients that present a certificate. Their CA is not the members' own, whose
//! certificates also open the peer and admin ports.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::name::Name;

use crate::conn::{Conn, HANDSHAKE_TIMEOUT, Transport, detect};
use crate::reload::reload;
use crate::tls::Tls;

/// The latest verifier of client certificates.
pub type ClientCa = watch::Receiver<Arc<dyn ClientCertVerifier>>;

/// Watches the file of CA certificates that `setting` names. A client may also connect without a
/// certificate, so the caller must authenticate it in another way.
pub fn watch_client_ca(setting: &'static str, file: PathBuf) -> Result<ClientCa> {
    let read = move || {
        std::fs::read(&file)
            .with_context(|| format!("{setting}: {} cannot be read", file.display()))
    };
    reload(read, move |pem| {
        let invalid = || format!("{setting}: it must hold CA certificates in PEM format");
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(pem) {
            roots
                .add(certificate.with_context(invalid)?)
                .with_context(invalid)?;
        }
        let provider = quorate_certificates::crypto_provider();
        WebPkiClientVerifier::builder_with_provider(roots.into(), provider.into())
            .allow_unauthenticated()
            .build()
            .with_context(invalid)
    })
}

/// The server side of the handshake.
#[derive(Clone)]
pub struct ClientTls {
    /// The member's certificate.
    pub tls: Arc<Tls>,
    /// The clients' CA.
    pub verifier: ClientCa,
    /// Whether HTTP is negotiated by ALPN.
    pub is_http: bool,
}

impl ClientTls {
    /// Performs the handshake. Also returns the subject of the client's certificate, which displays
    /// in the form of RFC 4514.
    pub async fn accept(&self, tcp: TcpStream) -> io::Result<(Conn, Option<Name>)> {
        let tcp = match detect(tcp, &self.tls).await? {
            Transport::Plaintext(tcp) => return Ok((Conn::Left(tcp), None)),
            Transport::Tls(tcp) => tcp,
        };
        let own = self.tls.server();
        let mut config = ServerConfig::builder_with_provider(Arc::clone(own.crypto_provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_client_cert_verifier(self.verifier.borrow().clone())
            .with_cert_resolver(Arc::clone(&own.cert_resolver));
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        if self.is_http {
            config.alpn_protocols.clone_from(&own.alpn_protocols);
        }
        let handshake = TlsAcceptor::from(Arc::new(config)).accept(tcp);
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        let presented = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let subject = presented
            .and_then(|der| Certificate::from_der(der).ok())
            .map(|certificate| certificate.tbs_certificate().subject().clone())
            .filter(|subject| !subject.is_empty());
        Ok((Conn::Right(Box::new(stream.into())), subject))
    }
}

/// The last Common Name of a subject.
pub fn common_name(subject: &Name) -> Option<&str> {
    let names = subject.iter().filter(|it| it.oid == COMMON_NAME);
    str::from_utf8(names.last()?.value.value()).ok()
}
