//! The operator on Kubernetes: runs the reconcile loop against a real API server, by implementing [`quorate_engine::Host`].
//!
//! [`run`] wins the leader election, starts the informer caches, and reconciles a resource whenever it or its objects change.
//! `quorate-plan` makes the decisions; this crate only observes and acts.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod apply;
mod bound_clients;
mod budgets;
mod ca_bundle;
mod caches;
mod certificates;
mod check;
mod dead_members;
mod dependencies;
mod drift;
mod drift_history;
mod election;
mod events;
mod foreign_policies;
mod health;
mod host;
mod inputs;
mod integrations;
mod lease;
mod listen;
pub mod manifests;
mod members;
mod metrics;
pub mod monitoring;
mod nodes;
mod operator;
mod orphans;
mod packed;
mod platform;
mod pod_annotations;
mod pod_failures;
mod requests;
mod required_objects;
mod resource_metrics;
mod settings;
mod status;
mod timeout;
mod tokens;
mod watch_health;

pub use health::surface;
pub use operator::{run, run_with};
pub use settings::{FailurePolicy, LogFormat, Settings};

/// The field manager (server-side apply) of owned objects.
const OBJECTS_MANAGER: &str = "quorate/objects";
/// The field manager of claim annotations.
const CLAIMS_MANAGER: &str = "quorate/claims";
/// The field manager of claim sizes.
const SIZES_MANAGER: &str = "quorate/sizes";
/// The field manager of pod owner references.
const OWNERS_MANAGER: &str = "quorate/owners";
/// The field manager of commands to a Rollout. An update by [`OBJECTS_MANAGER`] would be taken for its create.
const COMMANDS_MANAGER: &str = "quorate/commands";
/// The field manager of resource status.
const STATUS_MANAGER: &str = "quorate/status";
