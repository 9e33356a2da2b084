use bytes::Bytes;
use proptest::prelude::*;
use quorate_multi_raft_core::StateMachine;
use quorate_multi_raft_core::conformance::{apply_command, raise_level};
use quorate_store::StateError;

use super::dedup::{MIN_ORIGINS, ORIGIN_LIFETIME_MS};
use super::layout::{Space, encode};
use super::testing::{FIRST, TestRanges, batch, begin_backup, finish, key, number, put, records};
use super::*;
use crate::api::{self, ABSENT, Batch, Operation, Stamp};
use crate::backup::Export;
use crate::keys::Class;
use crate::restore::RestorePlan;

fn with_id(id: RequestId, operations: impl IntoIterator<Item = Operation>) -> Request {
    Request {
        id: Some(id),
        op: Some(Op::Write(batch(operations))),
    }
}

fn fold(name: &str, value: impl ToString, time: u64) -> Op {
    let record = Record {
        value: Some(value.to_string().into()),
        stamp: Stamp { time, origin: 1 },
        ..Record::default()
    };
    Op::Fold(Fold {
        entries: vec![Entry {
            key: key(name),
            record,
        }],
    })
}

fn expiring(name: &str, at_ms: u64) -> Operation {
    Operation::write(key(name), Some("1".into()), Some(at_ms))
}

#[test]
fn a_version_does_not_repeat_after_a_delete_a_split_or_a_merge() {
    let (mut ranges, key) = (TestRanges::split_at(&[]), Class::DynamoDb.key(b"x"));
    let recreate = |ranges: &TestRanges| {
        let version = ranges.write(Operation::put(key.clone(), Bytes::new()).when(ABSENT));
        ranges.write(Operation::delete(key.clone()).when(version));
        version
    };
    let first = recreate(&ranges);
    ranges.split("m");
    let second = recreate(&ranges);
    ranges.merge("m");
    assert!(first < second && second < recreate(&ranges));
    assert_eq!(ranges.count(Space::Data), 0);
}

#[test]
fn retries_get_their_first_response_across_splits_and_merges() {
    let (mut ranges, mut ids) = (TestRanges::split_at(&["m"]), RequestIds::new(1));
    let mut requests = vec![
        with_id(ids.begin(), [put("a", 0), put("x", 0)]),
        with_id(ids.begin(), [put("x", 0).when(100)]),
    ];
    requests.extend((1..=100).map(|value| with_id(ids.begin(), [put("x", value)])));
    let send =
        |ranges: &TestRanges| Vec::from_iter(requests.iter().map(|it| ranges.call(it.clone())));
    let first = send(&ranges);
    assert!(matches!(
        first[..],
        [
            Outcome::SpansRanges(()),
            Outcome::ConditionFailed(_),
            ..,
            Outcome::Committed(100)
        ]
    ));
    ranges.split("t");
    assert_eq!(send(&ranges), first);
    ranges.merge("t");
    ranges.merge("m");
    assert_eq!(send(&ranges), first);
    assert!(ranges.count(Space::Response) > 0);

    requests.iter().for_each(|it| ids.finish(it.id.unwrap()));
    ranges.call(with_id(ids.begin(), [put("x", -1)]));
    assert_eq!(ranges.count(Space::Response), 0);
    assert!(send(&ranges).iter().all(|it| *it == Outcome::Rejected(())));
    assert_eq!((ranges.value("a"), ranges.value("x")), (None, Some(-1)));
}

#[test]
fn only_surplus_idle_origins_are_forgotten() {
    let (mut ranges, kept) = (TestRanges::split_at(&[]), MIN_ORIGINS as u64);
    let request = |origin| with_id(RequestIds::new(origin).begin(), [put("a", 1)]);
    for origin in 0..kept + 9 {
        ranges.call(request(origin));
    }
    assert_eq!(ranges.count(Space::Origin), kept + 9);
    ranges.now_ms += ORIGIN_LIFETIME_MS + 1;
    ranges.call(request(u64::MAX));
    assert_eq!(ranges.count(Space::Origin), kept + 1);
}

#[test]
fn former_owners_and_late_merge_requests_change_nothing() {
    let mut ranges = TestRanges::split_at(&["m"]);
    let write = || Op::Write(batch([put("x", 0)])).into();
    assert!(matches!(
        ranges.call_at(FIRST, write()),
        Outcome::WrongRange(_)
    ));
    ranges.write(put("x", 1));
    let merge = ranges.merge("m");
    assert_eq!(ranges.call_at(FIRST + 1, write()), Outcome::Frozen(()));
    assert_eq!(
        ranges.call_at(FIRST + 1, fold("x", 0, 1).into()),
        Outcome::Frozen(())
    );
    ranges.write(put("x", 2));
    ranges.split("m");
    assert_eq!(ranges.call(merge), Outcome::Done(()));
    assert_eq!((ranges.views().count(), ranges.value("x")), (2, Some(2)));
    assert_eq!(
        ranges.call(Op::Freeze(ranges.view("a").state.descriptor)),
        Outcome::Rejected(())
    );
}

