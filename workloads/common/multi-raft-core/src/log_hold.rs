//! Keeps the leader's log for a follower that needs a snapshot, until it has caught up.
//!
//! Writing, sending and installing a snapshot take time in proportion to the data. If the log were
//! compacted meanwhile, the follower would need another snapshot, and under steady writes for ever.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft::{Index, MemberId, MemberProgress, Now};

/// A follower that has been silent for this long no longer holds the log.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Hold {
    /// The follower needs the entries after this index.
    index: Index,
    last_active: Now,
}

/// The followers that hold a group's log.
#[derive(Debug, Default)]
pub(crate) struct LogHolds(BTreeMap<MemberId, Hold>);

impl LogHolds {
    /// Keeps the entries after `index` for a follower.
    pub(crate) fn hold(&mut self, follower: MemberId, index: Index, now: Now) {
        let hold = self.0.entry(follower).or_insert(Hold {
            index,
            last_active: now,
        });
        hold.index = index;
    }

    /// Releases the holds that are no longer needed, and returns the lowest index that is held.
    pub(crate) fn lowest(
        &mut self,
        followers: &[MemberProgress],
        log_start: Index,
        now: Now,
    ) -> Option<Index> {
        self.0.retain(|id, hold| {
            let Some(follower) = followers.iter().find(|it| it.id == *id) else {
                return false;
            };
            if follower.active {
                hold.last_active = now;
            }
            hold.index = hold.index.max(follower.matched);
            let has_caught_up = follower.caught_up && !follower.needs_snapshot;
            // If the log has been compacted beyond the hold, the rest is of no use to the follower.
            !has_caught_up && hold.index >= log_start && now < hold.last_active + SILENCE_TIMEOUT
        });
        self.0.values().map(|hold| hold.index).min()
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

    fn lowest(followers: &[MemberProgress], log_start: Index, seconds: u64) -> Option<Index> {
        let mut holds = LogHolds::default();
        holds.hold(FOLLOWER.id, 10, Now::ZERO);
        holds.lowest(followers, log_start, Duration::from_secs(seconds))
    }

    #[test]
    fn a_hold_follows_its_follower_until_it_has_caught_up() {
        assert_eq!(lowest(&[FOLLOWER], 10, 3600), Some(10));
        let mut follower = FOLLOWER;
        follower.needs_snapshot = false;
        follower.matched = 25;
        assert_eq!(lowest(&[follower], 10, 0), Some(25));
        follower.caught_up = true;
        assert_eq!(lowest(&[follower], 10, 0), None);
    }

    #[test]
    fn a_hold_ends_when_its_follower_is_removed_long_silent_or_left_behind() {
        let mut silent = FOLLOWER;
        silent.active = false;
        assert_eq!(lowest(&[silent], 10, 59), Some(10));
        assert_eq!(lowest(&[silent], 10, 60), None);
        assert_eq!(lowest(&[], 10, 0), None);
        assert_eq!(lowest(&[FOLLOWER], 11, 0), None);
    }
}
