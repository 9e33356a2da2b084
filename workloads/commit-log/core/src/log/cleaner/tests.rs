//! Tests of Kafka-style log compaction of a partition.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_kafka::{BatchHeader, NewRecord, ProducerStamp, build_batch};
use quorate_store::{FileSystem, MemFs};

use super::*;
use crate::counting_disk::CountingDisk;

const DIR: &str = "t";
const DELETE_RETENTION: Millis = 15;

/// Key and value of each record, by its offset.
type Records = BTreeMap<Offset, (u8, Option<u8>)>;

fn open(disk: &MemFs, segment_bytes: u64) -> Log {
    let opened = Log::open(Arc::new(disk.clone()), DIR.into(), segment_bytes, 0);
    opened.unwrap().0
}

fn create(disk: &MemFs, segment_bytes: u64) -> Log {
    let shared: Disk = Arc::new(disk.clone());
    Log::create(&shared, Path::new(DIR), 0).unwrap();
    open(disk, segment_bytes)
}

fn append(log: &mut Log, records: &[(u8, Option<u8>)], stamp: ProducerStamp) {
    let bytes: Vec<_> = records
        .iter()
        .map(|(key, value)| ([*key], value.map(|value| [value; 30])))
        .collect();
    let records = bytes.iter().map(|(key, value)| NewRecord {
        timestamp: 5,
        key: Some(key),
        value: value.as_ref().map(|value| &value[..]),
    });
    let batch = build_batch(&records.collect::<Vec<_>>(), stamp);
    log.append(&Batch::parse(&batch).unwrap(), 1, 0).unwrap();
}

fn flush(log: &mut Log) {
    if let Some(mut flush) = log.begin_flush(false) {
        let result = flush.run();
        log.end_flush(flush, result).unwrap();
    }
}

/// Reads all records and asserts that the batches are contiguous.
fn read(log: &Log) -> Records {
    let (mut found, mut next) = (Records::new(), log.start_offset());
    while next < log.end_offset() {
        let bytes = log
            .reader()
            .read(next, log.end_offset(), 500, true)
            .unwrap();
        let mut rest = &bytes[..];
        while let Ok(batch) = Batch::parse(rest) {
            assert_eq!(batch.header.base_offset, next);
            for record in batch.records().map(Result::unwrap) {
                let value = record.value.map(|value| value[0]);
                found.insert(record.offset, (record.key.unwrap()[0], value));
            }
            next = batch.header.last_offset() + 1;
            rest = &rest[batch.bytes.len()..];
        }
    }
    found
}

fn clean(log: &mut Log, now: Millis) {
    let limit = log.end_offset();
    let mut next = log
        .begin_clean(limit, Compaction::new(DELETE_RETENTION), now)
        .unwrap();
    while let Some(mut clean) = next {
        let result = clean.run();
        next = log.end_clean(clean, result).unwrap();
    }
}

#[test]
fn compaction_keeps_the_latest_values_across_crashes() {
    let (mut written, mut left, mut crashes) = (0, 0, 0);
    for seed in 0..200 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let disk = MemFs::default();
        let segment_bytes = rng.u64(300..3000);
        let mut log = create(&disk, segment_bytes);
        let mut history = Records::new();
        for round in 0..8 {
            for _ in 0..rng.usize(1..50) {
                let record = |_| (rng.u8(..9), rng.u8(..).checked_sub(50));
                let records: Vec<_> = (0..3).map(record).collect();
                history.extend((log.end_offset()..).zip(records.iter().copied()));
                append(&mut log, &records, ProducerStamp::NONE);
            }
            flush(&mut log);
            let limit = rng.i64(0..=log.end_offset());
            let mut next = log
                .begin_clean(limit, Compaction::new(DELETE_RETENTION), round * 10)
                .unwrap();
            while let Some(mut clean) = next {
                if seed % 2 == 1 {
                    clean.max_offset_map_bytes = 200;
                }
                let result = clean.run();
                if rng.u8(..6) == 0 {
                    disk.crash(&mut rng);
                    log = open(&disk, segment_bytes);
                    crashes += 1;
                    break;
                }
                next = log.end_clean(clean, result).unwrap();
                if rng.u8(..6) == 0 {
                    disk.crash(&mut rng);
                    log = open(&disk, segment_bytes);
                    crashes += 1;
                    break;
                }
            }
            let found = read(&log);
            let mut latest = BTreeMap::new();
            for (offset, (key, value)) in &history {
                latest.insert(*key, (*offset, *value));
            }
            for (key, (offset, value)) in latest {
                let there = found.get(&offset).copied();
                let is_right = there == Some((key, value)) || there.is_none() && value.is_none();
                assert!(is_right, "seed {seed}, round {round}: {key} is {there:?}");
            }
            let mut all = found.iter();
            assert!(all.all(|(offset, record)| history[offset] == *record));
        }
        written += history.len();
        clean(&mut log, 80);
        left += read(&log).len();
    }
    assert!(left * 3 < written, "{left} of {written}");
    assert!(crashes > 50, "{crashes}");
}

