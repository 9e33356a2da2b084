//! The Redis that is imported: finds its shards, and connects to their primaries.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::credentials::Credentials;
use quorate_net_client::dialer::Stream;
use quorate_outbound::Outbound;
use tokio::net::TcpStream;

use super::args::CommonArgs;
use super::connection::Connection;
use super::retry::transient;
use super::slots::{Address, SlotMap, slot};
use super::source_guard::ensure_linked;
use crate::outbound::outbound;

/// A flag would show the password in the process list.
const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Source {
    seed: Address,
    tls: Option<Outbound>,
    login: Option<Credentials>,
    /// A cluster's map when the copy started.
    cluster: Option<SlotMap>,
}

impl Source {
    pub fn new(url: &str, args: &CommonArgs) -> Result<Self> {
        ensure!(
            !url.contains('@'),
            "--from takes no credentials: use --from-user and {PASSWORD_VARIABLE}"
        );
        let url: http::Uri = url.parse().context("--from is not a URL")?;
        let is_tls = url.scheme_str() == Some("rediss");
        ensure!(
            is_tls || url.scheme_str() == Some("redis"),
            "--from must begin with redis:// or rediss://"
        );
        let identity = args.from_cert.as_deref().zip(args.from_key.as_deref());
        ensure!(
            is_tls || (args.from_ca.is_none() && identity.is_none()),
            "--from-ca and --from-cert need a --from that begins with rediss://"
        );
        ensure!(
            url.path() == "/" && url.query().is_none(),
            "--from must end after the port: all databases are imported"
        );
        let host = url.host().context("--from has no host")?;
        let has_port = url.authority().is_some_and(|it| it != host);
        ensure!(
            has_port == url.port().is_some(),
            "--from has an invalid port"
        );
        let tls = is_tls.then(|| outbound(args.from_ca.as_deref(), identity));
        let password = std::env::var(PASSWORD_VARIABLE)
            .ok()
            .filter(|it| !it.is_empty());
        let user = args.from_user.clone();
        ensure!(
            user.is_none() || password.is_some(),
            "--from-user needs {PASSWORD_VARIABLE}"
        );
        Ok(Self {
            seed: (
                host.trim_matches(['[', ']']).into(),
                url.port_u16().unwrap_or(6379),
            ),
            tls: tls.transpose()?,
            login: password.map(|secret| Credentials { user, secret }),
            cluster: None,
        })
    }

    /// Reads the topology for a new copy, and returns the number of shards.
    pub async fn discover(&mut self) -> Result<usize> {
        if self.cluster.is_none() {
            let info = self.dial(&self.seed).await?.call("INFO cluster").await?;
            if info.field("cluster_enabled") != Some(1) {
                return Ok(1);
            }
        }
        let map = self.slot_map().await?;
        Ok(self.cluster.insert(map).primaries.len())
    }

    /// The current primary of each shard. Fails if slots have moved, because the streams of two
    /// shards have no common order.
    pub async fn primaries(&self) -> Result<Vec<Address>> {
        let Some(initial) = &self.cluster else {
            return Ok(vec![self.seed.clone()]);
        };
        let map = self.slot_map().await?;
        if map.shards != initial.shards {
            return Err(transient("slots of the source have moved"));
        }
        Ok(map.primaries)
    }

    /// A new connection to each shard. The source may close an idle one between two passes.
    pub async fn connect(&self) -> Result<Vec<Connection>> {
        let mut shards = Vec::new();
        for primary in self.primaries().await? {
            shards.push(self.dial(&primary).await?);
        }
        Ok(shards)
    }

    /// Fails if a shard is a replica that has lost its primary.
    pub async fn ensure_linked(&self) -> Result<()> {
        for mut shard in self.connect().await? {
            ensure_linked(&shard.call("INFO replication").await?)?;
        }
        Ok(())
    }

    /// The index of a key's shard.
    pub fn shard_of(&self, key: &[u8]) -> usize {
        self.cluster.as_ref().map_or(0, |map| map.shards[slot(key)])
    }

    async fn slot_map(&self) -> Result<SlotMap> {
        let mut map = self.slot_map_of(&self.seed).await;
        for node in self.cluster.iter().flat_map(|it| &it.nodes) {
            if map.is_err() {
                map = self.slot_map_of(node).await;
            }
        }
        map
    }

    async fn slot_map_of(&self, node: &Address) -> Result<SlotMap> {
        SlotMap::read(&mut self.dial(node).await?, &node.0).await
    }

    pub async fn dial(&self, (host, port): &Address) -> Result<Connection> {
        let connect = async {
            if let Some(tls) = &self.tls {
                return anyhow::Ok::<Box<dyn Stream>>(Box::new(
                    tls.connect_tls(host, *port).await?,
                ));
            }
            let tcp = TcpStream::connect((host.as_str(), *port)).await?;
            tcp.set_nodelay(true)?;
            Ok(Box::new(tcp))
        };
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, connect).await;
        let stream = stream.map_err(Into::into).flatten().map_err(transient);
        let stream = stream.with_context(|| format!("cannot connect to {host}:{port}"))?;
        Connection::open(stream, self.login.as_ref()).await
    }
}
