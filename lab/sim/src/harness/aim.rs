//! The type of operation at which a seed aims its faults.

use fastrand::Rng;

use crate::queue::Time;

/// The operations of the Raft group, which the harness reports itself.
pub const MEMBERSHIP_CHANGE: &str = "faults aimed at a Raft membership change";
pub const SNAPSHOT_TRANSFER: &str = "faults aimed at a Raft snapshot transfer";
pub const ELECTION: &str = "faults aimed at a Raft election";

pub(super) struct Aim {
    pub(super) operation: Option<&'static str>,
    /// The share of progress reports that trigger a fault. A small one reaches the later stages of an operation.
    pub(super) one_in: u32,
    pub(super) not_before: Time,
    /// While an aimed fault is injected: the participant that is not the victim.
    pub peer: Option<usize>,
}

impl Aim {
    pub fn draw(operations: &[&'static str], rng: &mut Rng) -> Self {
        Self {
            operation: rng.choice(operations).copied().filter(|_| rng.bool()),
            one_in: 1 << rng.u32(..4),
            not_before: 0,
            peer: None,
        }
    }
}
