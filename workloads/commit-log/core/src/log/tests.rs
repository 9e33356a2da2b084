//! Tests of a partition log's reads, recovery, retention and truncation. A segment's summary file holds its index and producer
//! state, so that recovery need not scan the segment.

use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use quorate_kafka::{Batch, NewRecord, ProducerStamp, build_batch};
use quorate_store::{FileSystem, LogError, MemFs};

use super::*;

const DIR: &str = "t/0";

fn open_with(disk: &MemFs, segment_bytes: u64) -> Result<(Log, u64), LogError> {
    Log::open(Arc::new(disk.clone()), DIR.into(), segment_bytes, 0)
}

fn create(disk: &MemFs, segment_bytes: u64) -> Log {
    let shared: Disk = Arc::new(disk.clone());
    Log::create(&shared, Path::new(DIR), 0).unwrap();
    open_with(disk, segment_bytes).unwrap().0
}

/// Appends a batch of records whose time is their offset.
fn append(log: &mut Log, count: usize, bytes: usize) -> Result<Offset, LogError> {
    let value = vec![b'x'; bytes];
    let records = (log.end_offset()..).take(count).map(|timestamp| NewRecord {
        timestamp,
        key: None,
        value: Some(&value),
    });
    let batch = build_batch(&records.collect::<Vec<_>>(), ProducerStamp::NONE);
    log.append(&Batch::parse(&batch).unwrap(), 3, 0)
}

fn flush(log: &mut Log) -> Result<(), LogError> {
    let started = log.begin_flush(false);
    started.map_or(Ok(()), |flush| finish(log, flush))
}

fn finish(log: &mut Log, mut flush: Flush) -> Result<(), LogError> {
    let result = flush.run();
    log.end_flush(flush, result)
}

/// First and last offset of each batch.
fn batches(mut bytes: &[u8]) -> Vec<(Offset, Offset)> {
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let batch = Batch::parse(bytes).unwrap();
        assert_eq!(batch.header.leader_epoch, 3);
        found.push((batch.header.base_offset, batch.header.last_offset()));
        bytes = &bytes[batch.bytes.len()..];
    }
    found
}

/// Reads the whole log with this size limit per read.
fn all(log: &Log, max_bytes: usize) -> Result<Vec<(Offset, Offset)>, LogError> {
    let (mut found, mut next) = (Vec::new(), log.start_offset());
    while next < log.end_offset() {
        let read = log.reader().read(next, log.end_offset(), max_bytes, true)?;
        let read = batches(&read);
        next = read.last().unwrap().1 + 1;
        found.extend(read);
    }
    Ok(found)
}

#[test]
fn every_read_is_contiguous_from_the_requested_offset() {
    for seed in 0..60 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let mut log = create(&disk, rng.u64(100..300_000));
        let mut appended = Vec::new();
        for _ in 0..rng.usize(1..120) {
            let (count, bytes) = (rng.usize(1..20), 1 << rng.usize(..13));
            let first = append(&mut log, count, bytes).unwrap();
            appended.push((first, first + count as Offset - 1));
        }
        for _ in 0..100 {
            let (from, limit) = (rng.i64(0..log.end_offset()), rng.i64(0..=log.end_offset()));
            let (max_bytes, at_least_one) = (1 << rng.usize(..20), rng.bool());
            let read = log
                .reader()
                .read(from, limit, max_bytes, at_least_one)
                .unwrap();
            let found = batches(&read);
            let holds = appended
                .iter()
                .position(|(first, last)| (first..=last).contains(&&from));
            let expected = appended[holds.unwrap()..].iter().take(found.len()).copied();
            assert_eq!(found, expected.collect::<Vec<_>>(), "seed {seed}");
            assert!(read.len() <= max_bytes || at_least_one && found.len() == 1);
            assert!(found.last().is_none_or(|(_, last)| *last < limit));
            let is_readable = appended[holds.unwrap()].1 < limit;
            assert!(
                !found.is_empty() || !is_readable || !at_least_one,
                "seed {seed}: nothing"
            );
        }
        assert_eq!(
            all(&log, 1 << rng.usize(..20)).unwrap(),
            appended,
            "seed {seed}"
        );
    }
}

