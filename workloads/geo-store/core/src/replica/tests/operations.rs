//! Requests on one replica: results, errors, limits, paging, expiry and idempotency keys.

use bytes::Bytes;

use super::harness::*;
use crate::api::DataType::*;
use crate::api::Operation::{Contains, Count, Delete, Expire, Require};
use crate::api::{
    Command, Context, Error, MAX_NAME_BYTES, MAX_VALUE_BYTES, Operation, Outcome, Value,
};
use crate::causal::Dot;
use crate::replica::Layout;

#[test]
fn each_step_sees_the_earlier_ones_and_a_peer_gets_the_result() {
    let [mut a, mut b] = members();
    let steps = [
        (Require { exists: false }, Outcome::Done),
        (add("x y x"), Outcome::Count(2)),
        (remove("y z"), Outcome::Count(1)),
        (
            Contains(vec![bytes("x"), bytes("y")]),
            Outcome::Flags(vec![true, false]),
        ),
        (Count(OrSet), Outcome::Count(1)),
        (Delete, Outcome::Count(1)),
        (Delete, Outcome::Count(0)),
        (set("5"), Outcome::Done),
        (increment(2), Outcome::Counter(7)),
        (Delete, Outcome::Count(1)),
        (increment(3), Outcome::Counter(3)),
    ];
    let (operations, outcomes): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
    let executed = a.execute(&command("k/f", operations), None).unwrap();
    assert_eq!((executed.outcomes, executed.deltas.len()), (outcomes, 1));
    b.apply(&executed.deltas);
    assert_eq!((b.show("k"), b.root()), ("{f=3}".into(), a.root()));
    assert_eq!(b.replica.take_changed(), [crate::ring::hash(b"k")]);
}

#[test]
fn a_failed_request_leaves_no_trace() {
    let [mut a] = members();
    a.write("k", add("flushed"));
    a.flush();
    a.write("k", add("buffered"));
    a.replica.take_changed();
    let state = |a: &Member| (a.root(), a.version(), a.replica.stats());
    let before = state(&a);
    let failing = command("k", [Delete, add_many(10_000), Require { exists: false }]);
    assert_eq!(
        a.execute(&failing, None).unwrap_err(),
        Error::PreconditionFailed
    );
    assert_eq!((state(&a), a.replica.take_changed()), (before, vec![]));
    assert_eq!(a.show("k"), "[buffered flushed]");
    assert_eq!(
        a.flush(),
        5,
        "the head row, one element, the count, its checkpoint and the version"
    );
    a.write("k", add("next"));
    assert_eq!(a.version().get(a.actor()), 3);
}

#[test]
fn bad_requests_get_the_right_error() {
    let [mut a] = members();
    a.write("text", set("007"));
    a.write("count", increment_as(GCounter, 1));
    a.write("grow", add_as(GSet, "x"));
    let long = "x".repeat(MAX_NAME_BYTES + 1);
    let future = Context(vec![(
        Dot {
            actor: a.actor(),
            seq: 99,
        },
        0,
    )]);
    let elements = vec![bytes(&long[1..]); 1025];
    let cases = [
        ("text", increment(1), "NotAnInteger"),
        ("text", add("x"), "WrongType"),
        ("text", Count(OrSet), "WrongType"),
        ("text", get(Some(PnCounter)), "WrongType"),
        ("text/f", set("v"), "WrongType"),
        ("text/f", get(None), "WrongType"),
        ("count", set("1"), "WrongType"),
        ("count", increment_as(PnCounter, 1), "WrongType"),
        ("count", increment(-1), "Invalid"),
        ("grow", remove("x"), "WrongType"),
        ("grow", add("y"), "WrongType"),
        ("k", add_as(OrMap, "x"), "Invalid"),
        ("k", set_as(MaxRegister, "NaN", None), "Invalid"),
        ("k", set_as(MaxRegister, "1e999", None), "Invalid"),
        ("k", set_as(MaxRegister, "1", Some(1)), "Invalid"),
        ("k", set_as(JsonRegister, "[1]", None), "Invalid"),
        ("k", set_sibling("v", future), "Invalid"),
        ("k/f", Expire(Some(1)), "Invalid"),
        (&long, set("v"), "TooLarge"),
        ("k", add(&long), "TooLarge"),
        ("k", Contains(elements), "TooLarge"),
        ("k", set(&"x".repeat(MAX_VALUE_BYTES + 1)), "TooLarge"),
        ("k/1/2/3/4/5/6/7/8/9", set("v"), "TooLarge"),
        (&long[1..], add_many(20_000), "TooLarge"),
    ];
    let root = a.root();
    for (number, (target, operation, expected)) in cases.into_iter().enumerate() {
        let error = format!("{:?}", a.error(target, operation));
        assert!(error.starts_with(expected), "case {number}: {error}");
    }
    assert_eq!(a.root(), root);
}

