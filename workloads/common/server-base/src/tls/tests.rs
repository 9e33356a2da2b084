//! Tests of TLS certificate loading and rotation, with handshakes over loopback.

use std::path::Path;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::conn::{self, ClientAuth};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a folder: a certificate for `host` issued by `issuer`, trusting `trusted`.
fn write(dir: &Path, host: &str, issuer: &Authority, trusted: &[&Authority]) {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec![host.to_owned()])
        .unwrap()
        .signed_by(&key, issuer)
        .unwrap();
    fs::write(dir.join(CERTIFICATE), certificate.pem()).unwrap();
    fs::write(dir.join(KEY), key.serialize_pem()).unwrap();
    fs::write(
        dir.join(AUTHORITY),
        trusted.iter().map(|ca| ca.pem()).collect::<String>(),
    )
    .unwrap();
}

fn member(host: &str, issuer: &Authority) -> (TempDir, Arc<Tls>) {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), host, issuer, &[issuer]);
    let tls = Arc::new(Tls::load(dir.path()).unwrap());
    (dir, tls)
}

/// Connects and exchanges a byte each way: in TLS 1.3 the client learns only then that it was refused.
async fn round_trip(
    server: &Arc<Tls>,
    client: Option<&Arc<Tls>>,
    dialled: &str,
    client_auth: ClientAuth,
) -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let server = Arc::clone(server);
    let serve = tokio::spawn(async move {
        let (tcp, _) = listener.accept().await?;
        let mut conn = conn::accept(tcp, Some(&server), client_auth).await?;
        let byte = conn.read_u8().await?;
        conn.write_u8(byte).await?;
        conn.flush().await
    });
    let tcp = TcpStream::connect(address).await?;
    let mut conn = conn::connect(tcp, client, dialled).await?;
    conn.write_u8(7).await?;
    conn.flush().await?;
    let received = conn.read_u8().await;
    serve.await.unwrap()?;
    assert_eq!(received?, 7);
    Ok(())
}

#[tokio::test]
async fn only_plaintext_to_a_member_that_requires_tls_is_refused() {
    use TlsMode::{Allow, Prefer, Require};
    let (dir, _) = member("a.test", &authority("one"));
    let load = |mode| {
        Arc::new(Tls {
            mode,
            ..Tls::load(dir.path()).unwrap()
        })
    };
    for server in [Allow, Prefer, Require] {
        for client in [None, Some(Allow), Some(Prefer), Some(Require)] {
            let dialler = client.map(load);
            let result = round_trip(
                &load(server),
                dialler.as_ref(),
                "a.test",
                ClientAuth::Required,
            )
            .await;
            let is_refused = server == Require && matches!(client, None | Some(Allow));
            assert_eq!(result.is_err(), is_refused, "{client:?} to {server:?}");
        }
    }
}

