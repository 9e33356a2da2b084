//! The part of a plan that clients need.

use quorate_lab_plan::Workload;
use serde_json::Value;

/// A workload, its target and its pace.
#[derive(Clone, Debug)]
pub struct Config {
    /// The target's kind, or the protocol of another system.
    pub system: String,
    /// The resource's spec. `null` for another system.
    pub spec: Value,
    /// The workload and its options.
    pub workload: Workload,
    /// The number of clients. Each has at most one operation in flight.
    pub concurrency: usize,
    /// Operations per second of all clients together.
    pub rate: f64,
    /// The seed of the clients' choices.
    pub seed: u64,
}

/// A prefix for the names that a run creates. It ignores the seed, so that a repeated run does not
/// find the data of the first.
pub(crate) fn unique_prefix() -> String {
    format!("lab-{:08x}", fastrand::u32(..))
}
