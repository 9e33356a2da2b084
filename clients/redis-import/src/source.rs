//! The Redis that is imported: finds its shards, and connects to their primaries.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_net_client::dialer::Stream;
use quorate_outbound::Outbound;
use tokio::net::TcpStream;

use crate::progress::Reporter;
use crate::retry::transient;
use crate::session::{Login, Session};
use crate::slots::{Address, SlotMap, slot};
use crate::source_guard::ensure_linked;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// What is imported or compared.
pub enum Input {
    /// RDB files, such as one for each shard of a cluster.
    Files(Vec<PathBuf>),
    Server(Box<Source>),
}

/// A running Redis or Valkey.
pub struct Source {
    seed: Address,
    tls: Option<Outbound>,
    login: Option<Login>,
    pub(crate) reporter: Reporter,
    /// A cluster's map when the copy started.
    cluster: Option<SlotMap>,
}

impl Source {
    /// `seed` is the host and port of the server, or of any node of a cluster.
    pub fn new(
        seed: Address,
        tls: Option<Outbound>,
        login: Option<Login>,
        reporter: Reporter,
    ) -> Self {
        Self {
            seed,
            tls,
            login,
            reporter,
            cluster: None,
        }
    }

    /// Reads the topology for a new copy, and returns the number of shards.
    pub(crate) async fn discover(&mut self) -> Result<usize> {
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
    pub(crate) async fn primaries(&self) -> Result<Vec<Address>> {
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
    pub(crate) async fn connect(&self) -> Result<Vec<Session>> {
        let mut shards = Vec::new();
        for primary in self.primaries().await? {
            shards.push(self.dial(&primary).await?);
        }
        Ok(shards)
    }

    /// Fails if a shard is a replica that has lost its primary.
    pub(crate) async fn ensure_linked(&self) -> Result<()> {
        for mut shard in self.connect().await? {
            ensure_linked(&shard.call("INFO replication").await?)?;
        }
        Ok(())
    }

    /// The index of a key's shard.
    pub(crate) fn shard_of(&self, key: &[u8]) -> usize {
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

    pub(crate) async fn dial(&self, (host, port): &Address) -> Result<Session> {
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
        Session::open(stream, self.login.as_ref()).await
    }
}
