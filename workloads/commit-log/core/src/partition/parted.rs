//! Log divergence: finds by leader epoch where a follower must truncate (KIP-101).

use quorate_store::LogError;

use crate::Millis;
use crate::cluster::{Common, Position, Step};
use crate::log::Log;
use crate::planted::planted;

/// The truncation that a follower needs before it fetches more. `None` if its log is a prefix of the leader's.
pub fn parted(log: &Log, follower: &Position) -> Option<Step> {
    let anew = Some(Step::BeginAnew(log.start()));
    if follower.end < log.start() {
        return anew;
    }
    // The tombstones that it missed are gone, so it would keep deleted keys.
    let is_late = follower.end < log.forgotten() && follower.forgotten < log.forgotten();
    if is_late && !planted!(DeletionsMissed) {
        return anew;
    }
    if planted!(EpochsNotCompared) && follower.end <= log.end() {
        return None;
    }
    if follower.last_epoch < 0 {
        return anew.filter(|_| follower.end > log.end());
    }
    let Some((epoch, end)) = log.end_of_epoch(follower.last_epoch) else {
        return anew;
    };
    let agrees = epoch == follower.last_epoch && follower.end <= end;
    (!agrees).then_some(Step::Cut(Common { epoch, end }))
}

/// Truncates a follower's log to the end of the common epoch.
pub fn cut(log: &mut Log, common: &Common, now: Millis) -> Result<(), LogError> {
    // The epoch may end earlier in this log, or be absent.
    let end = log.end_of_epoch(common.epoch).map(|(_, end)| end);
    match end.map(|end| end.min(common.end)) {
        Some(end) if end > log.start() => log.cut(end, now),
        _ => log.begin_anew(log.start(), now),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use quorate_kafka::{Batch, NewRecord, Stamp, batch_of};
    use quorate_store::{Disk, MemFs};

    use super::*;
    use crate::Offset;

    fn log(name: &str, epochs: &[i32]) -> Log {
        let disk: Disk = Arc::new(MemFs::default());
        Log::create(&disk, Path::new(name), 0).unwrap();
        let mut log = Log::open(disk, name.into(), 400, 0).unwrap().0;
        for epoch in epochs {
            let value = [*epoch as u8; 30];
            let record = NewRecord {
                value: Some(&value),
                ..NewRecord::default()
            };
            let batch = batch_of(&[record], Stamp::NONE);
            log.append(&Batch::first(&batch).unwrap(), *epoch, 0)
                .unwrap();
        }
        log
    }

    fn position(log: &Log) -> Position {
        Position {
            end: log.end(),
            last_epoch: log.last_epoch().unwrap_or(-1),
            forgotten: log.forgotten(),
            ..Position::default()
        }
    }

    /// The follower's log end offset after all truncation rounds.
    fn common(leader: &[i32], follower: &[i32]) -> Offset {
        let (leader, mut follower) = (log("a", leader), log("b", follower));
        for _ in 0..10 {
            match parted(&leader, &position(&follower)) {
                None => return follower.end(),
                Some(Step::Cut(common)) => cut(&mut follower, &common, 0).unwrap(),
                Some(Step::BeginAnew(first)) => follower.begin_anew(first, 0).unwrap(),
                Some(step) => panic!("{step:?}"),
            }
        }
        panic!("truncation does not converge")
    }

    #[test]
    fn a_follower_keeps_what_both_have_and_nothing_else() {
        for (leader, follower, kept) in [
            (&[1, 1, 1][..], &[1, 1][..], 2),
            (&[1, 1], &[1, 1, 1, 1], 2),
            (&[1, 1, 3], &[1, 1, 2, 2], 2),
            (&[1, 1, 1, 3, 3], &[1, 1, 2, 2, 2, 2], 2),
            (&[1, 3, 3, 5], &[1, 2, 2, 4, 4], 1),
            (&[2, 2], &[1, 1, 1], 0),
            (&[1], &[2, 2], 0),
            (&[], &[], 0),
        ] {
            assert_eq!(common(leader, follower), kept, "{leader:?} {follower:?}");
        }
    }

    #[test]
    fn who_was_away_while_deletions_went_begins_anew_once() {
        let mut leader = log("a", &[1; 5]);
        leader.forget(4).unwrap();
        let mut follower = log("b", &[1; 3]);
        let anew = parted(&leader, &position(&follower));
        assert_eq!(anew, Some(Step::BeginAnew(0)));
        follower.begin_anew(0, 0).unwrap();
        follower.forget(4).unwrap();
        assert_eq!(parted(&leader, &position(&follower)), None);
        assert_eq!(parted(&leader, &position(&log("c", &[1; 4]))), None);
    }

    #[test]
    fn who_was_away_for_too_long_begins_where_the_leader_begins() {
        let mut leader = log("a", &[1, 1, 1, 2, 2]);
        leader.start_at(4).unwrap();
        let mut follower = log("b", &[1, 1]);
        let anew = parted(&leader, &position(&follower));
        assert_eq!(anew, Some(Step::BeginAnew(4)));
        follower.begin_anew(4, 0).unwrap();
        assert_eq!(parted(&leader, &position(&follower)), None);
    }
}
