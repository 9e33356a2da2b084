//! Tests of the high watermark and ISR changes of one partition.

use std::path::Path;
use std::sync::Arc;

use quorate_kafka::{NewRecord, ProducerStamp, build_batch};
use quorate_store::{Disk, MemFs};

use super::*;

/// The state of a partition with three replicas and this leader and ISR.
fn state_with(leader: i32, isr: &[i32]) -> PartitionState {
    PartitionState {
        replicas: vec![0, 1, 2],
        isr: isr.iter().copied().collect(),
        leader,
        epoch: leader + 1,
        revision: leader.into(),
        ..PartitionState::default()
    }
}

fn flush(partition: &mut Partition) {
    let mut flush = partition.begin_flush().unwrap();
    let result = flush.run();
    partition.end_flush(flush, result);
    partition.complete_delayed();
}

/// Broker 1 as a follower of broker 0, with three flushed records and a known high watermark of 2.
fn follower(min_isr: usize) -> Partition {
    let disk: Disk = Arc::new(MemFs::default());
    Log::create(&disk, Path::new("a"), 0).unwrap();
    let log = Log::open(disk, "a".into(), 4000, 0).map(|(log, _)| log);
    let mut partition = Partition::new(log);
    let settings = TopicSettings::default();
    partition.assign(1, &state_with(0, &[0, 1]), min_isr, &settings);
    for acknowledged in 0..3_i64 {
        let mut batch = build_batch(&[NewRecord::default()], ProducerStamp::NONE);
        batch[..8].copy_from_slice(&acknowledged.to_be_bytes());
        batch[12..16].copy_from_slice(&1i32.to_be_bytes());
        let piece = PartitionData {
            epoch: 1,
            high_watermark: acknowledged,
            action: ReplicaAction::Append(batch.into()),
            ..PartitionData::default()
        };
        assert!(partition.apply_from_leader(0, piece, 0));
    }
    flush(&mut partition);
    partition
}

#[test]
fn a_sole_isr_member_checkpoints_before_it_has_a_high_watermark() {
    let mut partition = follower(1);
    partition.assign(1, &state_with(1, &[1]), 1, &TopicSettings::default());
    partition.complete_delayed();
    assert!(partition.high_watermark().is_err() && partition.needs_flush());
    flush(&mut partition);
    assert_eq!(partition.high_watermark(), Ok(3));
}

#[test]
fn the_isr_shrinks_to_the_leader_only_after_a_checkpoint() {
    let mut partition = follower(1);
    partition.assign(1, &state_with(1, &[0, 1]), 1, &TopicSettings::default());
    let proposal = |partition: &mut Partition, now| {
        let proposal = partition.propose_isr(100, now, |_| true);
        proposal.map(|(_, _, isr)| isr.into_keys().collect::<Vec<_>>())
    };
    assert_eq!(proposal(&mut partition, 0), None);
    assert!(
        !partition.needs_flush(),
        "no checkpoint is needed with two in the ISR"
    );
    assert_eq!(
        proposal(&mut partition, 101),
        None,
        "the follower lags, but the leader must checkpoint first"
    );
    flush(&mut partition);
    assert_eq!(proposal(&mut partition, 102), Some(vec![1]));
    let position = ReplicaPosition {
        epoch: 2,
        end: 3,
        flushed: 3,
        last_epoch: 1,
        ..ReplicaPosition::default()
    };
    partition.update_follower(0, 5, position, 103);
    let both = Some(vec![0, 1]);
    assert_eq!(
        proposal(&mut partition, 103),
        both,
        "the pending shrink must be invalidated"
    );
}

#[test]
fn a_follower_that_is_close_holds_back_the_high_watermark_until_it_joins() {
    let state = state_with(0, &[0, 1]);
    let mut leader = LeaderState::new(&state, 1, 0);
    let report = |leader: &mut LeaderState, broker, flushed| {
        let position = ReplicaPosition {
            end: flushed,
            flushed,
            ..ReplicaPosition::default()
        };
        leader.update_follower(broker, 1, position, true, flushed, 0);
        leader.advance_high_watermark(30);
    };
    let proposal = |leader: &mut LeaderState| {
        let proposal = leader.propose_isr(30, 0, 100, 0, |_| true);
        proposal.map(|(_, isr)| Vec::from_iter(isr.into_keys()))
    };
    report(&mut leader, 1, 20);
    report(&mut leader, 2, 10);
    assert_eq!(proposal(&mut leader), None);
    // Under steady writes, it would otherwise never reach the high watermark.
    report(&mut leader, 1, 30);
    assert_eq!(leader.high_watermark(), Some(20));
    report(&mut leader, 2, 30);
    assert_eq!(proposal(&mut leader), Some(vec![0, 1, 2]));
}

