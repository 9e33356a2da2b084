//! The JobQueue's Kubernetes backend. It runs beside the leading scheduler. It tells the scheduler about nodes and unbound Pods,
//! and creates, binds and deletes Pods as the scheduler has committed.
//!
//! A rank ends only when its Pod is terminal or gone from the API server. Kubernetes removes the Pod of an unreachable node only
//! after the node is deleted or marked out of service, so a job is never replaced while its Pod may still run.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backend;
mod caches;
mod constraints;
mod events;
mod groups;
mod log_stream;
mod logs;
mod manifests;
mod nodes;
mod pod_status;
mod reconcile;
#[cfg(test)]
mod tests;

pub use backend::{Scheduler, run};
