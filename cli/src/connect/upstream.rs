//! The members behind the proxy: selects one, and connects to it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use quorate_kind_clients::table::printable;
use quorate_resource_client::{Member, ResourceClient};
use tokio::io::{AsyncRead, AsyncWrite};

use super::tls::{self, Tls};

/// How long a connection to [`Route::Any`] waits for a ready member, before it tries the others.
const READY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Clients reconnect in a loop, so the same warning is printed only this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Where a local port leads.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Route {
    /// A ready member that serves the same data as the first one.
    Any,
    /// The member with this pod name or IP address.
    Member(String),
}

pub(super) struct Upstream {
    client: ResourceClient,
    tls: Option<Tls>,
    /// [`Route::Any`] stays in this StatefulSet, because another one is another region.
    stateful_set: String,
    is_cluster: bool,
    members: Mutex<Vec<Member>>,
    warnings: Mutex<HashMap<String, Instant>>,
}

impl Upstream {
    pub fn new(client: ResourceClient, tls: Option<Tls>, members: Vec<Member>) -> Self {
        let first = members.first().expect("the caller found a member");
        Self {
            client,
            tls,
            stateful_set: stateful_set(first).to_owned(),
            is_cluster: first.port("peer").or(first.port("bus")).is_some(),
            members: Mutex::new(members),
            warnings: Mutex::default(),
        }
    }

    /// False if the members are independent of each other.
    pub fn is_cluster(&self) -> bool {
        self.is_cluster
    }

    pub fn members(&self) -> Vec<Member> {
        self.members.lock().expect("not poisoned").clone()
    }

    pub fn set_members(&self, members: Vec<Member>) {
        *self.members.lock().expect("not poisoned") = members;
    }

    /// The route to an advertised host. Its pod may be missing, or not yet known from the watch.
    pub fn route_to(&self, host: &str) -> Route {
        let members = self.members.lock().expect("not poisoned");
        let name = match members.iter().find(|member| member.has_host(host)) {
            Some(member) => member.name.as_str(),
            None if host.parse::<IpAddr>().is_ok() => host,
            None => host.split_once('.').map_or(host, |(pod, _)| pod),
        };
        Route::Member(name.to_owned())
    }

    /// Connects to a named port. Only members are ever dialed, whatever a response advertised.
    pub async fn open(
        &self,
        route: &Route,
        port: &str,
        alpn: Option<&str>,
    ) -> Result<Box<dyn Stream>> {
        if let Route::Member(name) = route {
            // No retry: the failure makes a cluster client refresh its topology.
            let members = self.members();
            let member = members
                .iter()
                .find(|it| it.name == *name || it.has_host(name));
            let member = member.with_context(|| format!("the member {name} has no pod"))?;
            return self.open_member(member, port, alpn).await;
        }
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let is_last_round = Instant::now() >= deadline;
            let mut failure = anyhow!("no pod of {} is ready", self.stateful_set);
            for member in self.members() {
                let has_same_data = stateful_set(&member) == self.stateful_set
                    && (self.is_cluster || member.name.ends_with("-0"));
                if has_same_data && (member.is_ready || is_last_round) {
                    match self.open_member(&member, port, alpn).await {
                        Ok(stream) => return Ok(stream),
                        Err(error) => failure = error,
                    }
                }
            }
            if is_last_round {
                return Err(failure);
            }
            self.warn(&anyhow!("{failure:#}; retrying"));
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn open_member(
        &self,
        member: &Member,
        port: &str,
        alpn: Option<&str>,
    ) -> Result<Box<dyn Stream>> {
        let name = &member.name;
        let port = member
            .port(port)
            .with_context(|| format!("{name} has no {port} port"))?;
        let Some(tls) = &self.tls else {
            return Ok(Box::new(self.client.open(member, port).await?));
        };
        let attempt = || async move {
            let stream = self.client.open(member, port).await?;
            tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.handshake(stream, alpn))
                .await
                .unwrap_or_else(|_| Err(anyhow!("timed out")))
                .with_context(|| format!("the TLS handshake with {name} failed"))
        };
        let mut stream = attempt().await;
        if stream.as_ref().is_err_and(tls::is_untrusted) {
            tls.reload().await?;
            stream = attempt().await;
        }
        Ok(Box::new(stream?))
    }

    /// Prints a warning, unless it was printed recently.
    pub fn warn(&self, error: &anyhow::Error) {
        let text = format!("{error:#}");
        let mut warnings = self.warnings.lock().expect("not poisoned");
        warnings.retain(|_, printed| printed.elapsed() < WARNING_INTERVAL);
        warnings.entry(text).or_insert_with_key(|text| {
            self.client.warn(&printable(text));
            Instant::now()
        });
    }
}

/// The name of a member's StatefulSet.
pub(super) fn stateful_set(member: &Member) -> &str {
    member
        .name
        .rsplit_once('-')
        .map_or(&member.name, |(set, _)| set)
}
