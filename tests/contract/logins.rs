//! Tries a password on every member, in every protocol that a binding offers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::Resource;

const TIMEOUT: Duration = Duration::from_secs(30);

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
                _ => client.through(&member.name).ping(),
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
                results.iter().all(|it| it.is_ok() == is_served),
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
fn anonymous_kafka(address: SocketAddr) -> Result<()> {
    // Metadata v1 for no topics.
    let request = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    Ok(send(address, &request)?.read_exact(&mut [0; 8])?)
}

fn redis(address: SocketAddr, password: Option<&str>) -> Result<()> {
    let login = password.map(|it| format!("AUTH default {it}\r\n"));
    let request = login.unwrap_or_default() + "PING\r\nQUIT\r\n";
    let mut reply = String::new();
    send(address, request.as_bytes())?.read_to_string(&mut reply)?;
    ensure!(reply.starts_with('+') && reply.contains("PONG"), "{reply}");
    Ok(())
}

fn dynamodb(address: SocketAddr, password: Option<&str>) -> Result<()> {
    let output = Command::new("curl")
        .args(["-s", "--noproxy", "*", "-m", "30", "-d", "{}"])
        .args(["--aws-sigv4", "aws:amz:us-east-1:dynamodb"])
        .args(["-u", &format!("password:{}", password.unwrap_or("unused"))])
        .args(["-H", "X-Amz-Target: DynamoDB_20120810.ListTables"])
        .args(["-H", "Content-Type: application/x-amz-json-1.0"])
        .arg(format!("http://{address}/"))
        .output()?;
    let reply = String::from_utf8_lossy(&output.stdout);
    ensure!(reply.contains("TableNames"), "{reply}");
    Ok(())
}

/// Logs in as `root`, and reads a key with the token.
fn etcd(address: SocketAddr, password: Option<&str>) -> Result<()> {
    let call = |method: &str, token: &str, message: &[u8]| {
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
            .args(["--data-binary", &format!("@{}", body.path().display())])
            .arg(format!("http://{address}/etcdserverpb.{method}"))
            .output()?;
        ensure!(!output.stdout.is_empty(), "{method} was refused");
        anyhow::Ok(output.stdout)
    };
    let mut token = String::new();
    if let Some(password) = password {
        let request = format!(
            "\n\x04root\x12{}{password}",
            char::from(u8::try_from(password.len())?)
        );
        let reply = call("Auth/Authenticate", "", request.as_bytes())?;
        // The token follows the frame's prefix and the response header.
        token = String::from_utf8(reply[9 + usize::from(reply[6])..].to_vec())?;
    }
    call("KV/Range", &token, b"\n\x01k").map(drop)
}
