//! Reads every key on every node until the nodes agree.

use std::time::Instant;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::Value;

use super::command::{Action, Command};
use super::store::{Client, Store};
use crate::endpoints::Node;
use crate::process::Process;
use crate::retry::{POLL_INTERVAL, Retry, SETTLE_TIMEOUT};

/// Each node has its own process, because no session guarantee spans the reads of two nodes.
struct Reader {
    node: Node,
    process: Process,
    client: Box<dyn Client>,
}

impl Reader {
    async fn read(&mut self, command: &Command) -> Result<Value> {
        let retry = Retry::start();
        loop {
            let read = async {
                Ok(self
                    .client
                    .invoke(&self.process, self.node.clone(), command)
                    .await??)
            };
            if let Some(value) = retry
                .attempt(read)
                .await
                .with_context(|| self.node.name.clone())?
            {
                return Ok(value);
            }
        }
    }
}

/// Records the reads. Nodes that never agree are not an error: the checkers report them.
pub(super) async fn run(
    store: &dyn Store,
    process: &mut Process,
    mut reads: Vec<Command>,
) -> Result<()> {
    let (retry, endpoints) = (Retry::start(), process.endpoints());
    let nodes = loop {
        if let Some(nodes) = retry.attempt(store.settle(&endpoints)).await? {
            break nodes;
        }
    };
    let mut readers = Vec::new();
    for (index, node) in (process.index..).zip(nodes) {
        readers.push(Reader {
            node,
            process: process.fork(index),
            client: store.client(index),
        });
    }
    let started = Instant::now();
    loop {
        let (is_last_round, mut diverged) = (started.elapsed() > SETTLE_TIMEOUT, Vec::new());
        for command in reads {
            // A second drain would count as a second delivery.
            let count = if command.action == Action::Drain {
                1
            } else {
                readers.len()
            };
            let all: Vec<_> = readers[..count]
                .iter_mut()
                .map(|reader| reader.read(&command))
                .collect();
            let values = try_join_all(all).await?;
            if values.iter().any(|value| *value != values[0]) {
                diverged.push(command);
            }
        }
        if diverged.is_empty() || is_last_round {
            return Ok(());
        }
        reads = diverged;
        tokio::time::sleep(POLL_INTERVAL.max(started.elapsed() / 10)).await;
    }
}
