//! Tries a password on every member, in every protocol that it serves.
//!
//! Each attempt returns whether it was served. Only the protocol's own refusal of credentials
//! counts as not served. Anything else, such as a timeout, is an error.

use std::io::{BufRead, BufReader, ErrorKind, Read};

use anyhow::{Context, Result, bail, ensure};
use quorate_kafka::ErrorCode;
use quorate_resource_client::Member;
use quorate_testkit::Listener;

use super::client::{Unauthorized, call_dynamodb};
use super::{Client, Resource};

/// Tries a password, or none, on one port.
pub(super) type Attempt = fn(&Listener, Option<&str>) -> Result<bool>;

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

    /// Whether each client port of a member accepts the client's password.
    fn try_ports(&self, member: &Member) -> Vec<Result<bool>> {
        let kind = self.resource.kind.name;
        let password = self.binding.get("password").map(String::as_str);
        let mut results = Vec::new();
        // The raw attempts have no user name, which a CommitLog needs.
        let has_user = kind == "CommitLog" && password.is_some();
        if kind != "CommitLog" || has_user {
            results.push(self.through(&member.name).is_served());
        }
        for port in member.ports.keys().filter(|_| !has_user) {
            if let Some(attempt) = attempt_for(kind, port) {
                let result = self.listener(member, port);
                let result = result.and_then(|listener| attempt(&listener, password));
                results.push(result.with_context(|| port.clone()));
            }
        }
        results
    }
}

impl Resource<'_> {
    /// Checks a login, over TLS if the binding has a CA. `None` is an anonymous client.
    pub fn expect_login(&self, password: Option<&str>, is_served: bool) -> Result<()> {
        let mut client = self.client()?;
        client.binding.remove("password");
        client
            .binding
            .extend(password.map(|it| ("password".into(), it.into())));
        for member in self.members()? {
            let results = client.try_ports(&member);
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

/// The protocol of a named port. `None` if the port is not for clients.
pub(super) fn attempt_for(kind: &str, port: &str) -> Option<Attempt> {
    match (kind, port) {
        ("CommitLog", "client") => Some(|listener, _| anonymous_kafka(listener)),
        ("Cache", "client" | "sentinel") | (_, "redis") => Some(redis),
        (_, "client" | "http") => Some(http),
        (_, "etcd") => Some(etcd),
        (_, "dynamodb") => Some(dynamodb),
        _ => None,
    }
}

/// Requests an unknown path, so 404 means that every check has passed.
fn http(listener: &Listener, password: Option<&str>) -> Result<bool> {
    let mut options = vec!["-w", "\n%{http_code}"];
    options.extend(password.into_iter().flat_map(|it| ["--oauth2-bearer", it]));
    let output = listener.curl("/unknown", &options, None)?;
    match String::from_utf8_lossy(&output.stdout).rsplit_once('\n') {
        Some((_, "404")) => Ok(true),
        Some((_, "401")) => Ok(false),
        _ => bail!("{output:?}"),
    }
}

/// A broker refuses by closing the connection, which a Kafka client would retry for a minute.
fn anonymous_kafka(listener: &Listener) -> Result<bool> {
    // Metadata v1 for no topics.
    let request = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    match listener.send(&request)?.read_exact(&mut [0; 8]) {
        Ok(()) => Ok(true),
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            // A broker that is stopping closes connections too. ApiVersions v0 needs no login.
            let request = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
            listener.send(&request)?.read_exact(&mut [0; 8])?;
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

fn redis(listener: &Listener, password: Option<&str>) -> Result<bool> {
    let login = password.map(|it| format!("AUTH default {it}\r\n"));
    let request = login.unwrap_or_default() + "PING\r\n";
    let lines = BufReader::new(listener.send(request.as_bytes())?).lines();
    let replies = lines.take(request.lines().count());
    let reply = replies.collect::<Result<Vec<_>, _>>()?.concat();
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

fn dynamodb(listener: &Listener, password: Option<&str>) -> Result<bool> {
    let (_, reply) = call_dynamodb(listener, password, "ListTables", "{}")?;
    let is_served = reply.contains("TableNames");
    let is_refused = reply.contains("InvalidSignatureException");
    ensure!(is_served || is_refused, "{reply}");
    Ok(is_served)
}

/// Logs in as `root`, and reads a key with the token.
fn etcd(listener: &Listener, password: Option<&str>) -> Result<bool> {
    // The response, or `None` if the status has this message of etcd's.
    let call = |method: &str, token: &str, message: &[u8], refusal: &str| {
        let headers = tempfile::NamedTempFile::new()?;
        let body = [&[0, 0, 0, 0, u8::try_from(message.len())?], message].concat();
        let options = [
            "--http2-prior-knowledge",
            "-H",
            "content-type: application/grpc",
            "-H",
            &format!("token:{token}"),
            "--dump-header",
            &headers.path().to_string_lossy(),
        ];
        let output = listener.curl(&format!("/etcdserverpb.{method}"), &options, Some(&body))?;
        let headers = std::fs::read_to_string(headers.path())?.replace("%20", " ");
        if headers.contains("grpc-status: 0") {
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
    let server = std::net::TcpListener::bind("127.0.0.1:0")?;
    let listener = Listener {
        address: server.local_addr()?,
        ca: None,
        server_name: "localhost".into(),
    };
    std::thread::spawn(move || server.incoming().for_each(drop));
    for password in [None, Some("wrong")] {
        for attempt in [http, redis, etcd, dynamodb] {
            ensure!(attempt(&listener, password).is_err());
        }
    }
    ensure!(anonymous_kafka(&listener).is_err());
    Ok(())
}
