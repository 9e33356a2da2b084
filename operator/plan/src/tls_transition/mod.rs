//! Changes the issuer or the clients' transport of a running resource, and gives certificates to
//! members from before 0.7.0.
//!
//! Pods and bindings are built from `status.tls`, which follows `spec.tls` one phase at a time. A
//! phase is stored before it takes effect, and ends only when every member runs it. So members are
//! never more than one row apart, and adjacent rows can connect:
//!
//! | Phase | Members connect with | Members accept |
//! |---|---|---|
//! | none, `Preparing` | old | old |
//! | `Accepting` | old | both |
//! | `Switching` | new | both |
//! | `Closing`, none | new | new |
//!
//! Client ports follow the same table. The old side may have no certificate. The table is symmetric, so a change is reverted by going back up.

mod cleanup;
mod decide;
mod phases;
mod secrets;
mod state;

pub(crate) use decide::{HOLD_TLS_PHASE, Transition};
pub use secrets::admin_secret_name;
pub(crate) use secrets::{bundle, volume};
pub use state::TlsState;
pub(crate) use state::{MODE_VARIABLE, apply, clients_use_tls, restore};
