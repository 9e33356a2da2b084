//! Cheap simulated nodes and pods: a fake kubelet, and the simulator's fake members. These serve their status, and can be
//! bootstrapped, added, promoted and removed.

mod kubelet;
mod members;
mod server;

pub use kubelet::{CLASS, Kubelet, Provisioner, SCHEDULER};
