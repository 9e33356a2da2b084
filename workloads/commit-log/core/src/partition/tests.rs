//! Tests of the high watermark and ISR changes of one partition.

use std::path::Path;
use std::sync::Arc;

use quorate_kafka::{NewRecord, Stamp, batch_of};
use quorate_store::{Disk, MemFs};

use super::*;

/// The state of a partition with three replicas and this leader and ISR.
fn keepers(leader: i32, in_sync: &[i32]) -> Keepers {
    Keepers {
        replicas: vec![0, 1, 2],
        in_sync: in_sync.iter().copied().collect(),
        leader,
        epoch: leader + 1,
        revision: leader.into(),
        ..Keepers::default()
    }
}

fn flush(partition: &mut Partition) {
    let mut flush = partition.begin_flush().unwrap();
    let became = flush.run();
    partition.end_flush(flush, became);
    partition.progress();
}

/// Broker 1 as a follower of broker 0, with three flushed records and a known high watermark of 2.
fn follower(least: usize) -> Partition {
    let disk: Disk = Arc::new(MemFs::default());
    Log::create(&disk, Path::new("a"), 0).unwrap();
    let log = Log::open(disk, "a".into(), 4000, 0).map(|(log, _)| log);
    let mut partition = Partition::new(log);
    let settings = TopicSettings::default();
    partition.assign(1, &keepers(0, &[0, 1]), least, &settings);
    for acknowledged in 0..3_i64 {
        let mut batch = batch_of(&[NewRecord::default()], Stamp::NONE);
        batch[..8].copy_from_slice(&acknowledged.to_be_bytes());
        batch[12..16].copy_from_slice(&1i32.to_be_bytes());
        let piece = Piece {
            epoch: 1,
            acknowledged,
            step: Step::Append(batch.into()),
            ..Piece::default()
        };
        assert!(partition.take(0, piece, 0));
    }
    flush(&mut partition);
    partition
}

#[test]
fn who_is_left_alone_tells_no_high_watermark_before_he_vouches_for_it() {
    let mut partition = follower(1);
    partition.assign(1, &keepers(1, &[1]), 1, &TopicSettings::default());
    partition.progress();
    assert!(partition.high_watermark().is_err() && partition.wants_flush());
    flush(&mut partition);
    assert_eq!(partition.high_watermark(), Ok(3));
}

#[test]
fn the_last_follower_is_given_up_when_the_leader_vouches_for_what_both_have() {
    let mut partition = follower(1);
    partition.assign(1, &keepers(1, &[0, 1]), 1, &TopicSettings::default());
    let wish = |partition: &mut Partition, now| {
        let wish = partition.wish(100, now, |_| true);
        wish.map(|(_, _, in_sync)| in_sync.into_keys().collect::<Vec<_>>())
    };
    assert_eq!(wish(&mut partition, 0), None);
    assert!(!partition.wants_flush(), "no checkpoint is needed with two in the ISR");
    assert_eq!(wish(&mut partition, 101), None, "the follower lags, but the leader must checkpoint first");
    flush(&mut partition);
    assert_eq!(wish(&mut partition, 102), Some(vec![1]));
    let position = Position {
        epoch: 2,
        end: 3,
        flushed: 3,
        last_epoch: 1,
        ..Position::default()
    };
    partition.hear(0, 5, position, 103);
    let both = Some(vec![0, 1]);
    assert_eq!(
        wish(&mut partition, 103),
        both,
        "the pending shrink must be invalidated"
    );
}

#[test]
fn what_was_told_to_be_acknowledged_is_read_while_too_few_are_in_sync() {
    let mut partition = follower(2);
    partition.assign(1, &keepers(1, &[1]), 2, &TopicSettings::default());
    partition.progress();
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
fn a_batch_that_stands_for_several_is_taken_from_where_the_log_ends() {
    let disk: Disk = Arc::new(MemFs::default());
    Log::create(&disk, Path::new("a"), 0).unwrap();
    let (mut log, _) = Log::open(disk, "a".into(), 4000, 0).unwrap();
    let own = batch_of(&[NewRecord::default(); 2], Stamp::NONE);
    log.append(&Batch::first(&own).unwrap(), 1, 0).unwrap();
    let head = quorate_kafka::BatchHead::read(&own).unwrap();
    for (last, end) in [(1, 2), (6, 7)] {
        let gap = head.at(0, 1).up_to(last).hollow();
        take_all(&mut log, &gap, 1, 0).unwrap();
        assert_eq!(log.end(), end);
    }
}
