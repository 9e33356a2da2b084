//! A TCP connection, with or without TLS, behind one type.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tokio_util::either::Either;

use crate::tls::{Tls, TlsMode};
use crate::tls_required;

/// Bounds the TLS handshake, so that a silent client cannot hold a connection.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The first byte of a TLS handshake (RFC 8446, section 5.1). It starts no HTTP or Redis request,
/// and as the start of a big-endian length it would announce a first frame of 352 MiB.
const HANDSHAKE_RECORD: u8 = 22;

/// Whether a TLS listener requires client certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// No client certificate is requested.
    Disabled,
    /// Mutual TLS: clients need a certificate issued by the CA, with an allowed name.
    Required,
}

/// A plain connection (`Left`) or a TLS connection (`Right`).
pub type Conn = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Wraps an accepted connection, and performs the server handshake if `tls` is set.
///
/// # Errors
/// The handshake failed or took longer than five seconds, the client lacks the TLS that the port
/// requires, or it is not an allowed peer.
pub async fn accept(
    tcp: TcpStream,
    tls: Option<&Arc<Tls>>,
    client_auth: ClientAuth,
) -> io::Result<Conn> {
    let Some(tls) = tls else {
        return Ok(Either::Left(tcp));
    };
    let tcp = match detect(tcp, tls).await? {
        Transport::Plaintext(tcp) => return Ok(Either::Left(tcp)),
        Transport::Tls(tcp) => tcp,
    };
    let config = match client_auth {
        ClientAuth::Disabled => tls.server(),
        ClientAuth::Required => tls.mutual_server(),
    };
    let stream =
        tokio::time::timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(tcp)).await??;
    if client_auth == ClientAuth::Required {
        tls.authorize(stream.get_ref().1)?;
    }
    Ok(Either::Right(Box::new(stream.into())))
}

/// What an accepted connection continues with.
pub(crate) enum Transport {
    Plaintext(TcpStream),
    /// The handshake is still to come.
    Tls(TcpStream),
}

/// Tells TLS from plaintext by the client's first byte. Fails if a client port refuses plaintext.
pub(crate) async fn detect(tcp: TcpStream, tls: &Tls) -> io::Result<Transport> {
    let is_required = tls.mode == TlsMode::Require;
    if is_required && tls.client_protocol.is_none() {
        return Ok(Transport::Tls(tcp));
    }
    let mut first = [0];
    let peeked = tokio::time::timeout(HANDSHAKE_TIMEOUT, tcp.peek(&mut first)).await;
    if first == [HANDSHAKE_RECORD] {
        return Ok(Transport::Tls(tcp));
    }
    let Some(protocol) = tls.client_protocol.filter(|_| is_required) else {
        // A TLS client speaks at once, whereas a pool opens plain connections ahead of their use.
        peeked.ok().transpose()?;
        return Ok(Transport::Plaintext(tcp));
    };
    if peeked?? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Err(Box::pin(tls_required::refuse(tcp, protocol)).await)
}

/// Wraps an outbound connection. If `tls` is set, performs the client handshake and verifies the name `host`.
///
/// # Errors
/// `host` is not a valid server name, or the handshake failed or took longer than five seconds.
pub async fn connect(tcp: TcpStream, tls: Option<&Arc<Tls>>, host: &str) -> io::Result<Conn> {
    let Some(tls) = tls.filter(|tls| tls.mode != TlsMode::Allow) else {
        return Ok(Either::Left(tcp));
    };
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let connect = TlsConnector::from(tls.client()).connect(name, tcp);
    let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, connect).await??;
    Ok(Either::Right(Box::new(stream.into())))
}