#[tokio::test]
async fn members_of_one_authority_talk() {
    let ca = authority("one");
    let (_a, server) = member("a.peers.test", &ca);
    let (_b, client) = member("b.peers.test", &ca);
    round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Required)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_server_under_another_name_is_refused() {
    let ca = authority("one");
    let (_a, server) = member("a.peers.test", &ca);
    let (_b, client) = member("b.peers.test", &ca);
    assert!(
        round_trip(&server, Some(&client), "c.peers.test", ClientAuth::Required)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_client_of_another_authority_is_refused() {
    let (ca, other) = (authority("one"), authority("other"));
    let (_a, server) = member("a.peers.test", &ca);
    // The client trusts the server, so the failure is the server's own refusal.
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "b.peers.test", &other, &[&ca, &other]);
    let client = Arc::new(Tls::load(dir.path()).unwrap());
    assert!(
        round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Required)
            .await
            .is_err()
    );
    round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Disabled)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_connection_without_tls_is_refused() {
    let (_a, server) = member("a.peers.test", &authority("one"));
    assert!(
        round_trip(&server, None, "a.peers.test", ClientAuth::Required)
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_new_authority_is_used_without_restart() {
    let (old, new) = (authority("old"), authority("new"));
    let (dir_a, server) = member("a.peers.test", &old);
    let (dir_b, client) = member("b.peers.test", &old);
    assert!(!server.reload_if_changed().unwrap());

    write(dir_a.path(), "a.peers.test", &new, &[&new]);
    assert!(server.reload_if_changed().unwrap());
    assert!(
        round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Required)
            .await
            .is_err()
    );

    write(dir_b.path(), "b.peers.test", &new, &[&new]);
    assert!(client.reload_if_changed().unwrap());
    round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Required)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_half_written_rotation_keeps_the_old_certificates() {
    let ca = authority("one");
    let (dir, server) = member("a.peers.test", &ca);
    let (_b, client) = member("b.peers.test", &ca);
    fs::write(
        dir.path().join(KEY),
        KeyPair::generate().unwrap().serialize_pem(),
    )
    .unwrap();
    let error = server.reload_if_changed().unwrap_err();
    let is_key = matches!(
        error,
        TlsError::Invalid {
            cause: CredentialsError::Key(_),
            ..
        }
    );
    assert!(is_key, "{error}");
    round_trip(&server, Some(&client), "a.peers.test", ClientAuth::Required)
        .await
        .unwrap();
    write(dir.path(), "a.peers.test", &ca, &[&ca]);
    assert!(
        server.reload_if_changed().unwrap(),
        "a failed reload is tried again"
    );
}

#[test]
fn errors_name_the_file_and_the_fix() {
    let dir = tempfile::tempdir().unwrap();
    let load_error = |dir: &Path| Tls::load(dir).unwrap_err().to_string();
    assert!(
        load_error(dir.path()).contains("tls.crt cannot be read"),
        "{}",
        load_error(dir.path())
    );

    let (ca, other) = (authority("one"), authority("other"));
    write(dir.path(), "a.peers.test", &ca, &[&other]);
    assert!(
        load_error(dir.path()).contains("would be refused by peers"),
        "{}",
        load_error(dir.path())
    );

    write(dir.path(), "a.peers.test", &ca, &[&ca]);
    fs::write(dir.path().join(AUTHORITY), "nothing").unwrap();
    assert!(
        load_error(dir.path()).contains("ca.crt holds no certificate"),
        "{}",
        load_error(dir.path())
    );

    fs::write(dir.path().join(AUTHORITY), ca.pem()).unwrap();
    fs::write(dir.path().join(KEY), "nothing").unwrap();
    assert!(
        load_error(dir.path()).contains("tls.key holds no private key"),
        "{}",
        load_error(dir.path())
    );
}

#[tokio::test]
async fn a_silent_client_does_not_hold_a_handshake() {
    let (_a, server) = member("a.peers.test", &authority("one"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (tcp, _) = listener.accept().await.unwrap();
    let begun = std::time::Instant::now();
    assert!(
        conn::accept(tcp, Some(&server), ClientAuth::Required)
            .await
            .is_err()
    );
    assert!(begun.elapsed() < Duration::from_secs(8));
    drop(silent);
}

#[test]
fn a_certificate_that_does_not_name_the_member_is_refused_while_the_old_one_serves() {
    let ca = authority("one");
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), "a.peers.test", &ca, &[&ca]);
    let tls = Tls::load_for_names(dir.path(), &["a.peers.test"]).unwrap();
    assert_eq!(tls.problem(), None);
    write(dir.path(), "elsewhere.test", &ca, &[&ca]);
    let error = tls.reload_if_changed().unwrap_err().to_string();
    assert!(error.contains("lacks a.peers.test"), "{error}");
    let again = Tls::load_for_names(dir.path(), &["a.peers.test"]).unwrap_err();
    assert_eq!(again.to_string(), error, "so would a start");
}

#[test]
fn expiry_is_reported_and_exported() {
    let ca = authority("one");
    let dir = tempfile::tempdir().unwrap();
    let lasting = |seconds: i64| {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["a.peers.test".to_owned()]).unwrap();
        let now = SystemTime::now();
        params.not_before = (now - Duration::from_secs(30 * 24 * 3600)).into();
        params.not_after = match seconds {
            0.. => (now + Duration::from_secs(seconds.unsigned_abs())).into(),
            _ => (now - Duration::from_secs(seconds.unsigned_abs())).into(),
        };
        let certificate = params.signed_by(&key, &ca).unwrap();
        fs::write(dir.path().join(CERTIFICATE), certificate.pem()).unwrap();
        fs::write(dir.path().join(KEY), key.serialize_pem()).unwrap();
        fs::write(dir.path().join(AUTHORITY), ca.pem()).unwrap();
    };
    lasting(24 * 3600 - 60);
    let tls = Arc::new(Tls::load(dir.path()).unwrap());
    let problem = tls.problem().unwrap();
    assert_eq!(problem.code, BAD_CERTIFICATES);
    assert!(
        problem.message.contains("expires in 23 hours"),
        "{problem:?}"
    );
    let registry = crate::metrics::registry("K", "1").unwrap();
    register_expiry_metric(&tls, &registry).unwrap();
    let text = crate::metrics::text(&registry).unwrap();
    assert!(
        text.contains("\nquorate_certificate_remaining_seconds 86"),
        "{text}"
    );
    // A certificate that expired while in use.
    lasting(-3 * 3600);
    let expired = Credentials::read(Pem {
        certificate: &fs::read(dir.path().join(CERTIFICATE)).unwrap(),
        key: &fs::read(dir.path().join(KEY)).unwrap(),
        authority: ca.pem().as_bytes(),
    });
    tls.current.write().unwrap().credentials = Arc::new(expired.unwrap());
    let problem = tls.problem().unwrap();
    assert_eq!(problem.code, EXPIRED_CERTIFICATES);
    assert!(
        problem.message.contains("expired 3 hours ago"),
        "{problem:?}"
    );
}

