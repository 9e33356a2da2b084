//! Tests of changelogs in ranges: retention, merges and restores.

use bytes::Bytes;

use super::layout::Space;
use super::read::EXPORT_PAGE_ITEMS;
use super::testing::{TestRanges, batch, begin_backup, finish};
use super::*;
use crate::api::{Operation, Page};
use crate::backup::Export;
use crate::changelog::{Changelog, LogPage, Position, Trimmed};
use crate::keys;

fn log() -> Changelog {
    Changelog::new(7, 1)
}

fn append(expires_at_ms: u64) -> Operation {
    log().append(b"key", Bytes::from_static(b"change"), Some(expires_at_ms))
}

/// The entries and the head, from all ranges.
fn stored(ranges: &TestRanges, after: Option<Position>) -> Vec<Entry> {
    let mut read = RangeScan {
        scan: log().scan(after, 100, 1 << 20),
        ..RangeScan::default()
    };
    let mut entries = Vec::new();
    loop {
        let Outcome::Entries(found) = ranges.call(Op::Scan(read.clone())) else {
            panic!("the scan is refused");
        };
        entries.extend(found.entries);
        let Some(resume) = found.resume else {
            return entries;
        };
        read.scan.resume_at(resume);
    }
}

fn positions(ranges: &TestRanges, after: Option<Position>) -> Result<Vec<Position>, Trimmed> {
    let items = stored(ranges, after)
        .into_iter()
        .filter_map(Entry::into_item)
        .collect();
    let LogPage { entries, .. } = Changelog::read(
        after,
        Page {
            items,
            resume: None,
        },
    )?;
    Ok(entries.into_iter().map(|(position, _)| position).collect())
}

fn expire(ranges: &mut TestRanges, now_ms: u64) {
    ranges.now_ms = now_ms;
    ranges.call(Op::Expire(keys::MIN));
}

/// Prepares an append for another subject, and returns the request that commits it.
fn prepare_append(ranges: &TestRanges, expires_at_ms: u64) -> Op {
    let append = log().append(b"other", Bytes::from_static(b"change"), Some(expires_at_ms));
    let keys = vec![append.key.clone()];
    let prepare = Prepare {
        batch: batch([append]),
        ..Prepare::default()
    };
    let Outcome::Prepared(prepared) = ranges.call(Op::Prepare(prepare)) else {
        panic!("the prepare is refused");
    };
    Op::Resolve(Resolve {
        commit: Some(prepared.commit),
        keys,
        ..Resolve::default()
    })
}

fn restore(ranges: &TestRanges, export: Export, range_bytes: u64) -> TestRanges {
    TestRanges::restored(&finish(ranges, export).unwrap(), range_bytes, 1_000)
}

#[test]
fn only_a_reader_that_has_missed_an_entry_is_trimmed() {
    let mut ranges = TestRanges::split_at(&[]);
    for expires_at_ms in [3_000, 2_000, 4_000] {
        ranges.write(append(expires_at_ms));
    }
    let all = positions(&ranges, None).unwrap();

    expire(&mut ranges, 2_000);
    assert_eq!(positions(&ranges, None), Ok(vec![all[2]]));
    assert_eq!(positions(&ranges, Some(all[0])), Err(Trimmed));
    assert_eq!(positions(&ranges, Some(all[1])), Ok(vec![all[2]]));

    expire(&mut ranges, 4_000);
    assert_eq!(positions(&ranges, Some(all[1])), Err(Trimmed));
    assert_eq!(positions(&ranges, Some(all[2])), Ok(vec![]));
}

#[test]
fn a_sealed_log_refuses_appends_and_leaves_no_key_behind() {
    let mut ranges = TestRanges::split_at(&[]);
    ranges.write(append(2_000));
    ranges.write(log().seal(Some(3_000)));
    let outcome = ranges.call(Op::Write(batch([append(2_000)])));
    assert!(matches!(outcome, Outcome::ConditionFailed(_)));
    expire(&mut ranges, 3_000);
    assert_eq!(ranges.count(Space::Data), 0);
    ranges.assert_counters();
}