#[test]
fn a_large_read_ends_at_an_index_entry() {
    let mut log = create(&MemFs::default(), 1 << 30);
    // Every seventh batch has an index entry, and 39 fit in a read.
    for _ in 0..100 {
        append(&mut log, 1, 10_000).unwrap();
    }
    for (from, end) in [(0, 35), (3, 35), (35, 70), (70, 100)] {
        let read = log.reader().read(from, 100, 400_000, false).unwrap();
        let expected: Vec<_> = (from..end).map(|offset| (offset, offset)).collect();
        assert_eq!(batches(&read), expected);
    }
}

#[test]
fn a_read_returns_all_small_batches_before_one_that_does_not_fit() {
    let mut log = create(&MemFs::default(), 1 << 30);
    for bytes in [10_000; 13].into_iter().chain([900_000, 1]) {
        append(&mut log, 1, bytes).unwrap();
    }
    for (from, at_least_one, count) in [(0, false, 13), (13, false, 0), (13, true, 1)] {
        let read = log.reader().read(from, 15, 400_000, at_least_one).unwrap();
        assert_eq!(batches(&read).len(), count, "from {from}");
    }
}

#[test]
fn a_crash_keeps_flushed_records_and_no_partial_batch() {
    let mut cut = 0;
    for seed in 0..300 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let mut log = create(&disk, rng.u64(1000..30_000));
        let mut appended = Vec::new();
        for run in 0..3 {
            let mut in_flight = None;
            for _ in 0..rng.usize(..40) {
                let count = rng.usize(1..9);
                let first = append(&mut log, count, rng.usize(..900)).unwrap();
                appended.push((first, first + count as Offset - 1));
                match rng.u8(..8) {
                    0 => flush(&mut log).unwrap(),
                    1 if in_flight.is_none() => in_flight = log.begin_flush(false),
                    2 => {
                        if let Some(flush) = in_flight.take() {
                            finish(&mut log, flush).unwrap();
                        }
                    }
                    _ => {}
                }
            }
            let flushed = log.flushed();
            match rng.u8(..3) {
                0 => log.close().unwrap(),
                1 => disk.kill(),
                _ => disk.crash(&mut rng),
            }
            let (opened, torn) = open_with(&disk, 5000).unwrap();
            cut += u64::from(torn > 0);
            log = opened;
            let found = all(&log, 4000).unwrap();
            assert!(log.end_offset() >= flushed, "seed {seed}, life {run}: lost");
            assert_eq!(found, appended[..found.len()], "seed {seed}, life {run}");
            appended = found;
        }
    }
    assert!(cut > 20, "{cut}");
}

#[test]
fn damage_below_the_checkpoint_is_corruption_even_after_a_power_loss() {
    for seed in 0..500 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let mut log = create(&disk, rng.u64(1000..5000));
        for _ in 0..rng.usize(1..20) {
            append(&mut log, 2, rng.usize(..300)).unwrap();
            flush(&mut log).unwrap();
        }
        let (base, bytes) = log.flushed_bytes;
        if rng.bool() {
            let flush = log.begin_flush(true).unwrap();
            finish(&mut log, flush).unwrap();
        } else {
            disk.kill();
            log = open_with(&disk, 5000).unwrap().0;
        }
        assert_eq!(log.checkpointed(), log.end_offset());
        log.set_segment_bytes(u64::MAX);
        append(&mut log, 1, 10).unwrap();
        flush(&mut log).unwrap();
        disk.crash(&mut rng);
        assert!(disk.flip(&segment::path(Path::new(DIR), base), bytes - 1, 0));
        let found = open_with(&disk, 5000).map(drop);
        let is_reported = matches!(found, Err(LogError::Corrupt { .. }));
        assert!(is_reported, "seed {seed}: {found:?}");
    }
}