#[test]
fn a_frozen_range_that_folds_too_much_serves_again() {
    let ranges = TestRanges::split_at(&["m"]);
    assert_eq!(
        ranges.call(Op::Freeze(ranges.view("x").state.descriptor)),
        Outcome::Done(())
    );
    ranges.call(fold("x", "0".repeat(MAX_MERGE_BYTES as usize), 1));
    let seal = ranges.view("x").merge_request().unwrap().unwrap();
    assert_eq!(ranges.call(seal), Outcome::Rejected(()));
    ranges.write(put("y", 1));
}

#[test]
fn the_split_key_leaves_records_on_both_sides() {
    let ranges = TestRanges::split_at(&[]);
    for (name, bytes, expected) in [
        ("a", 1, None),
        ("b", 900, Some("b")),
        ("c", 400, Some("c")),
        ("d", 400, Some("c")),
    ] {
        ranges.write(put(name, "0".repeat(bytes)));
        assert_eq!(
            ranges.view("a").split_key(u64::MAX).unwrap(),
            expected.map(key)
        );
    }
}

#[test]
fn a_strong_write_supersedes_future_stamps_also_after_its_tombstone_is_purged() {
    let (ranges, future) = (TestRanges::split_at(&["m"]), 1 << 60);
    assert_eq!(ranges.call(fold("x", 1, future)), Outcome::Count(0));
    assert_eq!(ranges.value("x"), Some(1));
    ranges.write(Operation::delete(key("x")));
    for (before_ms, tombstones) in [(future >> 16, 1), ((future >> 16) + 1, 0)] {
        ranges.call(Op::Purge(Purge {
            descriptor: ranges.view("x").state.descriptor,
            before_ms,
        }));
        assert_eq!(ranges.count(Space::Data), tombstones);
    }
    ranges.merge("m");
    assert_eq!(ranges.call(fold("x", 1, future)), Outcome::Count(1));
    assert_eq!(ranges.value("x"), None);

    let context = Some(Stamp {
        time: 2 * future,
        origin: 1,
    });
    ranges.call(Op::Write(Batch {
        context,
        ..batch([put("x", 2)])
    }));
    ranges.call(fold("x", 3, 2 * future));
    assert_eq!(ranges.value("x"), Some(2));
}

#[test]
fn expiry_spares_overwritten_and_locked_values() {
    let mut ranges = TestRanges::split_at(&[]);
    ranges.call(Op::Write(batch([
        expiring("w", 1_000),
        expiring("x", 5),
        expiring("y", 5),
        expiring("z", 1_001),
    ])));
    ranges.write(put("x", 2));
    let transaction = TransactionId {
        primary: key("y"),
        nonce: 1,
    };
    ranges.call(Op::Prepare(Prepare {
        transaction: transaction.clone(),
        batch: batch([put("y", 3)]),
        extra_timeouts: 0,
        all_keys: vec![key("y")],
    }));
    ranges.split("m");
    ranges.call(fold("y", 4, u64::MAX));
    ranges.call(Op::Expire(key("m")));
    assert_eq!(
        ["w", "x", "y", "z"].map(|it| ranges.value(it)),
        [None, Some(2), Some(1), Some(1)]
    );
    ranges.call(Op::Decide(Decide {
        transaction,
        commit: None,
    }));
    ranges.merge("m");
    ranges.call(Op::Expire(key("m")));
    assert_eq!(
        (ranges.value("y"), ranges.view("z").state.next_expiry_ms),
        (None, Some(1_001))
    );
}

#[test]
fn a_backup_of_several_pages_ignores_later_writes_and_restores_into_new_ranges() {
    let mut ranges = TestRanges::split_at(&[]);
    let names = |step| (1_000..6_000).step_by(step).map(|it: i32| it.to_string());
    ranges.call(Op::Write(batch(names(2).map(|it| expiring(&it, 9_000)))));
    let (replaced, export) = (begin_backup(&ranges), begin_backup(&ranges));
    assert!(finish(&ranges, replaced).is_err());
    ranges.call(Op::Write(batch(names(3).map(|it| put(&it, 2)))));
    ranges.call(Op::Write(batch(
        names(5).map(|it| Operation::delete(key(&it))),
    )));
    ranges.split("5900");
    let entries = finish(&ranges, export).unwrap();
    assert_eq!(ranges.count(Space::Backup), 0);

    assert!(
        RestorePlan::new(20_000, 1)
            .check(records(&entries))
            .is_err()
    );
    let mut plan = RestorePlan::new(20_000, 500);
    plan.check(records(&entries)).unwrap();
    assert!(plan.check(records(&entries)).is_err());
    let restored = TestRanges::restored(&entries, 20_000, 500);
    restored.assert_counters();
    assert!(restored.views().count() > 2);
    let items = finish(&restored, Export::default())
        .unwrap()
        .into_iter()
        .filter_map(Entry::into_item);
    assert!(
        items
            .map(|it| (it.key, number(&it.value), it.version))
            .eq(names(2).map(|it| (key(&it), 1, 500)))
    );
    assert_eq!(restored.count(Space::Expiry), 2_500);
    assert_eq!(restored.write(put("9", 1)), 501);
}