#[test]
fn an_expired_tombstone_is_removed_and_raises_the_horizon() {
    let disk = MemFs::default();
    let mut log = create(&disk, 300);
    let mut other = 0;
    let mut fill = |log: &mut Log| {
        for _ in 0..20 {
            other += 1;
            append(log, &[(2, Some(other))], ProducerStamp::NONE);
        }
        flush(log);
    };
    append(&mut log, &[(1, Some(7))], ProducerStamp::NONE);
    append(&mut log, &[(1, None)], ProducerStamp::NONE);
    fill(&mut log);
    clean(&mut log, 0);
    let keys = |log: &Log| read(log).into_values().filter(|(key, _)| *key == 1).count();
    assert_eq!((keys(&log), log.tombstone_horizon()), (1, 0));
    fill(&mut log);
    clean(&mut log, DELETE_RETENTION - 1);
    assert_eq!((keys(&log), log.tombstone_horizon()), (1, 0));
    fill(&mut log);
    clean(&mut log, DELETE_RETENTION);
    assert_eq!((keys(&log), log.tombstone_horizon()), (0, 2));
    disk.kill();
    assert_eq!(open(&disk, 300).tombstone_horizon(), 2);
}

#[test]
fn producer_state_survives_compaction() {
    let disk = MemFs::default();
    let mut log = create(&disk, 400);
    let stamp = |sequence| ProducerStamp {
        producer: 9,
        epoch: 0,
        sequence,
    };
    for sequence in 0..8 {
        append(&mut log, &[(1, Some(1))], stamp(sequence));
    }
    for _ in 0..30 {
        append(&mut log, &[(1, Some(2))], ProducerStamp::NONE);
    }
    flush(&mut log);
    clean(&mut log, 0);
    assert!(read(&log).len() < 10);
    disk.kill();
    for name in disk.list(Path::new(DIR)).unwrap() {
        if name.ends_with(".summary") {
            disk.remove(&Path::new(DIR).join(name)).unwrap();
        }
    }
    let log = open(&disk, 400);
    let again = build_batch(&[NewRecord::default()], stamp(7));
    let header = BatchHeader::read(&again).unwrap();
    assert_eq!(log.check_sequence(&header), Ok(Some(7)));
}

/// Writes every key twice, and compacts with an offset map of about 100 keys until nothing is dirty.
/// Returns the number of compactions, and the bytes read and written per byte of log.
fn compact_keys(keys: i64, free_bytes: u64) -> (usize, f64, f64) {
    let disk = Arc::new(CountingDisk::default());
    disk.fs.set_available(free_bytes);
    let mut log = Log::replace(disk.clone(), DIR.into(), 0, 32 << 10, 0).unwrap();
    for first in (0..2 * keys).step_by(10) {
        let names = Vec::from_iter((first..first + 10).map(|it| (it * 7 % keys).to_be_bytes()));
        let records = names.iter().map(|key| NewRecord {
            timestamp: 5,
            key: Some(key),
            value: Some(&[0; 50]),
        });
        let batch = build_batch(&Vec::from_iter(records), ProducerStamp::NONE);
        log.append(&Batch::parse(&batch).unwrap(), 1, 0).unwrap();
    }
    log.roll().unwrap();
    flush(&mut log);
    let size = log.bytes() as f64;
    let written_before = disk.fs.counters().written;
    let policy = Compaction {
        min_dirty_ratio: 0.0,
        ..Compaction::new(DELETE_RETENTION)
    };
    let mut compactions = 0;
    while let Some(mut job) = log.begin_clean(2 * keys, policy, 0).unwrap() {
        compactions += 1;
        job.max_offset_map_bytes = 8 << 10;
        let mut next = Some(job);
        while let Some(mut job) = next {
            let result = job.run();
            next = log.end_clean(job, result).unwrap();
        }
    }
    let bytes_read = disk.take_bytes_read() as f64;
    let written = (disk.fs.counters().written - written_before) as f64;
    assert!(read(&log).into_keys().eq(keys..2 * keys));
    (compactions, bytes_read / size, written / size)
}

#[test]
fn compaction_stays_linear_when_the_keys_exceed_the_offset_map() {
    for keys in [1000, 10_000] {
        let (compactions, read, written) = compact_keys(keys, 1 << 40);
        assert!(
            compactions == 1 && read < 3.5 && written < 1.6,
            "{keys} keys: {compactions} compactions read {read} and wrote {written} times the log"
        );
    }
}

#[test]
fn without_room_to_sort_the_log_is_compacted_in_several_passes() {
    let (compactions, read, _) = compact_keys(1000, 1 << 20);
    assert!(compactions > 10 && read > 10.0, "{compactions}, {read}");
}
