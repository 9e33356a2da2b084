//! The load of the resharding demo: the lab's `set` workload, with its checker.

use std::sync::Arc;

use quorate_check::Budget;
use quorate_history::{Recorder, Verdict};
use quorate_lab_workloads::{Config, Endpoints, Node, Running, default_checkers, start};
use serde_json::json;

use crate::harness::{Assertion, Harness};

/// Enough for every migration to move some.
const KEYS: usize = 100;

pub(super) struct Load {
    pub recorder: Arc<Recorder>,
    config: Config,
    clients: Running,
}

impl Load {
    /// Starts the clients, and waits until they have written.
    pub async fn start(harness: &Harness) -> anyhow::Result<Self> {
        let config = Config {
            system: "Cache".into(),
            spec: harness.resource().await?["spec"].take(),
            workload: serde_json::from_value(json!({ "type": "set", "keys": KEYS }))?,
            concurrency: 8,
            rate: 500.0,
            seed: fastrand::u64(..),
        };
        let node = |address: String| Node {
            name: address.clone(),
            address,
        };
        let endpoints = Endpoints {
            nodes: members(harness).await?.into_iter().map(node).collect(),
            ..Endpoints::default()
        };
        let recorder = Arc::<Recorder>::default();
        let clients = start(config.clone(), endpoints, recorder.clone()).await?;
        let written = async || Ok((recorder.acknowledged(0, u64::MAX).1 >= KEYS).then_some(()));
        harness.wait("writes are acknowledged", written).await?;
        Ok(Self {
            recorder,
            config,
            clients,
        })
    }

    /// Stops the clients, then reads every key and checks the history.
    pub async fn verify(self) -> anyhow::Result<Vec<Assertion>> {
        self.clients.finish().await?;
        let history = self.recorder.history();
        let check = |checker| {
            let result = quorate_check::run(&checker, &history, &Budget::default())?;
            let text = format!("no acknowledged write is lost: {}", result.summary);
            Ok(Assertion::new(result.verdict == Verdict::Valid, text))
        };
        default_checkers(&self.config)
            .into_iter()
            .map(check)
            .collect()
    }
}

/// The client addresses, as `host:port`.
pub(super) async fn members(harness: &Harness) -> anyhow::Result<Vec<String>> {
    let endpoints = harness.endpoints().await?.into_iter();
    let addresses =
        endpoints.map(|url| url.replace("redis://", "").trim_end_matches('/').to_owned());
    Ok(addresses.collect())
}