#[test]
fn a_restore_serves_no_incomplete_range_and_ignores_repeated_and_early_batches() {
    let original = TestRanges::split_at(&[]);
    let names = (1_000..1_500).map(|it: i32| it.to_string());
    original.call(Op::Write(batch(names.map(|it| put(&it, 1)))));
    let backup = finish(&original, Export::default()).unwrap();
    let ranges = TestRanges::restoring(&backup, 1_000, 500);
    let all = ranges.remaining_batches(&backup);
    let get_last = || {
        ranges.call(Op::Get(Get {
            keys: vec![key("1499")],
            ..Get::default()
        }))
    };
    for (at, next) in all.iter().enumerate() {
        assert_eq!(get_last(), Outcome::Frozen(()));
        for other in all.iter().filter(|it| *it != next) {
            ranges.call(Op::Restore(other.clone()));
        }
        assert_eq!(ranges.remaining_batches(&backup), all[at..]);
        ranges.call(Op::Restore(next.clone()));
    }
    assert!(matches!(get_last(), Outcome::Entries(_)));
    ranges.write(put("1499", 2));
    let last = all.last().unwrap().clone();
    assert_eq!(ranges.call(Op::Restore(last)), Outcome::Done(()));
    assert_eq!(ranges.value("1499"), Some(2));
    assert_eq!(ranges.count(Space::Data), 500);
    assert!(ranges.views().count() > 5 && ranges.views().all(|it| it.state.bytes < 2_000));
    ranges.assert_counters();
}

#[test]
fn a_split_moves_half_of_a_range_but_not_more_than_its_limit() {
    let ranges = TestRanges::split_at(&[]);
    ranges.call(Op::Write(batch((10..30).map(|it| put(&it.to_string(), 1)))));
    let view = ranges.view("10");
    let record_bytes = view.state.bytes / 20;
    assert_eq!(view.split_key(u64::MAX).unwrap(), Some(key("20")));
    assert_eq!(view.split_key(3 * record_bytes).unwrap(), Some(key("27")));
}

#[test]
fn the_size_of_a_span_adds_up_over_whole_and_partial_ranges() {
    let ranges = TestRanges::split_at(&["c", "e"]);
    for name in ["a", "b", "c", "d", "e", "f"] {
        ranges.write(put(name, 1));
    }
    let record_bytes = ranges.view("c").state.bytes / 2;
    let mut sizes = Vec::new();
    let mut next = Some(key("b"));
    while let Some(start) = next {
        let end = key("f");
        let Outcome::Size(size) = ranges.call(Op::Measure(Span { start, end })) else {
            panic!("the span is not measured");
        };
        sizes.push(size.bytes);
        next = size.resume;
    }
    assert_eq!(sizes, [1, 2, 1].map(|records| records * record_bytes));
}

#[test]
fn a_command_with_an_unknown_field_or_a_read_is_not_applied() {
    let ranges = TestRanges::split_at(&[]);
    let known = Command::single(Op::Write(batch([put("a", 1)])), 1);
    for command in [
        [&*known, &[15 << 3, 1]].concat().into(),
        Command::single(Op::Get(Get::default()), 1),
    ] {
        assert!(RangeMachine.required_level(&command).is_err());
        let result = apply_command(&RangeMachine, &ranges.store, FIRST, command);
        assert!(matches!(result, Err(StateError::Unsupported(_))));
    }
    assert_eq!(ranges.value("a"), None);
}

#[test]
fn invalid_batches_are_refused_with_their_cause() {
    let large = |name: usize, bytes| put(&name.to_string(), "0".repeat(bytes));
    for (batch, cause) in [
        (batch([]), "at least one key"),
        (batch([put("a", 1), put("a", 2)]), "operation 1 repeats"),
        (batch([Operation::delete(crate::keys::MAX)]), "no table"),
        (
            batch([put(&"k".repeat(api::MAX_KEY_BYTES), 1)]),
            "bytes in a key",
        ),
        (
            batch([large(0, api::MAX_VALUE_BYTES + 1)]),
            "bytes in a value",
        ),
        (
            batch((0..160).map(|it| large(it, api::MAX_VALUE_BYTES))),
            "bytes in a batch",
        ),
        (
            batch((0..=api::MAX_WRITE_KEYS).map(|it| large(it, 0))),
            "keys in a batch",
        ),
    ] {
        let error = api::Request::Batch(batch)
            .validate()
            .unwrap_err()
            .to_string();
        assert!(error.contains(cause), "{error}");
    }
}

