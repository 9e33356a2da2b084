//! Tests of changelogs that the simulator does not cover: retention, levels and restores.

use bytes::Bytes;
use quorate_multi_raft_core::StateMachine;

use super::layout::{Space, encode};
use super::testing::{FIRST, TestRanges, batch};
use super::*;
use crate::api::{Operation, Page};
use crate::backup::Restore;
use crate::changelog::{Changelog, LogPage, Position, Trimmed};
use crate::{keys, level};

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
fn a_restored_log_continues_above_all_earlier_positions() {
    let ranges = TestRanges::split_at(&[]);
    for _ in 0..3 {
        ranges.write(append(2_000));
    }
    let all = positions(&ranges, None).unwrap();
    let mut backup = stored(&ranges, None);
    // The backup has excluded a transaction.
    backup.remove(1);

    let mut restore = Restore::new(FIRST, 1, 1_000);
    let records = backup.into_iter().map(|it| (it.key, encode(&it.record)));
    let mut rows = restore.push(records.collect()).unwrap();
    rows.push(restore.finish().0);
    let restored = TestRanges::with_rows(rows);
    restored.write(append(2_000));
    assert_eq!(
        positions(&restored, Some(0)),
        Ok(vec![all[0], all[2], 1_002])
    );
}

#[test]
fn an_append_needs_the_feature_level_of_streams() {
    let command = Command::single(Op::Write(batch([append(2_000)])), 0);
    assert_eq!(
        RangeMachine.required_level(&command).unwrap(),
        level::STREAMS
    );
}
