//! Log divergence: finds by leader epoch where a follower must truncate (KIP-101).

use quorate_store::LogError;

use crate::Millis;
use crate::cluster::{DivergingEpoch, ReplicaAction, ReplicaPosition};
use crate::log::Log;
use crate::planted::planted;

/// The truncation that a follower needs before it fetches more. `None` if its log is a prefix of the leader's.
pub fn find_divergence(log: &Log, follower: &ReplicaPosition) -> Option<ReplicaAction> {
    let truncate_fully = Some(ReplicaAction::TruncateFully(log.start_offset()));
    if follower.end < log.start_offset() {
        return truncate_fully;
    }
    // The tombstones that it missed are gone, so it would keep deleted keys.
    let mut is_late = follower.end < log.tombstone_horizon()
        && follower.tombstone_horizon < log.tombstone_horizon();
    if planted!(FollowerMissesTombstones) {
        is_late = false;
    }
    if is_late {
        return truncate_fully;
    }
    if planted!(EpochsNotCompared) && follower.end <= log.end_offset() {
        return None;
    }
    if follower.last_epoch < 0 {
        return truncate_fully.filter(|_| follower.end > log.end_offset());
    }
    let Some((epoch, end)) = log.end_of_epoch(follower.last_epoch) else {
        return truncate_fully;
    };
    let agrees = epoch == follower.last_epoch && follower.end <= end;
    (!agrees).then_some(ReplicaAction::Truncate(DivergingEpoch { epoch, end }))
}

/// Truncates a follower's log to the end of the common epoch.
pub fn truncate_to_epoch(
    log: &mut Log,
    common: &DivergingEpoch,
    now: Millis,
) -> Result<(), LogError> {
    // The epoch may end earlier in this log, or be absent.
    let end = log.end_of_epoch(common.epoch).map(|(_, end)| end);
    match end.map(|end| end.min(common.end)) {
        Some(end) if end > log.start_offset() => log.truncate_to(end, now),
        _ => log.truncate_fully(log.start_offset(), now),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use quorate_kafka::{Batch, NewRecord, ProducerStamp, build_batch};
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
            let batch = build_batch(&[record], ProducerStamp::NONE);
            log.append(&Batch::parse(&batch).unwrap(), *epoch, 0)
                .unwrap();
        }
        log
    }

    fn position(log: &Log) -> ReplicaPosition {
        ReplicaPosition {
            end: log.end_offset(),
            last_epoch: log.last_epoch().unwrap_or(-1),
            tombstone_horizon: log.tombstone_horizon(),
            ..ReplicaPosition::default()
        }
    }

    /// The follower's log end offset after all truncation rounds.
    fn common_prefix(leader: &[i32], follower: &[i32]) -> Offset {
        let (leader, mut follower) = (log("a", leader), log("b", follower));
        for _ in 0..10 {
            match find_divergence(&leader, &position(&follower)) {
                None => return follower.end_offset(),
                Some(ReplicaAction::Truncate(common)) => {
                    truncate_to_epoch(&mut follower, &common, 0).unwrap()
                }
                Some(ReplicaAction::TruncateFully(first)) => {
                    follower.truncate_fully(first, 0).unwrap()
                }
                Some(step) => panic!("{step:?}"),
            }
        }
        panic!("truncation does not converge")
    }

    #[test]
    fn a_follower_truncates_to_the_common_prefix() {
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
            assert_eq!(
                common_prefix(leader, follower),
                kept,
                "{leader:?} {follower:?}"
            );
        }
    }

    #[test]
    fn a_follower_behind_the_tombstone_horizon_truncates_fully_once() {
        let mut leader = log("a", &[1; 5]);
        leader.raise_tombstone_horizon(4).unwrap();
        let mut follower = log("b", &[1; 3]);
        let truncate_fully = find_divergence(&leader, &position(&follower));
        assert_eq!(truncate_fully, Some(ReplicaAction::TruncateFully(0)));
        follower.truncate_fully(0, 0).unwrap();
        follower.raise_tombstone_horizon(4).unwrap();
        assert_eq!(find_divergence(&leader, &position(&follower)), None);
        assert_eq!(
            find_divergence(&leader, &position(&log("c", &[1; 4]))),
            None
        );
    }

    #[test]
    fn a_follower_behind_the_log_start_offset_restarts_there() {
        let mut leader = log("a", &[1, 1, 1, 2, 2]);
        leader.advance_start_offset(4).unwrap();
        let mut follower = log("b", &[1, 1]);
        let truncate_fully = find_divergence(&leader, &position(&follower));
        assert_eq!(truncate_fully, Some(ReplicaAction::TruncateFully(4)));
        follower.truncate_fully(4, 0).unwrap();
        assert_eq!(find_divergence(&leader, &position(&follower)), None);
    }
}