#[test]
fn a_flush_started_before_a_truncation_checkpoints_nothing() {
    let disk = MemFs::default();
    let mut log = create(&disk, 5000);
    append(&mut log, 1, 10).unwrap();
    append(&mut log, 1, 10).unwrap();
    let flush = log.begin_flush(true).unwrap();
    log.truncate_to(1, 0).unwrap();
    finish(&mut log, flush).unwrap();
    assert_eq!(log.checkpointed(), 1);
    disk.kill();
    assert_eq!(open_with(&disk, 5000).unwrap().0.end_offset(), 1);
}

#[test]
fn a_full_disk_delays_the_checkpoint() {
    let disk = MemFs::default();
    let mut log = create(&disk, 5000);
    append(&mut log, 1, 10).unwrap();
    for (room, checkpointed) in [(Some(0), 0), (None, 1)] {
        disk.fail_after(room);
        let flush = log.begin_flush(true).unwrap();
        finish(&mut log, flush).unwrap();
        assert_eq!((log.flushed(), log.checkpointed()), (1, checkpointed));
    }
}

#[test]
fn a_stale_summary_does_not_hide_lost_records() {
    let disk = MemFs::default();
    let mut log = create(&disk, 5000);
    append(&mut log, 1, 10).unwrap();
    let bytes = log.bytes();
    log.close().unwrap();
    let mut log = open_with(&disk, 5000).unwrap().0;
    append(&mut log, 1, 10).unwrap();
    flush(&mut log).unwrap();
    log.file.set_len(bytes).unwrap();
    let found = open_with(&disk, 5000).map(drop);
    assert!(matches!(found, Err(LogError::Corrupt { .. })), "{found:?}");
}

#[test]
fn recovery_restores_the_state_with_or_without_summaries() {
    let disk = MemFs::default();
    let mut log = create(&disk, 2000);
    for sequence in 0..40 {
        let stamp = ProducerStamp {
            producer: 5,
            epoch: 0,
            sequence,
        };
        let record = NewRecord {
            value: Some(&[7; 200]),
            timestamp: 9,
            key: None,
        };
        let batch = build_batch(&[record], stamp);
        log.append(&Batch::parse(&batch).unwrap(), sequence / 9, 0)
            .unwrap();
    }
    let (tail, finished) = (log.tail.clone(), log.closed.clone());
    assert!(finished.len() > 3);
    flush(&mut log).unwrap();
    for summaries_are_lost in [false, true] {
        disk.kill();
        if summaries_are_lost {
            for name in disk.list(Path::new(DIR)).unwrap() {
                if name.ends_with(".summary") {
                    disk.remove(&Path::new(DIR).join(name)).unwrap();
                }
            }
        }
        let (log, torn) = open_with(&disk, 2000).unwrap();
        assert_eq!((&log.tail, &log.closed, torn), (&tail, &finished, 0));
    }
}

#[test]
fn a_flipped_bit_is_reported_and_never_served_or_truncated() {
    let disk = MemFs::default();
    let mut log = create(&disk, 3000);
    for _ in 0..20 {
        append(&mut log, 2, 150).unwrap();
    }
    flush(&mut log).unwrap();
    let batch_bytes = log
        .reader()
        .read(log.end_offset() - 1, log.end_offset(), 1, true)
        .unwrap()
        .len() as u64;
    let whole = all(&log, 1000).unwrap();
    let files = log
        .segments()
        .map(|segment| (segment::path(Path::new(DIR), segment.base), segment.bytes));
    let files: Vec<_> = files.collect();
    let last_batch = log.tail.segment.bytes - batch_bytes;
    disk.kill();
    let mut rng = fastrand::Rng::with_seed(7);
    for _ in 0..600 {
        let (file, bytes) = &files[rng.usize(..files.len())];
        let (byte, bit) = (rng.u64(..*bytes), rng.u8(..8));
        // No later batch can validate the epoch of the last one.
        if *file == files[files.len() - 1].0 && (last_batch + 12..last_batch + 16).contains(&byte) {
            continue;
        }
        assert!(disk.flip(file, byte, bit));
        let found = open_with(&disk, 3000).and_then(|(log, _)| all(&log, 1000));
        let is_corrupt = matches!(&found, Err(LogError::Corrupt { .. }));
        assert!(
            is_corrupt,
            "{} byte {byte} bit {bit}: {found:?}",
            file.display()
        );
        disk.kill();
        assert!(disk.flip(file, byte, bit));
    }
    assert_eq!(
        all(&open_with(&disk, 3000).unwrap().0, 1000).unwrap(),
        whole
    );
}

