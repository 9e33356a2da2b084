//! Tries a password on every member, in every protocol that a binding offers.
//!
//! Each attempt returns whether it was served. Only the protocol's own refusal of credentials
//! counts as not served. Anything else, such as a timeout, is an error.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::ErrorCode;

use super::client::Unauthorized;
use super::{Client, Resource};

const TIMEOUT: Duration = Duration::from_secs(30);

impl Client<'_> {
    /// Whether the kind's main protocol accepts the client's credentials.
    pub fn is_served(&self) -> Result<bool> {
        // The Kafka client reports the broker's code only as text.
        let sasl_refusal = ErrorCode::SASL_AUTHENTICATION_FAILED.to_string();
        match self.ping() {
            Ok(()) => Ok(true),
            Err(error) if error.is::<Unauthorized>() => Ok(false),
            Err(error) if format!("{error:#}").contains(&sasl_refusal) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl Resource<'_> {
    /// Checks a login without TLS. `None` is an anonymous client.
    pub fn expect_login(&self, password: Option<&str>, is_served: bool) -> Result<()> {
        let mut client = self.client()?;
        client.binding.remove("password");
        client
            .binding
            .extend(password.map(|it| ("password".into(), it.into())));
        for member in self.members()? {
            let ip = member.ip.context("a member has no address")?;
            let main = match (self.kind.name, password) {
                ("CommitLog", None) => anonymous_kafka((ip, member.ports["client"]).into()),
                _ => client.through(&member.name).is_served(),
            };
            let mut results = vec![main];
            if let Some(port) = client.binding.get("redis-port") {
                results.push(redis(SocketAddr::new(ip, port.parse()?), password));
            }
            if let Some(port) = member.port("etcd") {
                results.push(etcd(SocketAddr::new(ip, port), password));
            }
            if let Some(port) = member.port("dynamodb") {
                results.push(dynamodb(SocketAddr::new(ip, port), password));
            }
            ensure!(
                results
                    .iter()
                    .all(|it| it.as_ref().ok() == Some(&is_served)),
                "{password:?} at {}: {results:?}",
                member.name
            );
        }
        Ok(())
    }
}

fn send(address: SocketAddr, request: &[u8]) -> Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(request)?;
    Ok(stream)
}

/// A broker refuses by closing the connection, which a Kafka client would retry for a minute.
fn anonymous_kafka(address: SocketAddr) -> Result<bool> {
    // Metadata v1 for no topics.
    let request = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    match send(address, &request)?.read_exact(&mut [0; 8]) {
        Ok(()) => Ok(true),
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            // A broker that is stopping closes connections too. ApiVersions v0 needs no login.
            let request = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
            send(address, &request)?.read_exact(&mut [0; 8])?;
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

fn redis(address: SocketAddr, password: Option<&str>) -> Result<bool> {
    let login = password.map(|it| format!("AUTH default {it}\r\n"));
    let request = login.unwrap_or_default() + "PING\r\nQUIT\r\n";
    let mut reply = String::new();
    send(address, request.as_bytes())?.read_to_string(&mut reply)?;
    let refusal = if password.is_some() {
        "-WRONGPASS"
    } else {
        "-NOAUTH"
    };
    let is_served = reply.starts_with('+') && reply.contains("PONG");
    let is_refused = reply.starts_with(refusal) && !reply.contains("PONG");
    ensure!(is_served || is_refused, "{reply}");
    Ok(is_served)
}

fn dynamodb(address: SocketAddr, password: Option<&str>) -> Result<bool> {
    let output = Command::new("curl")
        .args(["-s", "--noproxy", "*", "-m", "30", "-d", "{}"])
        .args(["--aws-sigv4", "aws:amz:us-east-1:dynamodb"])
        .args(["-u", &format!("password:{}", password.unwrap_or("unused"))])
        .args(["-H", "X-Amz-Target: DynamoDB_20120810.ListTables"])
        .args(["-H", "Content-Type: application/x-amz-json-1.0"])
        .arg(format!("http://{address}/"))
        .output()?;
    let reply = String::from_utf8_lossy(&output.stdout);
    let is_served = reply.contains("TableNames");
    let is_refused = reply.contains("InvalidSignatureException");
    ensure!(
        is_served || is_refused,
        "curl ended with {}: {reply}",
        output.status
    );
    Ok(is_served)
}

/// Logs in as `root`, and reads a key with the token.
fn etcd(address: SocketAddr, password: Option<&str>) -> Result<bool> {
    // The response, or `None` if the status has this message of etcd's.
    let call = |method: &str, token: &str, message: &[u8], refusal: &str| {
        let headers = tempfile::NamedTempFile::new()?;
        let mut body = tempfile::NamedTempFile::new()?;
        body.write_all(&[&[0, 0, 0, 0, u8::try_from(message.len())?], message].concat())?;
        let output = Command::new("curl")
            .args([
                "-s",
                "--noproxy",
                "*",
                "-m",
                "30",
                "--http2-prior-knowledge",
            ])
            .args([
                "-H",
                "content-type: application/grpc",
                "-H",
                &format!("token:{token}"),
            ])
            .arg("--dump-header")
            .arg(headers.path())
            .args(["--data-binary", &format!("@{}", body.path().display())])
            .arg(format!("http://{address}/etcdserverpb.{method}"))
            .output()?;
        let headers = std::fs::read_to_string(headers.path())?.replace("%20", " ");
        if !output.stdout.is_empty() {
            Ok(Some(output.stdout))
        } else if headers.contains(refusal) {
            Ok(None)
        } else {
            bail!("{method}: curl ended with {}: {headers}", output.status)
        }
    };
    let mut token = String::new();
    if let Some(password) = password {
        let request = format!(
            "\n\x04root\x12{}{password}",
            char::from(u8::try_from(password.len())?)
        );
        let Some(reply) = call(
            "Auth/Authenticate",
            "",
            request.as_bytes(),
            "invalid user ID or password",
        )?
        else {
            return Ok(false);
        };
        // The token follows the frame's prefix and the response header.
        token = String::from_utf8(reply[9 + usize::from(reply[6])..].to_vec())?;
    }
    Ok(call("KV/Range", &token, b"\n\x01k", "user name is empty")?.is_some())
}

#[test]
fn a_connection_that_closes_without_a_response_is_not_a_refusal() -> Result<()> {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || listener.incoming().for_each(drop));
    for password in [None, Some("wrong")] {
        for attempt in [redis, etcd, dynamodb] {
            ensure!(attempt(address, password).is_err());
        }
    }
    ensure!(anonymous_kafka(address).is_err());
    Ok(())
}
