//! The `watch` workload. Each client writes, and then reads its watch up to that write. A watch
//! that fails resumes on a random node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result};
use async_trait::async_trait;
use etcd_client::{Txn, TxnOp, WatchOptions, WatchStream};
use serde_json::json;

use super::api::{self, Api, failure};
use crate::config::{Config, unique_prefix};
use crate::driver::{Driver, Worker};
use crate::endpoints::{Endpoints, Node};
use crate::process::Process;
use crate::request::{Failure, Request, Response};
use crate::retry::Retry;
use crate::{kv, options};

const DEFAULT_KEYS: u64 = 5;
/// A healthy watch also moves after one in this many reads, so that histories are replayed.
const REOPEN_EVERY: u32 = 50;

pub(super) fn driver(config: &Config) -> Result<Box<dyn Driver>> {
    options::allow_only(config, &["keys"])?;
    Ok(Box::new(Arc::new(Keyspace {
        prefix: unique_prefix() + "/",
        keys: config.workload.keys.unwrap_or(DEFAULT_KEYS),
        next_value: AtomicU64::new(0),
        first_revision: AtomicU64::new(0),
    })))
}

struct Keyspace {
    prefix: String,
    keys: u64,
    next_value: AtomicU64,
    first_revision: AtomicU64,
}

#[async_trait]
impl Driver for Arc<Keyspace> {
    async fn setup(&self, process: &mut Process) -> Result<()> {
        let revision = Watcher::new(self).write(process).await?;
        self.first_revision
            .store(revision.context("a write failed")?, Ordering::Relaxed);
        Ok(())
    }

    fn worker(&self, _: usize) -> Box<dyn Worker> {
        Box::new(Watcher::new(self))
    }

    /// Every node replays the whole run.
    async fn finish(&self, process: &mut Process) -> Result<()> {
        for node in &process.endpoints().nodes {
            let (mut watcher, retry) = (Watcher::new(self), Retry::start());
            while retry
                .attempt(watcher.replay(process, node))
                .await?
                .is_none()
            {}
        }
        Ok(())
    }

    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        api::leader(endpoints).await
    }
}

struct Watcher {
    keyspace: Arc<Keyspace>,
    api: Api,
    /// The first revision that no recorded watch of this client covers.
    next: u64,
    stream: Option<(Node, WatchStream)>,
}

#[async_trait]
impl Worker for Watcher {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let Some(revision) = self.write(process).await? else {
            return Ok(());
        };
        self.stream
            .take_if(|_| process.rng.u32(..REOPEN_EVERY) == 0);
        let node = self
            .stream
            .as_ref()
            .map_or_else(|| process.node(), |(node, _)| node.clone());
        let (request, endpoints) = (self.request(), process.endpoints());
        process
            .invoke(&node.name, &request, self.read(&endpoints, &node, revision))
            .await?;
        Ok(())
    }
}

impl Watcher {
    fn new(keyspace: &Arc<Keyspace>) -> Self {
        Self {
            keyspace: keyspace.clone(),
            api: Api::default(),
            next: keyspace.first_revision.load(Ordering::Relaxed),
            stream: None,
        }
    }

    fn request(&self) -> Request {
        Request::new("watch", None, json!(self.next))
    }

    /// Returns the revision, if the write succeeded.
    async fn write(&mut self, process: &mut Process) -> Result<Option<u64>> {
        let Keyspace {
            prefix,
            keys,
            next_value,
            ..
        } = &*self.keyspace;
        let (key, value) = (
            process.rng.u64(..*keys),
            next_value.fetch_add(1, Ordering::Relaxed),
        );
        let txn = Txn::new().and_then([TxnOp::put(
            format!("{prefix}{key}"),
            value.to_string(),
            None,
        )]);
        let (node, endpoints) = (process.pinned_node(), process.endpoints());
        let request = Request::new("write", Some(key.to_string()), json!(value));
        let response = async { Ok(self.api.txn(&endpoints, &node.address, txn).await?.into()) };
        Ok(process
            .invoke(&node.name, &request, response)
            .await?
            .and_then(|it| it.as_u64()))
    }

    /// Reads up to a new write, without the request timeout.
    async fn replay(&mut self, process: &mut Process, node: &Node) -> Result<()> {
        let revision = self.write(process).await?.context("a write failed")?;
        let (request, invoked) = (self.request(), process.now());
        let delivery = self.read(&process.endpoints(), node, revision).await?;
        process
            .record(&node.name, &request, invoked, Ok(delivery))
            .map(drop)
    }

    /// Reads at least through `revision`. A failure or a timeout closes the stream.
    async fn read(&mut self, endpoints: &Endpoints, node: &Node, revision: u64) -> Response {
        let prefix = self.keyspace.prefix.as_str();
        let mut stream = match self.stream.take() {
            Some((_, stream)) => stream,
            None => {
                let (client, _) = api::connect(endpoints, &node.address).await?;
                let mut client = client.watch_client().max_decoding_message_size(usize::MAX);
                let options = WatchOptions::new()
                    .with_prefix()
                    .with_start_revision(self.next as i64);
                client.watch(prefix, Some(options)).await.map_err(failure)?
            }
        };
        // A progress notification that overtakes an event ends the read, and shows as a lost event.
        stream.request_progress().await.map_err(failure)?;
        let (mut events, mut through) = (Vec::new(), self.next - 1);
        while through < revision {
            let response = stream.message().await.map_err(failure)?;
            let response = response.ok_or_else(|| Failure::fail("the watch ended"))?;
            if response.compact_revision() > 0 {
                return Err(Failure::fatal(
                    "the run's history was compacted; retain it for longer",
                ));
            }
            if response.canceled() {
                return Err(Failure::fail(response.cancel_reason()));
            }
            if response.events().is_empty() && !response.created() {
                through = through.max(response.header().map_or(0, |it| it.revision() as u64));
            }
            for found in response.events().iter().filter_map(|event| event.kv()) {
                let key = String::from_utf8_lossy(found.key()).replacen(prefix, "", 1);
                events.push(json!([
                    found.mod_revision(),
                    key,
                    kv::decode(found.value())
                ]));
                through = through.max(found.mod_revision() as u64);
            }
        }
        self.next = through + 1;
        self.stream = Some((node.clone(), stream));
        Ok(json!({ "through": through, "events": events }))
    }
}