proptest! {
    /// After damage to any file, either corruption is reported or every read makes progress.
    #[test]
    fn no_bytes_make_it_panic(
        damage in prop::collection::vec((any::<Index>(), any::<Index>(), 0..8u8), 1..9),
    ) {
        let disk = MemFs::default();
        let mut log = create(&disk, 1000);
        while log.closed.len() < 2 {
            append(&mut log, 2, 150).unwrap();
        }
        flush(&mut log).unwrap();
        disk.kill();
        let files = disk.list(Path::new(DIR)).unwrap();
        for (file, at, bit) in damage {
            let file = Path::new(DIR).join(file.get(&files));
            let length = disk.durable_len(&file).unwrap() as usize;
            disk.flip(&file, at.index(length.max(1)) as u64, bit);
        }
        let read = open_with(&disk, 1000).and_then(|(log, _)| {
            let mut next = log.start_offset();
            while next < log.end_offset() {
                let read = log.reader().read(next, log.end_offset(), 1000, true)?;
                let last = Batch::parse(&read).unwrap().header.last_offset();
                assert!(last >= next, "a read at {next} ended at {last}");
                next = last + 1;
            }
            Ok(())
        });
        prop_assert!(matches!(read, Ok(()) | Err(LogError::Corrupt { .. })), "{read:?}");
    }
}

#[test]
fn a_missing_segment_is_corruption() {
    for lost in 0..4 {
        let disk = MemFs::default();
        let mut log = create(&disk, 1000);
        while log.closed.len() < 3 {
            append(&mut log, 1, 300).unwrap();
        }
        flush(&mut log).unwrap();
        let base = log.segments().nth(lost).unwrap().base;
        disk.kill();
        disk.remove(&segment::path(Path::new(DIR), base)).unwrap();
        let found = open_with(&disk, 1000).map(drop);
        assert!(
            matches!(found, Err(LogError::Corrupt { .. })),
            "{lost}: {found:?}"
        );
    }
}

#[test]
fn retention_deletes_by_age_and_size() {
    let disk = MemFs::default();
    let mut log = create(&disk, 1000);
    for _ in 0..30 {
        append(&mut log, 1, 300).unwrap();
    }
    let by_age = Retention {
        age: Some(10),
        bytes: None,
    };
    log.delete_old_segments(by_age, 3, 25).unwrap();
    assert!(log.start_offset() <= 3, "records above the limit are kept");
    log.delete_old_segments(by_age, 30, 25).unwrap();
    assert!(
        (10..=15).contains(&log.start_offset()),
        "{}",
        log.start_offset()
    );
    let by_size = Retention {
        age: None,
        bytes: Some(3000),
    };
    log.delete_old_segments(by_size, 30, 25).unwrap();
    assert!((3000..4500).contains(&log.bytes()), "{}", log.bytes());
    let start = log.start_offset();
    log.advance_start_offset(start + 1).unwrap();
    disk.kill();
    let mut log = open_with(&disk, 1000).unwrap().0;
    assert_eq!((log.start_offset(), log.end_offset()), (start + 1, 30));
    log.delete_old_segments(by_age, 30, 1000).unwrap();
    assert_eq!(
        (log.start_offset(), log.end_offset(), log.bytes()),
        (30, 30, 0),
        "an idle log expires completely"
    );
    assert_eq!(append(&mut log, 1, 1).unwrap(), 30);
}

