//! Routes each command to its primary. Like most clients, it keeps a route until a command fails.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use async_trait::async_trait;
use redis::{Value, cmd};
use tokio::sync::watch;

use super::commands;
use super::connections::{Connections, failure};
use super::topology::{Info, Topology};
use crate::endpoints::{Endpoints, Node};
use crate::kv::{Client, Command};
use crate::request::{Failure, Response};

const MAX_REDIRECTS: usize = 3;

pub(super) struct RedisClient {
    prefix: String,
    topology: Arc<Topology>,
    reads_replicas: bool,
    last_primary: watch::Sender<Option<String>>,
    connections: Connections,
    /// Connections in `READONLY` mode, on which a cluster's replica would also accept a script.
    replica_connections: Connections,
    /// The primary by key. Under Sentinel all keys share one entry.
    routes: HashMap<String, Node>,
}

impl RedisClient {
    pub fn new(
        prefix: String,
        topology: Arc<Topology>,
        reads_replicas: bool,
        last_primary: watch::Sender<Option<String>>,
    ) -> Self {
        Self {
            prefix,
            topology,
            reads_replicas,
            last_primary,
            connections: Connections::default(),
            replica_connections: Connections::default(),
            routes: HashMap::new(),
        }
    }

    /// Whether a node can answer a stale read of any key, or redirect it.
    fn serves_reads(&self, node: &Node) -> bool {
        match &*self.topology {
            Topology::Cluster => true,
            Topology::Sentinel(sentinels) => !sentinels.contains(&node.name),
            Topology::Static(primaries) => primaries.len() == 1,
        }
    }

    /// Sends a command and follows `MOVED`, with which a node refuses to run it.
    async fn send(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
        is_stale: bool,
    ) -> Result<Value, Failure> {
        let encoded = commands::encode(&self.prefix, command);
        let connections = if is_stale {
            &mut self.replica_connections
        } else {
            &mut self.connections
        };
        if is_stale && matches!(*self.topology, Topology::Cluster) {
            connections
                .query(endpoints, &node.address, &cmd("READONLY"))
                .await?;
        }
        for _ in 0..MAX_REDIRECTS {
            let error = match connections.send(endpoints, &node.address, &encoded).await? {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            match error.redirect_node() {
                Some((address, _)) if error.code() == Some("MOVED") => {
                    *node = advertised(endpoints, address)
                }
                _ => return Err(failure(error)),
            }
        }
        Err(Failure::fail("too many redirects"))
    }
}

#[async_trait]
impl Client for RedisClient {
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response {
        if self.reads_replicas && command.action.is_read() && self.serves_reads(node) {
            let reply = self.send(endpoints, node, command, true).await?;
            return Ok(commands::decode(&command.action, reply));
        }
        let route = match *self.topology {
            Topology::Sentinel(_) => "",
            _ => &command.key,
        };
        *node = match self.routes.remove(route) {
            Some(known) => known,
            None => discover(&self.topology, endpoints, route).await?,
        };
        let reply = self.send(endpoints, node, command, false).await?;
        self.last_primary.send_replace(Some(node.name.clone()));
        self.routes.insert(route.to_owned(), node.clone());
        Ok(commands::decode(&command.action, reply))
    }
}

/// The node to try first for a key.
async fn discover(topology: &Topology, endpoints: &Endpoints, key: &str) -> Result<Node, Failure> {
    let named = |name: &str| {
        let node = endpoints.nodes.iter().find(|node| node.name == name);
        node.cloned()
            .ok_or_else(|| Failure::Fail(format!("{name} does not exist")))
    };
    match topology {
        Topology::Cluster => Ok(endpoints.nodes[fastrand::usize(..endpoints.nodes.len())].clone()),
        Topology::Static(primaries) => {
            let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
            named(&primaries[hash as usize % primaries.len()])
        }
        Topology::Sentinel(sentinels) => {
            let sentinel = named(&sentinels[fastrand::usize(..sentinels.len())])?;
            let address = Info::of(endpoints, &sentinel.address)
                .await?
                .monitored("address");
            let address = address.ok_or_else(|| Failure::fail("the sentinel monitors nothing"))?;
            Ok(advertised(endpoints, &address))
        }
    }
}

fn advertised(endpoints: &Endpoints, address: &str) -> Node {
    Node {
        name: endpoints.name_of(address).to_owned(),
        address: address.to_owned(),
    }
}