/// Sends `request` in plaintext to a client port that requires TLS, and returns the whole reply.
async fn refusal(protocol: Protocol, request: &[u8]) -> Vec<u8> {
    let (_dir, tls) = member("a.test", &authority("one"));
    let tls = tls.for_clients(ClientTlsMode::Require, protocol);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (tcp, _) = listener.accept().await.unwrap();
    let exchange = async move {
        client.write_all(request).await.unwrap();
        if matches!(protocol, Protocol::Redis) {
            client.shutdown().await.unwrap();
        }
        let mut reply = Vec::new();
        // Kafka's port closes with the request unread, which resets the connection.
        _ = client.read_to_end(&mut reply).await;
        reply
    };
    let (accepted, reply) = tokio::join!(
        conn::accept(tcp, tls.as_ref(), ClientAuth::Disabled),
        exchange
    );
    assert_eq!(
        accepted.unwrap_err().to_string(),
        "the client does not use TLS"
    );
    reply
}

#[tokio::test]
async fn a_plaintext_client_is_told_to_use_tls() {
    use axum::response::IntoResponse;
    let put = "PUT /kv/a HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nv";
    let custom = Protocol::Http(Some(|_, detail| {
        format!("custom: {detail}").into_response()
    }));
    for (protocol, request, start, part) in [
        (
            Protocol::Http(None),
            put,
            "HTTP/1.1 400",
            "problems/tls-required",
        ),
        (
            custom,
            put,
            "HTTP/1.1 400",
            "custom: This port requires TLS.",
        ),
        (
            Protocol::Redis,
            "*1\r\n$4\r\nPING\r\n",
            "-ERR This port requires TLS.",
            "\r\n",
        ),
    ] {
        let reply = String::from_utf8(refusal(protocol, request.as_bytes()).await).unwrap();
        assert!(reply.starts_with(start) && reply.contains(part), "{reply}");
        assert!(reply.contains("`quorate connect`"), "{reply}");
    }
    let two_commands = b"*2\r\n$6\r\nCLIENT\r\n$7\r\nSETINFO\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n";
    let reply = String::from_utf8(refusal(Protocol::Redis, two_commands).await).unwrap();
    assert_eq!(reply.matches("-ERR This port requires TLS.").count(), 2);
    let api_versions = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff";
    assert_eq!(refusal(Protocol::Kafka, api_versions).await, b"");
}

#[tokio::test]
async fn a_plaintext_grpc_call_is_told_to_use_tls() {
    use hyper_util::rt::{TokioExecutor, TokioIo};
    let (_dir, tls) = member("a.test", &authority("one"));
    let tls = tls.for_clients(ClientTlsMode::Require, Protocol::Http(None));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (tcp, _) = listener.accept().await.unwrap();
    tokio::spawn(async move { conn::accept(tcp, tls.as_ref(), ClientAuth::Disabled).await });
    let handshake =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(client));
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let call = http::Request::post("http://a.test/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .body(axum::body::Body::from(&[0u8; 5][..]));
    let response = sender.send_request(call.unwrap()).await.unwrap();
    assert_eq!(response.headers()["grpc-status"], "9");
    let message = response.headers()["grpc-message"].to_str().unwrap();
    assert!(message.starts_with("This port requires TLS."), "{message}");
}

#[tokio::test]
async fn client_ports_have_their_own_mode() {
    let (_dir, tls) = member("a.test", &authority("one"));
    assert!(
        tls.for_clients(ClientTlsMode::Disable, Protocol::Kafka)
            .is_none()
    );
    for mode in [ClientTlsMode::Allow, ClientTlsMode::Require] {
        let port = tls.for_clients(mode, Protocol::Kafka).unwrap();
        round_trip(&port, Some(&tls), "a.test", ClientAuth::Disabled)
            .await
            .unwrap();
        let plain = round_trip(&port, None, "a.test", ClientAuth::Disabled).await;
        assert_eq!(plain.is_ok(), mode == ClientTlsMode::Allow);
    }
    assert!(
        round_trip(&tls, None, "a.test", ClientAuth::Required)
            .await
            .is_err()
    );
}
