//! NetworkPolicy semantics, without I/O. [`compile`] gives the rules that one node must enforce,
//! and [`explain`] decides one connection and says why. Both read a [`Cluster`].
//!
//! Where Kubernetes leaves the choice to the network plugin, this crate decides as follows:
//!
//! - A host-network pod counts as its node. No selector matches it, and an `ipBlock` may.
//! - A node always reaches its own pods. A pod reaches its node only if its egress rules allow it.
//! - An `ipBlock` matches pod addresses too.
//! - Policies see a connection after a Service's address has been translated to a pod's.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cluster;
mod compile;
mod explain;
mod intervals;
mod pod;
mod policy;
#[cfg(test)]
mod tests;

pub use cluster::Cluster;
pub use compile::{AllowRule, Endpoint, LocalPod, NodeRules, PortRange, Ports, SetId, compile};
pub use explain::{Decision, Explanation, Host, RuleRef, explain};
pub use pod::{Labels, Name, NamedPort, Pod, Protocol};
pub use policy::{Direction, Policy};
