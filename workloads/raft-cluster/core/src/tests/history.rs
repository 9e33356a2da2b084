//! Past reads, replays and compaction.

use proptest::prelude::*;

use super::*;
use crate::KeyRange;
use crate::layout::{HISTORY, VERSIONS};
use crate::model::key;

fn op() -> impl Strategy<Value = Op> {
    let write = prop_oneof![
        6 => (key(), any::<u8>()).prop_map(|(key, value)| Request::RequestPut(put(key, vec![value], 0))),
        1 => (key(), key()).prop_map(|(key, end)| Request::RequestDeleteRange(delete(key, end))),
    ];
    prop_oneof![
        20 => prop::collection::vec(write, 1..4).prop_map(|ops| Op::Txn(txn(ops))),
        // Few deletes reach this key, so its chain gets long.
        20 => Just(Op::Put(put(vec![255; 3], "", 0))),
        1 => (0..60i64).prop_map(Op::Compact),
        2 => prop::option::of(1000..4000u64).prop_map(|target_bytes| Op::Tick(crate::Tick { compact_to: 0, target_bytes })),
    ]
}

proptest! {
    #[test]
    fn the_past_reads_as_it_was(ops in prop::collection::vec(op(), 1..120), key in key(), range_end in key()) {
        let (mut stored, mut states) = (Stored::default(), vec![vec![]]);
        for op in ops {
            _ = stored.run(op);
            states.resize(stored.header().revision as usize + 1, stored.range(all()).unwrap().kvs);
        }
        let header = stored.header();
        for (revision, mut expected) in (0..).zip(states).skip(1) {
            let found = stored.range(RangeRequest { revision, ..all() }).map(|it| it.kvs);
            if (revision as u64) < header.compacted {
                prop_assert_eq!(found, Err(EtcdError::Compacted));
                continue;
            }
            prop_assert_eq!(&found.unwrap(), &expected);
            expected.retain(|kv| KeyRange::new(&key, &range_end).contains(&kv.key));
            let part = RangeRequest { key: key.clone(), range_end: range_end.clone(), revision, ..all() };
            prop_assert_eq!(stored.range(part).unwrap().kvs, expected);
        }
        while stored.header().is_purging {
            stored.tick(0);
        }
        let mut expected = stored.changes.clone();
        expected.retain(|change| change.revision >= header.compacted);
        expected.iter_mut().filter(|it| it.revision == header.compacted).for_each(|it| it.previous = None);
        prop_assert_eq!(stored.replay(header.history_start - 1), Ok(expected));
        prop_assert_eq!(stored.header().history_bytes, stored.bytes_in(HISTORY, HISTORY));
    }
}

#[test]
fn compacting_at_a_delete_frees_its_values() {
    let mut stored = Stored::default();
    (0..400).for_each(|n| stored.set(&format!("{}", n % 10), &"v".repeat(500), 0));
    stored.run(Op::DeleteRange(delete("", "\0"))).unwrap();
    assert_eq!(stored.run(Op::Compact(402)), Err(EtcdError::FutureRev));
    stored.run(Op::Compact(401)).unwrap();
    assert_eq!(stored.run(Op::Compact(401)), Err(EtcdError::Compacted));
    while stored.header().is_purging {
        stored.tick(0);
    }
    assert_eq!(stored.bytes_in(HISTORY, VERSIONS), 10 * 15);
    assert_eq!(stored.replay(400).unwrap().len(), 10);
    assert_eq!(stored.replay(399), Err(Compacted(400)));
}

#[test]
fn compaction_keeps_up_with_many_writes_per_tick() {
    let mut stored = Stored::default();
    for _ in 0..20 {
        (0..50).for_each(|_| stored.set("a", "", 0));
        stored
            .run(Op::Tick(crate::Tick {
                compact_to: 0,
                target_bytes: Some(2000),
            }))
            .unwrap();
        assert!(stored.header().history_bytes <= 3000);
    }
}

#[test]
fn a_large_delete_on_a_full_disk_copies_no_value() {
    let mut stored = Stored::default();
    stored.set("a", &"v".repeat(2000), 0);
    stored
        .run(Op::ReportDisk(crate::DiskReport {
            member: 1,
            is_full: true,
        }))
        .unwrap();
    stored.run(Op::DeleteRange(delete("a", ""))).unwrap();
    assert!(stored.bytes_in(HISTORY, VERSIONS) < 100 && stored.header().purged_bytes > 2000);
    assert_eq!(stored.replay(1).unwrap()[0].stored, None);
    assert_eq!(
        stored.range(RangeRequest {
            revision: 1,
            ..all()
        }),
        Err(EtcdError::Compacted)
    );
}
