//! Dry runs for `quorate plan`: the operator's real reconcile loop runs against a fake cluster. Existing failures persist, and no
//! new ones occur.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod api;
mod application;
mod changes;
mod dry_run;
mod fake_cluster;
mod host;
mod kubernetes;
mod planned_action;
mod pods;
mod result;
mod server_defaults;
mod services;

pub use api::{FakeApi, set_of};
pub use changes::ObjectDiff;
pub use dry_run::dry_run;
pub use fake_cluster::InitialState;
pub use kubernetes::{LiveState, OperatorSettings, dry_run_on_kubernetes};
pub use planned_action::{ActionKind, PlannedAction};
pub use pods::{block_on, pod_status, version};
pub use result::{DryRunResult, FinalState};
