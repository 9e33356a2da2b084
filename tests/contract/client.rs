//! A client of any kind, with the credentials and the CA of a binding.
//!
//! Services cannot be reached from outside a cluster, so it picks a ready pod as they do. Each
//! request has its own connection, because a pooled one would hide a refused password.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_kind_clients::commit_log::client::Client as KafkaClient;
use quorate_kind_clients::commit_log::tls::TlsConfig;
use quorate_net_client::dialer::{Dialer, Dialing, Stream};
use quorate_net_client::http::{Client as HttpClient, request};
use quorate_resource_client::Member;
use quorate_testkit::Listener;
use serde_json::Value;

use super::Resource;
use super::kinds::Data;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_REDIRECTS: usize = 4;

/// The cause of an error if the member responded with 401.
#[derive(Debug)]
pub struct Unauthorized;

impl std::fmt::Display for Unauthorized {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the credentials were refused")
    }
}

impl std::error::Error for Unauthorized {}

#[derive(Clone)]
pub struct Client<'a> {
    pub resource: Resource<'a>,
    /// The entries `username`, `password` and `ca.crt` are used. The last turns TLS on.
    pub binding: BTreeMap<String, String>,
    /// The pod that gets the requests, ready or not.
    pub member: Option<String>,
}

impl<'a> Client<'a> {
    pub fn new(resource: Resource<'a>, binding: BTreeMap<String, String>) -> Self {
        Self {
            resource,
            binding,
            member: None,
        }
    }

    /// A copy with one entry of the binding replaced.
    pub fn with(&self, entry: &str, value: &str) -> Self {
        let mut copy = self.clone();
        copy.binding.insert(entry.into(), value.into());
        copy
    }

    /// A copy that sends its requests to one pod.
    pub fn through(&self, member: &str) -> Self {
        Self {
            member: Some(member.into()),
            ..self.clone()
        }
    }

    /// Stores a key, which must be a DNS label, with itself as the value.
    pub fn write(&self, key: &str) -> Result<()> {
        self.write_padded(key, 0)
    }

    /// Like [`Self::write`], with random bytes after the value.
    pub fn write_padded(&self, key: &str, bytes: usize) -> Result<()> {
        let padding: String = (0..bytes).map(|_| fastrand::alphanumeric()).collect();
        (self.data()?.write)(self, key, &format!("{key}.{padding}"))
    }

    /// Whether the key exists. A wrong value is an error.
    pub fn has(&self, key: &str) -> Result<bool> {
        let Some(value) = (self.data()?.read)(self, key)? else {
            return Ok(false);
        };
        ensure!(value.split('.').next() == Some(key), "{key} is {value}");
        Ok(true)
    }

    pub fn delete(&self, key: &str) -> Result<()> {
        self.data()?.delete.context("the kind has no delete")?(self, key)
    }

    /// Sends one request that changes nothing.
    pub fn ping(&self) -> Result<()> {
        match self.resource.kind.data {
            Some(_) => self.has("ping").map(drop),
            None => self.send("GET", "/", "").map(drop),
        }
    }

