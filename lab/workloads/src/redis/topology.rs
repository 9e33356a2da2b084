//! Finds out from `INFO` how the Redis nodes are arranged.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use redis::{InfoDict, cmd, from_redis_value};

use super::connections::Connections;
use crate::endpoints::{Endpoints, Node};
use crate::request::Failure;

const INFO_TIMEOUT: Duration = Duration::from_secs(1);

/// How a client finds the primary of a key. Nodes are named, because a pod's address can change.
pub(super) enum Topology {
    /// Any node redirects to it.
    Cluster,
    /// Any of these sentinels names it.
    Sentinel(Vec<String>),
    /// Keys are spread over these primaries, which never change.
    Static(Vec<String>),
}

/// A reply to `INFO`.
pub(super) struct Info(InfoDict);

impl Info {
    pub async fn of(endpoints: &Endpoints, address: &str) -> Result<Self, Failure> {
        let (mut connections, info) = (Connections::default(), cmd("INFO"));
        let reply =
            tokio::time::timeout(INFO_TIMEOUT, connections.query(endpoints, address, &info));
        let reply = reply.await.map_err(|_| Failure::fail("INFO timed out"))??;
        from_redis_value(reply).map(Self).map_err(Failure::fatal)
    }

    fn is(&self, field: &str, value: &str) -> bool {
        self.0
            .get::<String>(field)
            .is_some_and(|found| found == value)
    }

    fn is_sentinel(&self) -> bool {
        self.0.get::<String>("sentinel_masters").is_some()
    }

    fn has_online_replica(&self) -> bool {
        let mut replicas =
            (0..).map_while(|number| self.0.get::<String>(&format!("slave{number}")));
        replicas.any(|replica| replica.contains("state=online"))
    }

    /// A field of the first primary that a sentinel monitors, such as `address`.
    pub fn monitored(&self, field: &str) -> Option<String> {
        let line: String = self.0.get("master0")?;
        let value = line
            .split(',')
            .find_map(|pair| pair.strip_prefix(field)?.strip_prefix('='));
        value.map(str::to_owned)
    }
}

/// What every node said at one time.
pub(super) struct Survey<'a> {
    endpoints: &'a Endpoints,
    /// In the order of the nodes.
    replies: Vec<Result<Info, Failure>>,
}

impl<'a> Survey<'a> {
    pub async fn take(endpoints: &'a Endpoints) -> Self {
        let asked: Vec<_> = endpoints
            .nodes
            .iter()
            .map(|node| Info::of(endpoints, &node.address))
            .collect();
        Self {
            endpoints,
            replies: join_all(asked).await,
        }
    }

    fn answers(&self) -> impl Iterator<Item = (&Node, &Info)> {
        let all = self.endpoints.nodes.iter().zip(&self.replies);
        all.filter_map(|(node, reply)| Some((node, reply.as_ref().ok()?)))
    }

    /// Why nodes did not answer, as a suffix for an error message.
    pub fn failures(&self) -> String {
        let all = self.endpoints.nodes.iter().zip(&self.replies);
        all.filter_map(|(node, reply)| Some(format!("; {}: {}", node.name, reply.as_ref().err()?)))
            .collect()
    }

    /// The nodes that hold data.
    pub fn servers(&self) -> impl Iterator<Item = (&Node, &Info)> {
        self.answers().filter(|(_, info)| !info.is_sentinel())
    }

    fn primaries(&self) -> impl Iterator<Item = (&Node, &Info)> {
        self.servers().filter(|(_, info)| info.is("role", "master"))
    }

    /// The names of the primaries with a replica in sync, or of all if none has one. A deposed
    /// primary still claims the role, but has lost its replicas.
    pub fn leaders(&self) -> Vec<String> {
        let is_replicated = self.primaries().any(|(_, info)| info.has_online_replica());
        let best = self
            .primaries()
            .filter(|(_, info)| info.has_online_replica() == is_replicated);
        best.map(|(node, _)| node.name.clone()).collect()
    }

    /// The primary of a Cache in mode Replicated, where every node's address leads to it.
    pub fn named_primary(&self) -> Option<String> {
        self.answers()
            .find_map(|(_, info)| info.0.get("quorate_primary"))
    }

    /// The topology, once every node answers and no failover is under way.
    pub fn settled(&self) -> Result<Topology> {
        for (node, reply) in self.endpoints.nodes.iter().zip(&self.replies) {
            let info = reply
                .as_ref()
                .map_err(Failure::clone)
                .context(node.name.clone())?;
            ensure!(
                !info.is("master_link_status", "down"),
                "{} is not in sync with its primary",
                node.name
            );
        }
        if self
            .servers()
            .any(|(_, info)| info.is("cluster_enabled", "1"))
        {
            return Ok(Topology::Cluster);
        }
        let primaries: Vec<_> = self
            .primaries()
            .map(|(node, _)| node.name.clone())
            .collect();
        ensure!(!primaries.is_empty(), "no node is a primary");
        let sentinels: Vec<_> = self
            .answers()
            .filter(|(_, info)| info.is_sentinel())
            .collect();
        if sentinels.is_empty() {
            return Ok(Topology::Static(primaries));
        }
        for (Node { name, .. }, info) in &sentinels {
            let address = info
                .monitored("address")
                .with_context(|| format!("{name} monitors nothing"))?;
            let monitored = self.endpoints.name_of(&address);
            ensure!(
                primaries == [monitored],
                "{name} monitors {monitored}, but the primaries are {primaries:?}"
            );
            // Until then, the sentinels cannot fail over.
            let known = |field| {
                info.monitored(field)
                    .and_then(|count| count.parse::<usize>().ok())
            };
            ensure!(
                known("slaves") >= Some(self.servers().count() - 1)
                    && known("sentinels") >= Some(sentinels.len()),
                "{name} has not discovered every replica and sentinel"
            );
        }
        Ok(Topology::Sentinel(
            sentinels
                .iter()
                .map(|(node, _)| node.name.clone())
                .collect(),
        ))
    }
}
