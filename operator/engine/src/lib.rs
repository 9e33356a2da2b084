//! The operator's reconcile loop, generic over a [`Host`] (Kubernetes or local processes) and independent of any async runtime. A
//! host calls [`reconcile`] for each resource, and again after a change or the requeue delay.
//! While only members change, [`poll()`] tells whether it can skip that.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backoff;
mod bindings;
mod certificate;
mod executor;
mod expectations;
mod failure_causes;
mod failures;
mod host;
mod member_change;
mod poll;
mod prerequisites;
mod reconcile;
mod steady_state;
#[cfg(test)]
mod tests;
mod volatile;

pub use certificate::renewed_secret;
pub use expectations::Expectations;
pub use failures::REPORT_DELAY;
pub use host::*;
pub use member_change::MemberChange;
pub use poll::poll;
pub use reconcile::{ReconcileOutcome, reconcile};