#[test]
fn a_timestamp_lookup_finds_the_first_matching_record() {
    let disk = MemFs::default();
    let mut log = create(&disk, 100_000);
    for _ in 0..200 {
        append(&mut log, 7, 300).unwrap();
    }
    log.advance_start_offset(20).unwrap();
    for time in [0, 20, 21, 700, 1399] {
        let offset = time.max(20);
        let found = log.find_by_timestamp(time).unwrap();
        assert_eq!(
            found,
            Some(TimestampAndOffset {
                offset,
                timestamp: offset
            })
        );
    }
    assert_eq!(log.find_by_timestamp(1400).unwrap(), None);
}

#[test]
fn a_full_disk_is_recoverable_and_a_failed_flush_is_not() {
    let disk = MemFs::default();
    let mut log = create(&disk, 100_000);
    append(&mut log, 1, 10).unwrap();
    disk.fail_after(Some(100));
    assert!(matches!(append(&mut log, 1, 500), Err(LogError::Io { .. })));
    disk.fail_after(None);
    assert_eq!(append(&mut log, 1, 1).unwrap(), 1);
    assert_eq!(all(&log, 100).unwrap(), [(0, 0), (1, 1)]);
    disk.fail_syncs(1);
    assert!(flush(&mut log).is_err());
    assert_eq!(log.flushed(), 0);
    assert!(matches!(append(&mut log, 1, 1), Err(LogError::Poisoned)));
    disk.kill();
    assert_eq!(
        open_with(&disk, 1000).unwrap().0.flushed(),
        2,
        "recovery rewrites the tail"
    );
}

#[test]
fn a_roll_is_retried_after_a_full_disk() {
    for room in [0, 10, 100, 200, 300] {
        let disk = MemFs::default();
        let mut log = create(&disk, 1000);
        append(&mut log, 1, 800).unwrap();
        disk.fail_after(Some(room));
        for _ in 0..3 {
            assert!(append(&mut log, 1, 400).is_err());
            assert!(
                append(&mut log, 1, 1).is_err(),
                "the segment must be rolled first"
            );
        }
        disk.fail_after(None);
        append(&mut log, 1, 400).unwrap();
        disk.kill();
        let log = open_with(&disk, 1000).unwrap().0;
        assert_eq!(all(&log, 1).unwrap(), [(0, 0), (1, 1)]);
    }
}

#[test]
fn truncated_records_leave_no_trace() {
    for seed in 0..60 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let mut log = create(&disk, rng.u64(300..5000));
        let mut appended = Vec::new();
        for _ in 0..6 {
            for _ in 0..rng.usize(1..30) {
                let count = rng.usize(1..5);
                let first = append(&mut log, count, rng.usize(..400)).unwrap();
                appended.push((first, first + count as Offset - 1));
                if rng.u8(..5) == 0 {
                    flush(&mut log).unwrap();
                }
            }
            let in_flight = log.begin_flush(false);
            let at = rng.usize(..appended.len());
            let (first, last) = appended[at];
            log.truncate_to(rng.i64(first..=last), 0).unwrap();
            appended.truncate(at);
            assert_eq!((log.end_offset(), log.flushed()), (first, first));
            assert_eq!(all(&log, 1000).unwrap(), appended, "seed {seed}");
            append(&mut log, 1, 10).unwrap();
            appended.push((first, first));
            if let Some(flush) = in_flight {
                log.end_flush(flush, Ok(())).unwrap();
                assert_eq!(
                    log.flushed(),
                    first,
                    "seed {seed}: the flush predates the truncation"
                );
            }
            match rng.u8(..4) {
                0 => disk.kill(),
                1 => disk.crash(&mut rng),
                _ => continue,
            }
            log = open_with(&disk, 1000).unwrap().0;
            let found = all(&log, 4000).unwrap();
            assert_eq!(found, appended[..found.len()], "seed {seed}");
            assert!(found.len() + 1 >= appended.len(), "seed {seed}: lost");
            appended = found;
        }
    }
}

