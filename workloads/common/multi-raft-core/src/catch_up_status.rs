//! What a member reports about snapshots and catch-up: the progress of each, and counters.

use std::collections::BTreeMap;

use quorate_wire::RecoveryProgress;

use crate::log_hold::AbortReason;
use crate::types::GroupId;

/// A member's counters as a leader, since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatchUpStats {
    /// Snapshot transfers begun. One that resumes counts once.
    pub snapshots_started: u64,
    /// Transfers that have sent their last chunk.
    pub snapshots_sent: u64,
    /// Bytes in all chunks, repeats included.
    pub snapshot_bytes_sent: u64,
    /// Entries read back from the disk for followers.
    pub offloaded_entries_read: u64,
    /// Catch-ups given up.
    pub aborted: BTreeMap<AbortReason, u64>,
    /// The group, the follower's name and the reason of the latest of them.
    pub last_aborted: Option<(GroupId, String, AbortReason)>,
}

/// Work of a group that grows with its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Installing,
    Receiving,
    CatchingUp,
    Sending,
    Writing,
}

/// How much of some [`Work`] is done, and the total if it is known.
pub(crate) type WorkProgress = (Work, u64, Option<u64>);

/// Adds up the groups' progress, for each type of work.
pub(crate) fn summarize(items: impl IntoIterator<Item = WorkProgress>) -> Vec<RecoveryProgress> {
    let mut sums = BTreeMap::new();
    for (work, done, total) in items {
        let sum = sums.entry(work).or_insert((0, 0, Some(0)));
        let total = sum
            .2
            .zip(total)
            .map(|(a, b): (u64, u64)| a.saturating_add(b));
        *sum = (sum.0 + 1, sum.1 + done, total);
    }
    let describe = |(work, (count, done, total)): (Work, (usize, u64, Option<u64>))| {
        let verb = match work {
            Work::CatchingUp => {
                return RecoveryProgress::new(
                    "catching up with the Raft log",
                    "entries",
                    done,
                    total,
                );
            }
            Work::Installing => "installing",
            Work::Receiving => "receiving",
            Work::Sending => "sending",
            Work::Writing => "writing",
        };
        let activity = match count {
            1 => format!("{verb} a snapshot"),
            _ => format!("{verb} {count} snapshots"),
        };
        RecoveryProgress::new(&activity, RecoveryProgress::BYTES, done, total)
    };
    sums.into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_work_of_several_groups_is_added_up() {
        let summary = summarize([
            (Work::Writing, 3 << 20, None),
            (Work::Receiving, 1 << 20, Some(4 << 20)),
            (Work::CatchingUp, 5, Some(9)),
            (Work::Receiving, 2 << 20, Some(4 << 20)),
        ]);
        let lines: Vec<_> = summary.iter().map(ToString::to_string).collect();
        let expected = [
            "receiving 2 snapshots (3 of 8 MiB)",
            "catching up with the Raft log (5 of 9 entries)",
            "writing a snapshot (3 MiB)",
        ];
        assert_eq!(lines, expected);
    }
}
