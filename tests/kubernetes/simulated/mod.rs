//! Cheap simulated nodes and pods for the Kubernetes tests: a fake kubelet, and fake Raft members. These serve their status, and
//! can be bootstrapped, added, promoted and removed.

mod kubelet;
mod members;
mod server;

pub use kubelet::{CLASS, Kubelet, SCHEDULER};
