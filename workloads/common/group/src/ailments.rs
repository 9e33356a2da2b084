//! Metric labels, problem codes and messages for each [`Degradation`].

use quorate_group_core::Ailment;
use quorate_wire::{DISK_FULL, DISK_SLOW, DISK_STALLED};

/// Every degradation.
pub(crate) const AILMENTS: [Ailment; 3] = [Ailment::Slow, Ailment::Full, Ailment::Still];

/// The metric label value.
pub(crate) fn label(ailment: Ailment) -> &'static str {
    match ailment {
        Ailment::Slow => "slow",
        Ailment::Full => "full",
        Ailment::Still => "still",
    }
}

/// The problem's code in the status document.
pub(crate) fn code(ailment: Ailment) -> &'static str {
    match ailment {
        Ailment::Slow => DISK_SLOW,
        Ailment::Full => DISK_FULL,
        Ailment::Still => DISK_STALLED,
    }
}

/// The cause and the next step.
pub(crate) fn words(ailment: Ailment) -> &'static str {
    match ailment {
        Ailment::Slow => {
            "its write latency is ten times that of its peers: check the disk, and other load on the disk or CPU"
        }
        Ailment::Full => {
            "free space on the disk is below free-space-reserve-bytes: it gives up leadership to a member with more space, and \
             client writes are refused unless a quorum has space; enlarge the volume or free space on it"
        }
        Ailment::Still => {
            "its disk is stalled: writes have been pending for seconds; check the volume and its node"
        }
    }
}
