//! Simulates the operator: the real reconciler and planner against a fake API server, a model of the StatefulSet controller and
//! fake workload pods, with faults between any two effects.
//!
//! The same simulation runs every resource kind. One of two models of the members (the workload's pods) adds faults and safety
//! checks: `group` models a Raft group whose disks can fail, and `pool` models the StatefulSets of any kind. A kind added to the
//! registry is covered by `pool` and by `tests` automatically.

mod cluster;
mod controller;
mod convergence;
mod edits;
mod faults;
mod group;
mod host;
mod kubelet;
mod marks;
mod members;
mod observation;
mod outage;
mod parameters;
mod pool;
mod preconditions;
mod rollout;
mod run;
mod secrets;
mod settings;
mod simulation;
mod start;
#[cfg(test)]
mod tests;
mod user;
mod world;

pub use simulation::{Operator, Pools};
