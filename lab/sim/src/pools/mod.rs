//! Simulates the operator with every registered kind, including test-only ones: the real reconciler and planner, the
//! StatefulSet model, fake members, and faults between any two effects. [`crate::operator`] covers faults specific to Raft
//! groups. A kind added to the registry is covered by this simulation and by `tests` automatically.

mod argo;
mod checker;
mod host;
mod members;
mod runs;
#[cfg(test)]
mod tests;
mod user;
mod world;

/// The [`crate::Simulation`] of the operator with all kinds.
#[derive(Debug)]
pub struct Pools;

/// The resource's name.
const NAME: &str = "a";
