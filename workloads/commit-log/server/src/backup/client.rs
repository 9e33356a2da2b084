//! A backup's blocking access to the brokers of its cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_commit_log_core::Millis;
use quorate_commit_log_core::backup::ClusterClient;
use quorate_commit_log_core::cluster::ClusterMetadata;
use quorate_kafka::Request;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::data::{BrokerHandle, now};

/// How long a step is retried. It covers a failover.
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Sends requests through the local broker.
pub struct BrokerClient(pub BrokerHandle);

impl ClusterClient for BrokerClient {
    fn metadata(&self) -> Result<Arc<ClusterMetadata>> {
        Handle::current()
            .block_on(self.0.run(|broker| Arc::clone(broker.cluster_metadata())))
            .context("the broker is stopping")
    }

    fn latest_metadata(&self) -> Result<Arc<ClusterMetadata>> {
        let (sender, receiver) = oneshot::channel();
        let then = Box::new(move |metadata| drop(sender.send(metadata)));
        Handle::current().block_on(async {
            self.0.run(|broker| broker.read_metadata(then, now())).await;
            receiver
                .await
                .ok()
                .context("the controller did not respond")
        })
    }

    fn request<R: Request>(&self, to: i32, request: &R) -> Result<R::Response> {
        let response =
            Handle::current().block_on(self.0.internal_request(to, *R::VERSIONS.end(), request));
        response.with_context(|| {
            format!("broker {to} did not respond; it may be down, or older than this version")
        })
    }

    fn retry<T>(&self, mut step: impl FnMut() -> Result<T>) -> Result<T> {
        let started = Instant::now();
        loop {
            match step() {
                Err(error) if started.elapsed() < TIMEOUT && self.metadata().is_ok() => {
                    tracing::info!(%error, "a step of the backup is retried");
                    std::thread::sleep(RETRY_BACKOFF);
                }
                result => return result,
            }
        }
    }

    fn now(&self) -> Millis {
        now()
    }

    fn sleep(&self, duration: Duration) {
        std::thread::sleep(duration);
    }
}
