//! Transactions and ranges.

use quorate_etcd_proto::range_request::{SortOrder, SortTarget};
use quorate_etcd_proto::request_op::Request::*;
use quorate_etcd_proto::response_op::Response;

use super::*;
use crate::validate;

#[test]
fn a_range_sees_earlier_writes_but_a_nested_compare_does_not() {
    let mut stored = Stored::default();
    ["a", "c", "d"]
        .iter()
        .for_each(|key| stored.set(key, "", 0));
    let is_missing = Compare {
        key: "b".into(),
        ..Default::default()
    };
    let request = txn([
        RequestPut(put("b", "", 0)),
        RequestDeleteRange(delete("c", "")),
        RequestTxn(TxnRequest {
            compare: vec![is_missing],
            ..txn([RequestPut(put("e", "", 0))])
        }),
        RequestRange(all()),
        RequestRange(RangeRequest {
            revision: 3,
            ..all()
        }),
    ]);
    let Ok(Output::Txn(response)) = stored.run(Op::Txn(request)) else {
        panic!()
    };
    let ranges = response
        .responses
        .iter()
        .filter_map(|op| match &op.response {
            Some(Response::ResponseRange(range)) => Some(keys_of(&range.kvs)),
            _ => None,
        });
    assert_eq!(Vec::from_iter(ranges), ["abde", "acd"]);
    assert_eq!(stored.header().revision, 4);
}

#[test]
fn a_failed_operation_discards_the_earlier_writes() {
    let mut stored = Stored::default();
    stored.set("x", &"v".repeat(17 << 20), 0);
    for (op, error) in [
        (RequestPut(put("b", "", 7)), EtcdError::LeaseNotFound),
        (RequestPut(put("a", "", 0)), EtcdError::DuplicateKey),
        (
            RequestRange(RangeRequest {
                revision: 2,
                ..all()
            }),
            EtcdError::FutureRev,
        ),
        (RequestRange(all()), EtcdError::ResponseTooLarge),
        (
            RequestDeleteRange(delete("x", "y")),
            EtcdError::DeleteTooLarge,
        ),
    ] {
        assert_eq!(
            stored.run(Op::Txn(txn([RequestPut(put("a", "", 0)), op]))),
            Err(error)
        );
        assert_eq!(stored.keys(), "x");
    }
}

#[test]
fn filters_and_sorting_precede_the_limit_within_bounded_memory() {
    let mut stored = Stored::default();
    "gafbecdh"
        .chars()
        .for_each(|key| stored.set(&key.to_string(), "", 0));
    let request = RangeRequest {
        limit: 2,
        max_create_revision: 7,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Descend.into(),
        ..all()
    };
    let found = stored.reader().range(&request, 200).unwrap();
    assert_eq!(
        (&*keys_of(&found.kvs), found.more, found.count),
        ("dc", true, 8)
    );
}

#[test]
fn only_writes_on_one_path_conflict() {
    let set = |key: &'static str| RequestPut(put(key, "", 0));
    let clear = || RequestDeleteRange(delete("a", "c"));
    let either = |a, b| {
        RequestTxn(TxnRequest {
            failure: txn([b]).success,
            ..txn([a])
        })
    };
    for (ops, is_valid) in [
        ([set("a"), set("a")], false),
        ([set("b"), clear()], false),
        ([set("c"), clear()], true),
        ([clear(), clear()], true),
        ([either(set("a"), set("a")), set("b")], true),
        ([either(set("a"), set("b")), set("b")], false),
        ([either(set("a"), clear()), set("c")], true),
        ([either(set("a"), clear()), set("b")], false),
    ] {
        let request = txn(ops);
        assert_eq!(validate::txn(&request, 3).is_ok(), is_valid, "{request:?}");
    }
}