#[test]
fn the_deepest_and_longest_names_replicate() {
    let [mut a, mut b] = members();
    let name = "\0".repeat(MAX_NAME_BYTES);
    let target = [name.as_str(); 9].join("/");
    b.apply(&a.try_run(&target, add(&name)).unwrap().deltas);
    b.restart();
    assert_eq!(b.run(&target, Count(OrSet)), Outcome::Count(1));
}

#[test]
fn max_and_min_registers_compare_numbers() {
    let [mut a] = members();
    for value in [
        "9",
        "9007199254740993",
        "9007199254740992",
        "-2.5e1",
        "-3",
        "10",
    ] {
        a.write("max", set_as(MaxRegister, value, None));
        a.write("min", set_as(MinRegister, value, None));
    }
    assert_eq!(
        [a.show("max"), a.show("min")],
        ["9007199254740993", "-2.5e1"]
    );
}

#[test]
fn a_json_register_can_be_empty_and_escapes_its_names() {
    let [mut a] = members();
    for (written, expected) in [
        ("{}", "{}"),
        (r#"{"\"": [1], "": 2}"#, r#"{"":2,"\"":[1]}"#),
        (r#"{"":null}"#, r#"{"\"":[1]}"#),
        (
            "{\"\\\"\": [\n123456789012345678901234567890]}",
            r#"{"\"":[123456789012345678901234567890]}"#,
        ),
    ] {
        a.write("k", set_as(JsonRegister, written, None));
        assert_eq!(a.show("k"), expected);
    }
}

#[test]
fn siblings_are_limited_until_a_context_replaces_them() {
    let [mut a] = members();
    for _ in 0..100 {
        a.write("k", set_as(MvRegister, "v", None));
    }
    assert!(matches!(
        a.error("k", set_as(MvRegister, "v", None)),
        Error::TooLarge(_)
    ));
    let context = a.context("k");
    a.write("k", set_sibling("one", context));
    assert_eq!(
        (a.show("k"), a.replica.stats().tombstones),
        ("one".into(), 99)
    );
}

#[test]
fn pages_list_binary_names_in_byte_order() {
    let names: [&[u8]; 8] = [
        b"", b"\0", b"\0\0", b"\0\xff", b"a", b"a\0", b"a\x01", b"\xff",
    ];
    let [mut a] = members();
    for (number, name) in names.iter().rev().enumerate() {
        let mut write = command("k", [add("x y")]);
        if let Command::Key { steps, .. } = &mut write {
            steps[0].path.push(bytes(name));
        }
        a.execute(&write, None).unwrap();
        if number % 3 == 0 {
            a.flush();
        }
    }
    a.write("k/emptied", add("x"));
    a.write("k/emptied", remove("x"));
    let (mut pages, mut after) = (Vec::new(), None);
    while pages.is_empty() || after.is_some() {
        let Outcome::Value(Some(item)) = a.run(
            "k",
            Operation::Get {
                data_type: None,
                after,
                limit: 2,
            },
        ) else {
            panic!()
        };
        let Value::Map(fields) = item.value else {
            panic!()
        };
        pages.push(
            fields
                .into_iter()
                .map(|(name, _)| name)
                .collect::<Vec<Bytes>>(),
        );
        after = item.next;
    }
    assert_eq!(pages, names.chunks(2).collect::<Vec<_>>());
    assert_eq!(a.run("k", Count(OrMap)), Outcome::Count(8));
}

#[test]
fn responses_are_limited_in_size() {
    let [mut a] = members();
    for field in 0..10 {
        a.write(&format!("k/{field}"), set(&"x".repeat(MAX_VALUE_BYTES)));
    }
    assert_eq!(a.item("k", None).unwrap().next, Some(bytes("3")));
    let reads = command("k/0", vec![get(None); 9]);
    assert!(matches!(a.execute(&reads, None), Err(Error::TooLarge(_))));
}

#[test]
fn a_scan_lists_each_existing_key_once() {
    for layout in [
        Layout::STANDARD,
        Layout {
            partition_bits: 1,
            leaf_bits: 3,
        },
    ] {
        let mut a = Member::new(layout);
        let mut expected: Vec<_> = (0..200).map(|number| number.to_string()).collect();
        for key in &expected {
            a.write(key, add("x y"));
        }
        a.write(&expected.pop().unwrap(), Delete);
        a.write(&expected.pop().unwrap(), remove("x y"));
        a.write(&expected.pop().unwrap(), Expire(Some(START_MS)));
        let (mut found, mut next, mut pages) = (Vec::new(), Some(0), 0);
        while let Some(cursor) = next {
            let outcome = a
                .execute(&Command::Scan { cursor, limit: 2 }, None)
                .unwrap()
                .outcomes
                .remove(0);
            let Outcome::Keys { keys, cursor } = outcome else {
                panic!()
            };
            found.extend(keys.iter().map(|(key, _)| text(key)));
            (next, pages) = ((cursor != 0).then_some(cursor), pages + 1);
        }
        found.sort();
        expected.sort();
        assert_eq!(found, expected);
        assert!(pages > layout.partitions());
    }
}

#[test]
fn an_expired_key_is_absent_and_a_write_starts_it_anew() {
    let [mut a] = members();
    assert_eq!(a.run("k", Expire(Some(START_MS + 10))), Outcome::Count(0));
    a.write("k/f", add("x"));
    assert_eq!(a.run("k", Expire(None)), Outcome::Count(0));
    a.write("k", Expire(Some(START_MS + 10)));
    a.now_ms += 9;
    a.write("k/f", add("y"));
    assert_eq!(a.show("k"), "{f=[x y]}");
    a.now_ms += 1;
    assert_eq!(a.show("k/f"), "absent");
    a.write("k/f", add("z"));
    assert_eq!(a.show("k"), "{f=[z]}");
}

#[test]
fn replacing_the_only_field_in_one_request_keeps_the_expiry() {
    let [mut a] = members();
    a.write("k/f", increment(1));
    a.write("k", Expire(Some(START_MS + 10)));
    a.execute(&command("k/f", [Delete, set("v")]), None)
        .unwrap();
    assert_eq!(
        a.item("k", None).unwrap().description.expires_at_ms,
        Some(START_MS + 10)
    );
}

#[test]
fn an_idempotency_key_holds_on_every_replica_until_its_window_ends_or_its_key_is_deleted() {
    let [mut a, mut b] = members();
    b.apply([&a.write("k", increment_once(5, "id"))]);
    b.now_ms += IDEMPOTENCY_WINDOW_MS - 1;
    assert_eq!(b.run("k", increment_once(5, "id")), Outcome::Counter(5));
    b.now_ms += 1;
    assert_eq!(b.run("k", increment_once(5, "id")), Outcome::Counter(10));
    b.write("k", Delete);
    assert_eq!(b.run("k", increment_once(5, "id")), Outcome::Counter(5));
}
