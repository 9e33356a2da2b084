//! Metric labels, status codes and messages for each [`Degradation`] of a Raft member: a slow, full or stalled disk.

use quorate_multi_raft_core::Degradation;
use quorate_wire::{DISK_FULL, DISK_SLOW, DISK_STALLED};

/// Every degradation.
pub(crate) const DEGRADATIONS: [Degradation; 3] =
    [Degradation::Slow, Degradation::Full, Degradation::Stalled];

/// The metric label value.
pub(crate) fn label(degradation: Degradation) -> &'static str {
    match degradation {
        Degradation::Slow => "slow",
        Degradation::Full => "full",
        // A released label value, which cannot change.
        Degradation::Stalled => "still",
    }
}

/// The problem's code in the status document.
pub(crate) fn code(degradation: Degradation) -> &'static str {
    match degradation {
        Degradation::Slow => DISK_SLOW,
        Degradation::Full => DISK_FULL,
        Degradation::Stalled => DISK_STALLED,
    }
}

/// The cause and the next step.
pub(crate) fn describe(degradation: Degradation) -> &'static str {
    match degradation {
        Degradation::Slow => {
            "its write latency is ten times that of its peers: check the disk, and other load on the disk or CPU"
        }
        Degradation::Full => {
            "free space on the disk is below free-space-reserve-bytes: it gives up leadership to a member with more space, and \
             client writes are refused unless a quorum has space; enlarge the volume or free space on it"
        }
        Degradation::Stalled => {
            "its disk is stalled: writes have been pending for seconds; check the volume and its node"
        }
    }
}