#[test]
fn committed_records_are_readable_below_min_isr() {
    let mut partition = follower(2);
    partition.assign(1, &state_with(1, &[1]), 2, &TopicSettings::default());
    partition.complete_delayed();
    let mut read = |from| {
        partition
            .read(from, 1000, true)
            .map(|bytes| bytes.is_empty())
    };
    assert_eq!([0, 1].map(&mut read), [Ok(false); 2]);
    let unknown = Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(read(2), unknown, "the record is not known to be committed");
    assert_eq!(
        partition.high_watermark(),
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    );
}

#[test]
fn an_overlapping_empty_batch_is_appended_from_the_log_end() {
    let disk: Disk = Arc::new(MemFs::default());
    Log::create(&disk, Path::new("a"), 0).unwrap();
    let (mut log, _) = Log::open(disk, "a".into(), 4000, 0).unwrap();
    let own = build_batch(&[NewRecord::default(); 2], ProducerStamp::NONE);
    log.append(&Batch::parse(&own).unwrap(), 1, 0).unwrap();
    let header = quorate_kafka::BatchHeader::read(&own).unwrap();
    for (last, end) in [(1, 2), (6, 7)] {
        let gap = header.at(0, 1).spanning_to(last).empty_batch();
        append_as_follower(&mut log, &gap, 1, 0, 0).unwrap();
        assert_eq!(log.end_offset(), end);
    }
}

#[test]
fn a_follower_restarts_at_a_start_offset_inside_a_batch() {
    let mut partition = follower(1);
    let mut batch = build_batch(&[NewRecord::default(); 4], ProducerStamp::NONE);
    batch[..8].copy_from_slice(&10i64.to_be_bytes());
    batch[12..16].copy_from_slice(&1i32.to_be_bytes());
    for action in [
        ReplicaAction::TruncateFully(12),
        ReplicaAction::Append(batch.into()),
    ] {
        partition.apply_from_leader(
            0,
            PartitionData {
                epoch: 1,
                start: 12,
                high_watermark: 14,
                tombstone_horizon: 11,
                action,
                ..PartitionData::default()
            },
            0,
        );
    }
    assert_eq!(partition.committed_range(), Ok(12..14));
    assert_eq!(partition.log().unwrap().tombstone_horizon(), 11);
}

#[test]
fn deleted_records_are_gone_from_every_leader_candidate() {
    let (mut partition, settings) = (follower(1), TopicSettings::default());
    let mut state = state_with(1, &[1]);
    partition.assign(1, &state, 1, &settings);
    flush(&mut partition);
    partition.advance_start_offset(2);
    assert_eq!(partition.low_watermark(), Ok(2));

    for (start, joins) in [(0, false), (2, true)] {
        let position = ReplicaPosition {
            epoch: 2,
            revision: 1,
            start,
            end: 3,
            flushed: 3,
            last_epoch: 1,
            ..ReplicaPosition::default()
        };
        partition.update_follower(0, 5, position, 0);
        assert_eq!(partition.propose_isr(100, 0, |_| true).is_some(), joins);
    }
    partition.advance_start_offset(3);
    assert_eq!(partition.low_watermark(), Ok(2), "broker 0 may have joined");

    (state.elr, state.revision) = ([0].into(), 3);
    partition.assign(1, &state, 2, &settings);
    assert_eq!(partition.low_watermark(), Ok(2), "broker 0 is in the ELR");
}

