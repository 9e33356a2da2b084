//! The limit on what one revision deletes or replaces.

use quorate_etcd_proto::request_op::Request::{RequestDeleteRange, RequestPut};

use super::*;
use crate::model::apply;
use crate::{
    BOUNDED_DELETE_LEVEL, Command, KeyRange, Limits, MVCC_LEVEL, Operation, Verdict, delete_cost,
};

/// Three records exceed the limit of level 3, and all six fit into that of level 2.
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn filled(level: u32, lease: i64) -> Stored {
    let mut stored = Stored::default();
    stored.entry.level = level;
    if lease != 0 {
        stored.grant(lease, 1);
    }
    for key in KEYS {
        stored.set(key, &key.repeat(1100), lease);
    }
    stored
}

/// A range, single keys and puts, each of which removes all records.
fn large_writes() -> [Op; 3] {
    [
        Op::DeleteRange(delete("a", "z")),
        Op::Txn(txn(KEYS.map(|key| RequestDeleteRange(delete(key, ""))))),
        Op::Txn(txn(KEYS.map(|key| RequestPut(put(key, "", 0))))),
    ]
}

/// The number of keys that each revision deleted.
fn deletes_per_revision(stored: &Stored) -> Vec<usize> {
    let revisions = stored.changes.chunk_by(|a, b| a.revision == b.revision);
    let deletes = revisions.filter(|changes| changes[0].stored.is_none());
    deletes.map(<[Change]>::len).collect()
}

#[test]
fn a_revision_beyond_the_limit_is_refused_and_changes_nothing() {
    for op in large_writes() {
        let mut stored = filled(BOUNDED_DELETE_LEVEL, 0);
        let before = stored.range(all());
        assert_eq!(stored.run(op), Err(EtcdError::DeleteTooLarge));
        assert_eq!(stored.range(all()), before);
    }
}

#[test]
fn entries_of_level_2_keep_their_results() {
    for op in large_writes() {
        let mut stored = filled(MVCC_LEVEL, 0);
        stored.run(op).unwrap();
        assert_eq!((stored.changes.len(), stored.header().revision), (12, 7));
    }
    let mut stored = filled(MVCC_LEVEL, 1);
    stored.run(Op::LeaseRevoke(1)).unwrap();
    assert_eq!(deletes_per_revision(&stored), [6]);
}

#[test]
fn a_refused_batch_grants_no_lease() {
    let mut stored = filled(BOUNDED_DELETE_LEVEL, 0);
    let before = stored.header();
    let operations = KEYS.map(|key| Operation::Put {
        key: key.into(),
        value: Bytes::new(),
        ttl: Some(1),
    });
    let command = Command {
        operations: operations.into(),
        ..Command::default()
    };
    let response = apply(&mut stored, command.encode()).unwrap();
    let refused = Verdict::Refused(EtcdError::DeleteTooLarge as u32);
    assert_eq!((response.verdict, stored.header()), (Some(refused), before));
}

#[test]
fn the_steps_of_a_large_delete_fit_and_keep_the_history() {
    let mut stored = filled(BOUNDED_DELETE_LEVEL, 0);
    let before = stored.range(all()).unwrap().kvs;
    let mut next = Some(Bytes::from("a"));
    while let Some(start) = next {
        let rest = KeyRange::new(&start, b"z");
        next = stored.reader().delete_step_end(&rest).unwrap();
        let end = next.clone().unwrap_or(Bytes::from("z"));
        stored.run(Op::DeleteRange(delete(start, end))).unwrap();
    }
    assert_eq!(deletes_per_revision(&stored), [1; 6]);
    assert_eq!(stored.keys(), "");
    let past = RangeRequest {
        revision: 6,
        ..all()
    };
    assert_eq!(stored.range(past).unwrap().kvs, before);
    assert_eq!(stored.replay(0).unwrap(), stored.changes);
}

#[test]
fn a_large_lease_ends_in_bounded_revisions() {
    let mut revoked = filled(BOUNDED_DELETE_LEVEL, 1);
    revoked.run(Op::LeaseRevoke(1)).unwrap();
    assert!(revoked.view(|view| view.is_lease_draining(1)));
    for mut stored in [revoked, filled(BOUNDED_DELETE_LEVEL, 1)] {
        stored.pass_seconds(5);
        assert_eq!(deletes_per_revision(&stored), [3, 3]);
        assert!(!stored.view(|view| view.is_lease_draining(1)));
        assert_eq!(stored.header().leases, 0);
    }
}

#[test]
fn the_largest_record_can_be_deleted() {
    let key = vec![0; 32 << 10];
    let stored = vec![0; (8 << 20) + 64];
    assert!(delete_cost(&key, &stored) <= Limits::DEFAULT.max_delete_cost);
}
