//! The WebApp resource: a user's HTTP application, with its connections to other resources.

mod container;
mod delivery;
mod network;
mod slo;
mod spec;
mod status;

pub use container::Volume;
pub use delivery::{Autoscaling, CanaryStep, Rollout, Strategy};
pub use network::{HttpRoute, Ingress, Isolation, PodSecurityStandard, Security};
pub use slo::{Monitoring, Queries, Slo};
pub use spec::{Use, WebApp, WebAppSpec};
pub use status::WebAppStatus;

/// Valid and invalid resources, as a YAML list of [`Case`](crate::cases::Case).
pub const CASES: &str = include_str!("../../testdata/web-app.yaml");