#[test]
fn a_late_report_of_a_removed_replica_is_ignored() {
    let mut partition = follower(1);
    partition.assign(1, &state_with(1, &[1]), 1, &TopicSettings::default());
    for (removed_or_added, revision) in [(3, 0), (4, 2)] {
        partition.update_follower(
            removed_or_added,
            5,
            ReplicaPosition {
                epoch: 2,
                revision,
                last_epoch: -1,
                ..ReplicaPosition::default()
            },
            0,
        );
    }
    assert_eq!(partition.lagging_followers(), [4]);
}

/// The only in-sync replica of a compacted topic, with small segments and short-lived tombstones.
fn compacting_leader() -> Partition {
    let mut partition = follower(1);
    let settings = TopicSettings {
        compacts: true,
        delete_retention: 1,
        segment_bytes: 100,
        ..TopicSettings::default()
    };
    partition.assign(1, &state_with(1, &[1]), 1, &settings);
    partition
}

#[test]
fn tombstones_stay_while_a_follower_copies_the_log() {
    let mut partition = compacting_leader();
    partition.update_follower(
        0,
        5,
        ReplicaPosition {
            epoch: 2,
            revision: 1,
            last_epoch: -1,
            ..ReplicaPosition::default()
        },
        0,
    );
    let tombstone = |key: &[u8]| {
        build_batch(
            &[NewRecord {
                key: Some(key),
                ..NewRecord::default()
            }],
            ProducerStamp::NONE,
        )
    };
    for (now, batches, is_removed) in [(10, 10, false), (20, 40, false), (101, 160, true)] {
        for key in 0..batches {
            partition
                .append(&tombstone(&[now as u8, key]), Acks::Leader, now)
                .unwrap();
        }
        flush(&mut partition);
        let mut next = Some(partition.begin_clean(100, now).unwrap());
        while let Some(mut job) = next {
            let result = job.run();
            next = partition.end_clean(job, result, 100, now);
        }
        assert_eq!(partition.log().unwrap().tombstone_horizon() > 0, is_removed);
    }
}

#[test]
fn a_running_compaction_keeps_tombstones_for_a_follower_that_returns() {
    let mut partition = compacting_leader();
    for (now, batches, returns) in [(10, 10, false), (20, 40, true)] {
        for key in 0..batches {
            let record = NewRecord {
                key: Some(&[now as u8, key]),
                ..NewRecord::default()
            };
            let tombstone = build_batch(&[record], ProducerStamp::NONE);
            partition.append(&tombstone, Acks::Leader, now).unwrap();
        }
        flush(&mut partition);
        let mut next = Some(partition.begin_clean(100, now).unwrap());
        if returns {
            let position = ReplicaPosition {
                epoch: 2,
                revision: 1,
                last_epoch: -1,
                ..ReplicaPosition::default()
            };
            partition.update_follower(0, 5, position, now);
        }
        while let Some(mut job) = next {
            let result = job.run();
            next = partition.end_clean(job, result, 100, now);
        }
    }
    // Only the first step has removed tombstones.
    assert!(partition.log().unwrap().tombstone_horizon() <= 2);
}

#[test]
fn a_requested_compaction_ignores_the_dirty_ratio_only_until_it_is_done() {
    let mut partition = follower(1);
    let settings = TopicSettings {
        compacts: true,
        segment_bytes: 100,
        ..TopicSettings::default()
    };
    partition.assign(1, &state_with(1, &[1]), 1, &settings);
    let append = |partition: &mut Partition, keys: std::ops::Range<u8>| {
        for key in keys {
            let record = NewRecord {
                key: Some(&[key]),
                value: Some(b"value"),
                ..NewRecord::default()
            };
            let batch = build_batch(&[record], ProducerStamp::NONE);
            partition.append(&batch, Acks::Leader, 0).unwrap();
        }
        flush(partition);
    };
    let compacts = |partition: &mut Partition| {
        let mut next = partition.begin_clean(100, 0);
        let has_begun = next.is_some();
        while let Some(mut job) = next {
            let result = job.run();
            next = partition.end_clean(job, result, 100, 0);
        }
        has_begun
    };
    for keys in [0..40, 40..44] {
        append(&mut partition, keys);
        partition.request_compaction().unwrap();
        flush(&mut partition);
        assert!(compacts(&mut partition));
    }
    append(&mut partition, 44..48);
    assert!(!compacts(&mut partition));
}
