//! The traits that a key-value protocol implements.

use anyhow::Result;
use async_trait::async_trait;

use super::command::{Action, Command};
use crate::endpoints::{Endpoints, Node};
use crate::process::Process;
use crate::request::{Failure, Request, Response};

/// A key-value store, as one run sees it.
#[async_trait]
pub(crate) trait Store: Send + Sync {
    /// The client of a process. It connects on demand.
    fn client(&self, process: usize) -> Box<dyn Client>;

    /// Fails until the nodes agree on their roles. Returns the nodes that serve reads.
    async fn settle(&self, endpoints: &Endpoints) -> Result<Vec<Node>> {
        Ok(endpoints.nodes.clone())
    }

    /// An operation that tells the checker what the clients ask for.
    fn preamble(&self) -> Option<Request> {
        None
    }

    /// See [`crate::driver::Driver::leader`].
    async fn leader(&self, _endpoints: &Endpoints) -> Result<Option<String>> {
        Ok(None)
    }
}

/// The connections and the session of one process.
#[async_trait]
pub(crate) trait Client: Send {
    /// Runs a command on `node`, which it updates if the protocol routes it elsewhere. A timeout
    /// drops the future, and the client must stay usable.
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response;
}

impl dyn Client {
    /// Runs a command with the request timeout, and records it. Fails if the failure is fatal.
    pub async fn invoke(
        &mut self,
        process: &Process,
        mut node: Node,
        command: &Command,
    ) -> Result<Response> {
        let (endpoints, invoked) = (process.endpoints(), process.now());
        let mut response = process
            .within_timeout(self.execute(&endpoints, &mut node, command))
            .await;
        if command.action == Action::Drain {
            // It only reads the rest of the queue, which the checker cannot know.
            response = response.map_err(Failure::without_effect);
        }
        process.record(&node.name, &command.request(), invoked, response.clone())?;
        Ok(response)
    }
}