    fn data(&self) -> Result<&'static Data> {
        let data = self.resource.kind.data.as_ref();
        data.context("the kind stores nothing")
    }

    /// The body of a successful HTTP response, or `None` for 404. It follows redirects.
    pub fn send(&self, method: &str, path: &str, body: &str) -> Result<Option<String>> {
        let members = self.resource.members()?;
        let mut member = self.pick(&members)?;
        let mut path = path.to_owned();
        let login = self.authorization();
        let mut headers = Vec::from_iter(login.as_deref().map(|it| ("authorization", it)));
        if body.starts_with('{') {
            headers.push(("content-type", "application/json"));
        }
        for _ in 0..MAX_REDIRECTS {
            let name = self.server_name(member);
            let trust = self.binding.get("ca.crt").map(|ca| (ca.as_bytes(), &*name));
            let scheme = if trust.is_some() { "https" } else { "http" };
            let address = address(member, self.resource.kind.http_port)?;
            let url = format!("{scheme}://{address}{path}");
            let client = HttpClient::new(trust, 0)?;
            let sent = client.send(request(method, &url, &headers, body.to_owned())?);
            let sent = async { tokio::time::timeout(REQUEST_TIMEOUT, sent).await? };
            let what = format!("{method} {path} at {}", member.name);
            let response = self.resource.host.block_on(sent).context(what.clone())?;
            let text = String::from_utf8_lossy(response.body()).into_owned();
            match response.status().as_u16() {
                200..300 => return Ok(Some(text)),
                401 => return Err(Unauthorized).context(format!("{what}: 401 {text}")),
                404 => return Ok(None),
                307 => {
                    let target: http::Uri = response.headers()["location"].to_str()?.parse()?;
                    let host = target.host().context("a redirect without a host")?;
                    let found = members.iter().find(|it| it.has_host(host));
                    member = found.with_context(|| format!("{host} is no member"))?;
                    path = target.path_and_query().context("no path")?.to_string();
                }
                status => bail!("{what}: {status} {text}"),
            }
        }
        bail!("{method} {path}: too many redirects")
    }

    /// Like [`Self::send`], but 404 is an error.
    pub fn call(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let response = self.send(method, path, body)?;
        response.with_context(|| format!("{method} {path}: 404"))
    }

    pub fn get_json(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.call("GET", path, "")?)?)
    }

    /// A client of a CommitLog's brokers. Like any Kafka client, it retries during a failover.
    pub fn kafka(&self) -> Result<KafkaClient> {
        let members = self.resource.members()?;
        let first = self.pick(&members)?;
        let tls = self.binding.get("ca.crt");
        let tls = tls.map(|ca| TlsConfig::new(ca.as_bytes(), Some(self.server_name(first))));
        let entry = |name: &str| self.binding.get(name).cloned();
        let seed = address(first, "client")?.to_string();
        let client = KafkaClient::new(vec![seed], tls.transpose()?)
            .with_login(entry("username").zip(entry("password")));
        let dialer = Arc::new(PodDialer(members));
        let host = self.resource.host;
        Ok(host.block_on(async { client.with_dialer(dialer) }))
    }

    /// A named port of a member, with the binding's CA.
    pub fn listener(&self, member: &Member, port: &str) -> Result<Listener> {
        Ok(Listener {
            address: address(member, port)?,
            ca: self.binding.get("ca.crt").cloned(),
            server_name: self.server_name(member),
        })
    }

    fn authorization(&self) -> Option<String> {
        let password = self.binding.get("password")?;
        if self.resource.kind.name != "CommitLog" {
            return Some(format!("Bearer {password}"));
        }
        let login = format!("{}:{password}", self.binding.get("username")?);
        Some(format!("Basic {}", BASE64_STANDARD.encode(login)))
    }

    fn pick<'m>(&self, members: &'m [Member]) -> Result<&'m Member> {
        let candidates = members.iter().filter(|it| match &self.member {
            Some(name) => it.name == *name,
            None => it.is_ready,
        });
        fastrand::choice(Vec::from_iter(candidates)).context("no member is ready")
    }

    /// The binding's DNS name, or else the member's.
    fn server_name(&self, member: &Member) -> String {
        match self.binding.get("host") {
            Some(host) if host.parse::<IpAddr>().is_err() => host.clone(),
            _ => format!("{}.cluster.local", member.host),
        }
    }
}

pub(super) fn address(member: &Member, port: &str) -> Result<SocketAddr> {
    let address = member.ip.zip(member.port(port)).map(SocketAddr::from);
    address.with_context(|| format!("{} has no address for {port}", member.name))
}

/// Sends a signed request. Returns whether it succeeded, and the response or curl's error.
pub(super) fn call_dynamodb(
    listener: &Listener,
    password: Option<&str>,
    operation: &str,
    body: &str,
) -> Result<(bool, String)> {
    let options = [
        "--fail-with-body",
        "--aws-sigv4",
        "aws:amz:us-east-1:dynamodb",
        "-u",
        &format!("password:{}", password.unwrap_or("unused")),
        "-H",
        &format!("X-Amz-Target: DynamoDB_20120810.{operation}"),
        "-H",
        "Content-Type: application/x-amz-json-1.0",
    ];
    let output = listener.curl("/", &options, Some(body.as_bytes()))?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Ok((output.status.success(), text))
}

/// Resolves the names that brokers advertise, which this machine's resolver does not know.
struct PodDialer(Vec<Member>);

impl Dialer for PodDialer {
    fn dial<'a>(&'a self, host: &'a str, port: u16) -> Dialing<'a> {
        Box::pin(async move {
            let member = self.0.iter().find(|it| it.has_host(host));
            let ip = member.and_then(|it| it.ip).ok_or(io::ErrorKind::NotFound)?;
            let connected = tokio::net::TcpStream::connect((ip, port));
            let stream = tokio::time::timeout(Duration::from_secs(2), connected).await??;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}