proptest! {
    #[test]
    fn a_malformed_write_is_refused_or_applies(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
        let ranges = TestRanges::split_at(&[]);
        let request = with_id(RequestIds::new(1).begin(), [expiring("a", 5).when(ABSENT), put("b", 1)]);
        let mut command = encode(&Command { now_ms: 1, requests: vec![request] }).to_vec();
        for (index, byte) in changes {
            *index.get_mut(&mut command) = byte;
        }
        let is_accepted = RangeMachine.required_level(&command.clone().into()).is_ok();
        prop_assert_eq!(apply_command(&RangeMachine, &ranges.store, FIRST, command.into()).is_ok(), is_accepted);
        ranges.assert_counters();
    }
}

#[test]
fn an_item_that_was_read_before_a_fence_is_not_written_after_a_split_or_a_merge() {
    let item = |name| Class::DynamoDb.key(&[crate::keys::dynamodb::DATA, name]);
    let create = |ranges: &TestRanges, fence| {
        let put = Operation::put(item(7), Bytes::new()).when(ABSENT);
        let outcome = ranges.call(Op::Write(batch([put.read_at(fence)])));
        matches!(outcome, Outcome::Committed(_))
    };
    let mut ranges = TestRanges::split_at(&[]);
    ranges.split_key(item(1));
    let fenced = ranges.call(Op::Fence(item(7)));
    assert_eq!(fenced, Outcome::Fenced(crate::keys::MAX));
    assert!(!create(&ranges, 0));
    ranges.merge_key(&item(7));
    assert!(!create(&ranges, 0));
    ranges.split_key(item(5));
    assert!(!create(&ranges, 0));

    let Outcome::Entries(read) = ranges.call(Op::Get(Get {
        keys: vec![item(7)],
        ..Get::default()
    })) else {
        panic!("the read fails");
    };
    assert!(create(&ranges, read.fence));
    ranges.write(put("other table", 1).when(ABSENT));
}

#[test]
fn fences_wait_for_their_feature_level() {
    use quorate_multi_raft_core::StateMachine as _;
    let write = |fence| Op::Write(batch([put("k", 1).read_at(fence)]));
    for (op, is_new) in [
        (write(0), false),
        (write(1), true),
        (Op::Fence(key("k")), true),
    ] {
        let level = RangeMachine.required_level(&Command::single(op, 0));
        assert_eq!(level.unwrap() == crate::level::FENCES, is_new);
    }
}

#[test]
fn a_large_transaction_is_resolved_in_steps_once_all_replicas_do_that() {
    for (level, expected) in [(crate::level::MIN, 10), (crate::level::STEPWISE_RESOLVE, 4)] {
        let ranges = TestRanges::split_at(&[]);
        let large =
            |letter: &str| batch((0..10).map(|it| put(&it.to_string(), letter.repeat(600_000))));
        ranges.call(Op::Write(large("a")));
        let keys = Vec::from_iter((0..10).map(|it| key(&it.to_string())));
        let transaction = TransactionId {
            primary: key("0"),
            nonce: 1,
        };
        let Outcome::Prepared(prepared) = ranges.call(Op::Prepare(Prepare {
            transaction: transaction.clone(),
            batch: large("b"),
            extra_timeouts: 0,
            all_keys: keys.clone(),
        })) else {
            panic!("no key is locked");
        };
        raise_level(&RangeMachine, &ranges.store, FIRST, level);
        let commit = Some(prepared.commit);
        let Outcome::Decided(decided) = ranges.call(Op::Decide(Decide {
            transaction: transaction.clone(),
            commit,
        })) else {
            panic!("the transaction has a record");
        };
        assert_eq!(decided.resolved, expected);
        assert_eq!(ranges.count(Space::Intent), u64::from(10 - expected));
        let mut done = expected as usize;
        while done < keys.len() {
            let Outcome::Count(count) = ranges.call(Op::Resolve(Resolve {
                transaction: transaction.clone(),
                commit,
                keys: keys[done..].to_vec(),
            })) else {
                panic!("the keys are in the range");
            };
            assert!((1..=expected).contains(&count));
            done += count as usize;
        }
        assert_eq!(ranges.record("9").unwrap().value.unwrap()[0], b'b');
        ranges.assert_counters();
    }
}
