//! Decides for which followers a leader keeps compacted entries, which it offloads to its disk.
//!
//! Writing, sending and installing a snapshot take time in proportion to the data. If the log were
//! lost meanwhile, the follower would need another snapshot, and under steady writes for ever. Such
//! a hold has no size limit of its own. A follower that is merely behind, as after a restart, holds
//! the log while that is smaller than a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft::{Index, MemberId, MemberProgress, Now};

use crate::planted::planted;

/// Why a leader gave up a follower's catch-up. The follower then needs a new snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AbortReason {
    /// The follower was silent, or made no progress, for too long.
    Stalled,
    /// The leader's disk had no room for the entries, or failed to write or read them.
    Disk,
    /// A snapshot is smaller than the entries that the follower has missed.
    TooFarBehind,
}

/// When a hold ends without success.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HoldTimeouts {
    /// Without progress.
    pub stall: Duration,
    /// Without any response, if the follower needs a snapshot.
    pub silence: Duration,
}

#[derive(Debug)]
struct Hold {
    /// The follower needs the entries after this index.
    index: Index,
    is_for_snapshot: bool,
    last_progress: Now,
    last_active: Now,
}

/// The followers that hold a group's log.
#[derive(Debug, Default)]
pub(crate) struct LogHolds(BTreeMap<MemberId, Hold>);

impl LogHolds {
    /// Keeps the entries after `index` for a follower that gets a snapshot. A repeat is no progress.
    pub(crate) fn hold_for_snapshot(&mut self, follower: MemberId, index: Index, now: Now) {
        match self.0.get_mut(&follower) {
            Some(hold) if hold.is_for_snapshot => hold.index = index,
            _ => _ = self.0.insert(follower, Hold::new(index, true, now)),
        }
    }

    /// Keeps the entries after `index` for a follower that is behind, unless it has a hold.
    pub(crate) fn hold_for_lag(&mut self, follower: MemberId, index: Index, now: Now) {
        (self.0.entry(follower)).or_insert(Hold::new(index, false, now));
    }

    /// Records that a follower's snapshot has advanced.
    pub(crate) fn progressed(&mut self, follower: MemberId, now: Now) {
        if let Some(hold) = self.0.get_mut(&follower) {
            hold.last_progress = now;
        }
    }

    /// Follows the match indexes. Returns the holds that have ended without success, with no reason
    /// for a removed follower. `start` is the index before the first entry that the leader has.
    pub(crate) fn update(
        &mut self,
        followers: &[MemberProgress],
        (start, last): (Index, Index),
        now: Now,
        timeouts: HoldTimeouts,
    ) -> Vec<(MemberId, Option<AbortReason>)> {
        let mut ended = Vec::new();
        self.0.retain(|&id, hold| {
            let Some(follower) = followers.iter().find(|it| it.id == id) else {
                ended.push((id, None));
                return false;
            };
            if follower.active {
                hold.last_active = now;
            }
            if follower.matched > hold.index {
                hold.index = follower.matched;
                hold.last_progress = now;
            }
            if follower.matched == last && !follower.needs_snapshot {
                return false;
            }
            let is_silent = follower.needs_snapshot && now >= hold.last_active + timeouts.silence;
            let reason = if hold.index < start && !planted!(LogNotHeldWhileSnapshotIsWritten) {
                AbortReason::Disk
            } else if is_silent || now >= hold.last_progress + timeouts.stall {
                AbortReason::Stalled
            } else {
                return true;
            };
            ended.push((id, Some(reason)));
            false
        });
        ended
    }

    /// Ends the hold of a follower that has caught up.
    pub(crate) fn release(&mut self, follower: MemberId) {
        self.0.remove(&follower);
    }

    /// Ends and returns the holds of followers that are merely behind, if their index `is_too_old`.
    pub(crate) fn release_lagging(&mut self, is_too_old: impl Fn(Index) -> bool) -> Vec<MemberId> {
        let is_over =
            |_: &MemberId, hold: &mut Hold| !hold.is_for_snapshot && is_too_old(hold.index);
        self.0.extract_if(.., is_over).map(|(id, _)| id).collect()
    }

    /// The lowest index that is held.
    pub(crate) fn lowest(&self) -> Option<Index> {
        self.0.values().map(|hold| hold.index).min()
    }
}

impl Hold {
    fn new(index: Index, is_for_snapshot: bool, now: Now) -> Self {
        Self {
            index,
            is_for_snapshot,
            last_progress: now,
            last_active: now,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: MemberProgress = MemberProgress {
        id: MemberId(2),
        matched: 0,
        caught_up: false,
        active: true,
        needs_snapshot: true,
    };
    const TIMEOUTS: HoldTimeouts = HoldTimeouts {
        stall: Duration::from_secs(600),
        silence: Duration::from_secs(15),
    };

    fn held() -> LogHolds {
        let mut holds = LogHolds::default();
        holds.hold_for_snapshot(FOLLOWER.id, 10, Now::ZERO);
        holds
    }

    fn ended(followers: &[MemberProgress], start: Index, seconds: u64) -> Vec<Option<AbortReason>> {
        let ended = held().update(
            followers,
            (start, 50),
            Duration::from_secs(seconds),
            TIMEOUTS,
        );
        ended.into_iter().map(|(_, reason)| reason).collect()
    }

    #[test]
    fn a_hold_follows_its_follower_until_it_has_the_whole_log() {
        let (mut holds, mut follower) = (held(), FOLLOWER);
        follower.needs_snapshot = false;
        for (hours, matched, lowest) in [(1, 25, Some(25)), (2, 49, Some(49)), (3, 50, None)] {
            follower.matched = matched;
            let now = Duration::from_hours(hours);
            assert_eq!(holds.update(&[follower], (10, 50), now, TIMEOUTS), []);
            assert_eq!(holds.lowest(), lowest);
        }
    }

    #[test]
    fn a_hold_ends_when_its_follower_is_removed_stalled_silent_or_left_behind() {
        let mut silent = FOLLOWER;
        silent.active = false;
        assert_eq!(ended(&[silent], 10, 14), []);
        assert_eq!(ended(&[silent], 10, 15), [Some(AbortReason::Stalled)]);
        assert_eq!(ended(&[FOLLOWER], 10, 599), []);
        assert_eq!(ended(&[FOLLOWER], 10, 600), [Some(AbortReason::Stalled)]);
        assert_eq!(ended(&[], 10, 0), [None]);
        assert_eq!(ended(&[FOLLOWER], 11, 0), [Some(AbortReason::Disk)]);
    }

    #[test]
    fn only_a_hold_without_a_snapshot_has_a_size_limit() {
        let mut holds = held();
        holds.hold_for_lag(FOLLOWER.id, 5, Now::ZERO);
        holds.hold_for_lag(MemberId(3), 5, Now::ZERO);
        assert_eq!(holds.release_lagging(|_| true), [MemberId(3)]);
        assert_eq!(holds.lowest(), Some(10));
    }
}
