//! The TLS handshake of Kafka clients that may present a certificate. Their CA is not the brokers' own, whose certificates also
//! open the peer and admin ports.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::conn::Conn;
use quorate_server_base::tls::Tls;
use rustls::ServerConfig;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use x509_cert::Certificate;
use x509_cert::der::Decode;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The broker's certificate and the clients' CA.
#[derive(Clone)]
pub struct ClientTls {
    pub tls: Arc<Tls>,
    pub verifier: watch::Receiver<Arc<dyn ClientCertVerifier>>,
}

impl ClientTls {
    /// Performs the handshake. Also returns the subject of the client's certificate, in the form of RFC 4514.
    pub async fn accept(&self, tcp: TcpStream) -> io::Result<(Conn, Option<String>)> {
        let own = self.tls.server();
        let builder = ServerConfig::builder_with_provider(Arc::clone(own.crypto_provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let mut config = builder
            .with_client_cert_verifier(self.verifier.borrow().clone())
            .with_cert_resolver(Arc::clone(&own.cert_resolver));
        (config.session_storage, config.send_tls13_tickets) =
            (Arc::new(NoServerSessionStorage {}), 0);
        let stream = tokio::time::timeout(
            HANDSHAKE_TIMEOUT,
            TlsAcceptor::from(Arc::new(config)).accept(tcp),
        )
        .await??;
        let presented = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let subject = presented.and_then(|der| {
            Some(
                Certificate::from_der(der)
                    .ok()?
                    .tbs_certificate
                    .subject
                    .to_string(),
            )
        });
        Ok((
            Conn::Right(Box::new(stream.into())),
            subject.filter(|subject| !subject.is_empty()),
        ))
    }
}
