//! Runs the real binary in network namespaces, and sends real packets through its rules. Only the
//! API server is a fake. The tests need root, and the programs `ip` and `nft`.
//!
//! Every namespace is anonymous and has no link to the machine's own network.
#![allow(clippy::unwrap_used)]

mod agent_lifecycle;
mod fixture;
mod plugin_calls;
mod policy_traffic;
mod service_traffic;