#[test]
fn a_merge_keeps_the_order_the_seal_and_a_prepared_append() {
    let mut ranges = TestRanges::split_at(&[]);
    for _ in 0..2 {
        ranges.write(append(2_000));
    }
    let boundary = stored(&ranges, None).remove(1).key;
    ranges.split_key(boundary.clone());
    // The tail's version counter gets ahead of the left range's.
    let commit = prepare_append(&ranges, 2_000);
    for _ in 0..3 {
        ranges.write(append(2_000));
    }
    ranges.write(log().seal(None));
    let before = positions(&ranges, Some(0)).unwrap();

    ranges.merge_key(&boundary);
    let outcome = ranges.call(Op::Write(batch([append(2_000)])));
    assert!(matches!(outcome, Outcome::ConditionFailed(_)));
    ranges.call(commit);
    let after = positions(&ranges, before.last().copied()).unwrap();
    assert_eq!(after.len(), 1);
    assert_eq!(positions(&ranges, Some(0)), Ok([before, after].concat()));
}

#[test]
fn a_restored_log_reports_entries_that_expired_before_or_after_the_backup() {
    let mut ranges = TestRanges::split_at(&[]);
    for expires_at_ms in [2_000, 3_000, 4_000] {
        ranges.write(append(expires_at_ms));
    }
    let all = positions(&ranges, None).unwrap();
    expire(&mut ranges, 2_000);

    let mut restored = restore(&ranges, Export::default(), u64::MAX);
    assert_eq!(positions(&restored, Some(0)), Err(Trimmed));
    assert_eq!(positions(&restored, Some(all[0])).unwrap(), all[1..]);
    expire(&mut restored, 3_000);
    assert_eq!(positions(&restored, Some(all[0])), Err(Trimmed));
    assert_eq!(positions(&restored, None), Ok(vec![all[2]]));
}

#[test]
fn an_append_that_the_backup_excludes_leaves_no_gap() {
    for earlier in [0, 2] {
        let ranges = TestRanges::split_at(&[]);
        for _ in 0..earlier {
            ranges.write(append(2_000));
        }
        let included = prepare_append(&ranges, 2_000);
        let export = begin_backup(&ranges);
        ranges.write(append(2_000));
        ranges.call(included);
        let mut expected = positions(&ranges, Some(0)).unwrap();
        let excluded = expected.remove(earlier);

        let mut restored = restore(&ranges, export, 1);
        restored.write(append(3_000));
        expected.push(1_002);
        assert_eq!(positions(&restored, Some(0)).unwrap(), expected);

        // The new entry links to the included one, so a reader notices when that expires.
        restored.now_ms = 2_000;
        restored.call(Op::Expire(log().head_key()));
        assert_eq!(positions(&restored, Some(excluded)), Err(Trimmed));
    }
}

#[test]
fn a_backup_page_that_ends_at_the_head_waits_for_a_prepared_append() {
    let ranges = TestRanges::split_at(&[]);
    for _ in 1..EXPORT_PAGE_ITEMS {
        ranges.write(append(2_000));
    }
    prepare_append(&ranges, 2_000);
    ranges.write(log().seal(None));
    let first_page = begin_backup(&ranges).request().unwrap();
    assert!(matches!(ranges.call(first_page), Outcome::Locked(_)));
}

#[test]
fn an_append_waits_for_a_prepared_seal() {
    let ranges = TestRanges::split_at(&[]);
    let prepare = Prepare {
        batch: batch([log().seal(None)]),
        ..Prepare::default()
    };
    assert!(matches!(
        ranges.call(Op::Prepare(prepare)),
        Outcome::Prepared(_)
    ));
    let outcome = ranges.call(Op::Write(batch([append(2_000)])));
    assert_eq!(outcome, Outcome::Locked(log().seal_key()));
}
