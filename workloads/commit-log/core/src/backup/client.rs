//! A backup's blocking access to the brokers of its cluster, and to the clock.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use quorate_kafka::Request;

use crate::Millis;
use crate::cluster::ClusterMetadata;

/// Sends requests through the broker that takes the backup.
pub trait ClusterClient {
    /// That broker's metadata, which may be stale.
    fn metadata(&self) -> Result<Arc<ClusterMetadata>>;

    /// Metadata with every change that was committed before the call.
    fn latest_metadata(&self) -> Result<Arc<ClusterMetadata>>;

    /// Sends a request once, in its latest version.
    fn request<R: Request>(&self, to: i32, request: &R) -> Result<R::Response>;

    /// Repeats a step until it succeeds, times out or the broker stops.
    fn retry<T>(&self, step: impl FnMut() -> Result<T>) -> Result<T>;

    /// The time on a clock that never jumps.
    fn now(&self) -> Millis;

    fn sleep(&self, duration: Duration);
}
