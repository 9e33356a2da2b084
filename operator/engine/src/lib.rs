//! The reconcile loop, generic over a [`Host`] and independent of any async runtime. A host calls [`reconcile`] for each
//! resource, and again after a change or the requeue delay.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod backoff;
mod host;
mod memory;
mod reconcile;

pub use host::*;
pub use memory::Memory;
pub use reconcile::{Round, reconcile};
