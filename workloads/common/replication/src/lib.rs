//! Sans-io parts of leaderless (Dynamo-style) replication. Times are durations on the caller's monotonic clock.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod clock;
mod failure_detector;
mod gossip;
mod hints;
mod merkle;
mod quorum;

pub use clock::{HybridClock, LOGICAL_BITS, timestamp_at};
pub use failure_detector::FailureDetector;
pub use hints::{HintAck, HintBatch, HintLimits, HintQueue};
pub use merkle::MerkleTree;
pub use quorum::{Quorum, majority};
