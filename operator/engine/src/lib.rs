//! The operator's reconcile loop, generic over a [`Host`] (Kubernetes or local processes) and independent of any async runtime. A
//! host calls [`reconcile`] for each resource, and again after a change or the requeue delay.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backoff;
mod bindings;
mod certificate;
mod expectations;
mod host;
mod reconcile;
mod volatile;

pub use certificate::renewed_secret;
pub use expectations::Expectations;
pub use host::*;
pub use reconcile::{ReconcileOutcome, reconcile};
