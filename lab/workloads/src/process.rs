//! A client's view of the run: its number, its random source, the nodes and the recorder.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_history::{Operation, Outcome, Recorder};
use serde_json::Value;
use tokio::sync::watch;

use crate::config::Config;
use crate::endpoints::{Endpoints, Node};
use crate::request::{Failure, Request, Response};

/// A process of the history, in Jepsen's sense.
#[derive(Clone)]
pub(crate) struct Process {
    pub index: usize,
    pub rng: fastrand::Rng,
    /// Whether its operations are recorded as final.
    pub is_final: bool,
    concurrency: usize,
    timeout: Duration,
    endpoints: watch::Receiver<Arc<Endpoints>>,
    recorder: Arc<Recorder>,
}

impl Process {
    /// The process for setup and final reads. Its number follows those of the workers.
    pub fn new(
        config: &Config,
        endpoints: watch::Receiver<Arc<Endpoints>>,
        recorder: Arc<Recorder>,
    ) -> Self {
        Self {
            index: config.concurrency,
            rng: fastrand::Rng::with_seed(config.seed),
            is_final: false,
            concurrency: config.concurrency,
            timeout: config.workload.timeout,
            endpoints,
            recorder,
        }
    }

    /// Another process of the same run.
    pub fn fork(&mut self, index: usize) -> Self {
        Self {
            index,
            rng: self.rng.fork(),
            ..self.clone()
        }
    }

    /// The current endpoints, which have at least one node.
    pub fn endpoints(&self) -> Arc<Endpoints> {
        self.endpoints.borrow().clone()
    }

    /// A random node.
    pub fn node(&mut self) -> Node {
        let nodes = &self.endpoints().nodes;
        nodes[self.rng.usize(..nodes.len())].clone()
    }

    /// This process's own node. With fewer clients than nodes, each has several.
    pub fn pinned_node(&mut self) -> Node {
        let nodes = &self.endpoints().nodes;
        let groups = self.concurrency.min(nodes.len());
        let own = nodes.iter().skip(self.index % groups).step_by(groups);
        self.rng.choice(own).expect("each group has a node").clone()
    }

    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The recorder's time, in microseconds.
    pub fn now(&self) -> u64 {
        self.recorder.now()
    }

    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Waits for a response until the request timeout.
    pub async fn within_timeout(&self, response: impl Future<Output = Response>) -> Response {
        let response = tokio::time::timeout(self.timeout(), response).await;
        response.unwrap_or_else(|_| Err(Failure::info("timed out")))
    }

    /// Runs an operation with the request timeout, and records it.
    pub async fn invoke(
        &mut self,
        node: &str,
        request: &Request,
        response: impl Future<Output = Response>,
    ) -> Result<Option<Value>> {
        let invoked = self.now();
        let response = self.within_timeout(response).await;
        self.record(node, request, invoked, response)
    }

    /// Records an operation that has just returned. Returns its result if it succeeded, and an
    /// error if its failure is fatal.
    pub fn record(
        &self,
        node: &str,
        request: &Request,
        invoked: u64,
        response: Response,
    ) -> Result<Option<Value>> {
        let Request { f, key, value } = request.clone();
        let mut operation = Operation::new(self.index as u64, f, key.unwrap_or_default(), value);
        operation.node = (!node.is_empty()).then(|| node.to_owned());
        operation.is_final = self.is_final;
        let operation = match &response {
            Ok(result) => operation.ok(result.clone()),
            Err(Failure::Conflict) => Operation {
                outcome: Outcome::Fail,
                ..operation
            },
            Err(Failure::Fail(cause)) => operation.fail(cause),
            Err(Failure::Info(cause) | Failure::Fatal(cause)) => operation.info(cause),
        };
        self.recorder().record(invoked, operation);
        match response {
            Err(fatal @ Failure::Fatal(_)) => Err(fatal).context(format!("{f} on {node}")),
            response => Ok(response.ok()),
        }
    }
}