#[test]
fn a_crash_during_truncation_leaves_a_valid_prefix() {
    for seed in 0..300 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let mut log = create(&disk, 1000);
        for _ in 0..20 {
            append(&mut log, 1, 300).unwrap();
        }
        flush(&mut log).unwrap();
        let whole = all(&log, 1000).unwrap();
        let to = rng.i64(0..20);
        disk.fail_after(Some(rng.u64(..200)));
        let _ = log.truncate_to(to, 0);
        disk.crash(&mut rng);
        let log = open_with(&disk, 1000).unwrap().0;
        assert!((to..=20).contains(&log.end_offset()), "seed {seed}");
        let found = all(&log, 1000).unwrap();
        assert_eq!(found, whole[..found.len()], "seed {seed}");
    }
}

/// Three segments of one record each.
fn three_segments(disk: &MemFs) -> Log {
    let mut log = create(disk, 100);
    for _ in 0..3 {
        append(&mut log, 1, 100).unwrap();
        flush(&mut log).unwrap();
    }
    log
}

#[test]
fn retention_is_exact_at_its_limits_and_writes_nothing_when_idle() {
    let segment = three_segments(&MemFs::default()).bytes() / 3;
    for (age, bytes, limit, start) in [
        (Some(10), None, 3, 0),
        (Some(9), None, 3, 1),
        (Some(7), None, 3, 3),
        (Some(7), None, 1, 1),
        (None, Some(2 * segment), 3, 1),
        (None, Some(2 * segment + 1), 3, 0),
    ] {
        let disk = MemFs::default();
        let mut log = three_segments(&disk);
        let before = disk.counters().written;
        log.delete_old_segments(Retention { age, bytes }, limit, 10)
            .unwrap();
        assert_eq!(
            (log.start_offset(), log.bytes()),
            (start, (3 - start as u64) * segment)
        );
        assert_eq!(disk.counters().written == before, start == 0);
        assert_eq!(open_with(&disk, 100).unwrap().0.start_offset(), start);
    }
}

#[test]
fn the_audit_finds_state_that_differs_from_the_segments() {
    fn foreign_header() -> quorate_kafka::BatchHeader {
        let stamp = ProducerStamp {
            producer: 1,
            epoch: 0,
            sequence: 0,
        };
        quorate_kafka::BatchHeader::read(&quorate_kafka::build_transactional_batch(
            &[NewRecord::default()],
            stamp,
        ))
        .unwrap()
    }
    type Damage = fn(&mut Log);
    #[rustfmt::skip]
    let cases: [(Damage, _); 5] = [
        (|log| log.tail.end += 1, "the end offset"),
        (|log| log.tail.segment.index.max_timestamp += 1, "the offset index"),
        (|log| log.tail.epochs = Tail::new(0).epochs, "the leader epoch of offset 0"),
        (|log| log.tail.transactions.write(&foreign_header()), "the open transactions"),
        (|log| {
            let mut other = Tail::new(0);
            other.append(&foreign_header(), None, 0);
            log.tail.producers = other.producers;
        }, "the producer state"),
    ];
    for (damage, expected) in cases {
        let mut log = three_segments(&MemFs::default());
        log.audit();
        damage(&mut log);
        let panic =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| log.audit())).unwrap_err();
        assert!(
            panic.downcast_ref::<String>().unwrap().contains(expected),
            "{expected}"
        );
    }
}

#[test]
fn a_log_whose_records_were_all_deleted_keeps_its_last_epoch() {
    let disk = MemFs::default();
    let mut log = create(&disk, 400);
    append(&mut log, 3, 30).unwrap();
    let epoch = log.last_epoch();
    assert!(epoch.is_some());
    log.advance_start_offset(3).unwrap();
    drop(log);
    let mut log = open_with(&disk, 400).unwrap().0;
    assert_eq!((log.bytes(), log.end_offset()), (0, 3));
    assert_eq!(log.last_epoch_ever(), epoch);
    log.truncate_fully(9, 0).unwrap();
    assert_eq!(log.last_epoch_ever(), None);
}
