//! The client of Redis: a single server, a primary with replicas, Sentinel or Redis Cluster.
//!
//! It routes commands itself. The library's cluster client would repeat a write after a lost
//! connection, and does not tell which node answered.

mod client;
mod commands;
mod connections;
mod topology;

use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use quorate_lab_plan::Reads;
use tokio::sync::watch;

use self::client::RedisClient;
use self::topology::{Survey, Topology};
use crate::config::unique_prefix;
use crate::endpoints::{Endpoints, Node};
use crate::kv::{self, Client, Features, Store};
use crate::system::System;

const FEATURES: Features = Features {
    reads: &[Reads::Stale],
    writes: &[],
    routing: &[],
    ..Features::TRANSACTIONAL
};

pub(crate) const SYSTEM: System = System {
    name: "redis",
    driver: |config| {
        let store = Redis {
            prefix: unique_prefix(),
            reads_replicas: config.workload.reads == Some(Reads::Stale),
            topology: OnceLock::new(),
            last_primary: watch::Sender::new(None),
        };
        kv::driver(config, &FEATURES, store)
    },
    checkers: kv::checkers,
};

struct Redis {
    prefix: String,
    reads_replicas: bool,
    /// As of the setup, so that final reads look for each key where it was written.
    topology: OnceLock<Arc<Topology>>,
    /// The name of the primary that served the latest command.
    last_primary: watch::Sender<Option<String>>,
}

#[async_trait]
impl Store for Redis {
    fn client(&self, _: usize) -> Box<dyn Client> {
        let topology = self.topology.get().expect("the store has settled").clone();
        Box::new(RedisClient::new(
            self.prefix.clone(),
            topology,
            self.reads_replicas,
            self.last_primary.clone(),
        ))
    }

    async fn settle(&self, endpoints: &Endpoints) -> Result<Vec<Node>> {
        let survey = Survey::take(endpoints).await;
        let topology = survey.settled()?;
        self.topology.get_or_init(|| Arc::new(topology));
        // Otherwise every read goes to the key's primary, whichever node it starts from.
        let readers = if self.reads_replicas { usize::MAX } else { 1 };
        Ok(survey
            .servers()
            .take(readers)
            .map(|(node, _)| node.clone())
            .collect())
    }

    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        let survey = Survey::take(endpoints).await;
        if let Some(primary) = survey.named_primary() {
            return Ok(Some(primary));
        }
        let mut leaders = survey.leaders();
        if self
            .topology
            .get()
            .is_some_and(|it| !matches!(**it, Topology::Sentinel(_)))
        {
            // A fault on a shard without the workload's keys would test nothing.
            let last = self
                .last_primary
                .borrow()
                .clone()
                .context("no command has succeeded")?;
            ensure!(
                leaders.contains(&last),
                "{last} is no longer a primary, or has no replica in sync{}",
                survey.failures()
            );
            return Ok(Some(last));
        }
        leaders
            .pop()
            .with_context(|| format!("no node is a primary{}", survey.failures()))
            .map(Some)
    }
}
