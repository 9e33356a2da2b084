//! Simulates the operator: the real reconciler and planner against a fake API server, the StatefulSet model and fake members,
//! with faults between any two effects.
//!
//! One world runs every kind. A model of the members adds the faults and safety checks of one family of kinds: `group` for a
//! Raft group whose disks can fail, and `pool` for any kind. A kind added to the registry is covered by `pool` and by `tests`
//! automatically.

mod cluster;
mod controller;
mod convergence;
mod edits;
mod faults;
mod group;
mod host;
mod kubelet;
mod members;
mod pool;
mod rollout;
mod run;
mod simulation;
#[cfg(test)]
mod tests;
mod user;
mod world;

pub use simulation::{Operator, Pools};
