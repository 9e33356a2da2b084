//! The traits that a workload implements for a system.

use anyhow::Result;
use async_trait::async_trait;

use crate::endpoints::Endpoints;
use crate::process::Process;

/// One workload on one system. It holds what the clients share.
#[async_trait]
pub(crate) trait Driver: Send + Sync {
    /// Creates what the workload needs. It is repeated until it succeeds, so it must be idempotent.
    async fn setup(&self, process: &mut Process) -> Result<()>;

    /// Creates a client, which connects on demand.
    fn worker(&self, index: usize) -> Box<dyn Worker>;

    /// Reads the final state, after the faults have healed and the workers have stopped.
    async fn finish(&self, process: &mut Process) -> Result<()>;

    /// The name of the node that accepts writes. `None` if the protocol does not tell, and an error
    /// if there is none at the moment.
    async fn leader(&self, _endpoints: &Endpoints) -> Result<Option<String>> {
        Ok(None)
    }
}

/// One client of a workload.
#[async_trait]
pub(crate) trait Worker: Send {
    /// Runs and records the next operation. An error ends the run.
    async fn step(&mut self, process: &mut Process) -> Result<()>;
}
