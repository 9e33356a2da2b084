//! Limits, and the refusal of unsupported features.

use serde_json::{Value as Json, json};

use super::fixture::{Fixture, item, key};
use super::transactions::increment;
use crate::body;

/// The value that gives an item with a sort key from 1 to 99 this size.
fn padding(item_bytes: usize) -> Json {
    json!({ "S": "x".repeat(item_bytes - 6) })
}

#[tokio::test]
async fn sizes_limit_items_pages_batches_and_transactions() {
    let db = Fixture::new("N").await;
    db.fails(
        "PutItem",
        json!({ "Item": item(1, padding(409_601)) }),
        "Item size",
    )
    .await;
    for sort_key in 1..=41 {
        db.put(sort_key, padding(409_600)).await;
    }
    let page = db.ok("Scan", json!({ "Select": "COUNT" })).await;
    assert_eq!(
        page,
        json!({ "Count": 3, "ScannedCount": 3, "LastEvaluatedKey": key(3) })
    );
    let keys = |from| json!({ "items": { "Keys": Json::from_iter((from..=41).map(key)), "AttributesToGet": ["s"] } });
    let batch = db
        .ok("BatchGetItem", json!({ "RequestItems": keys(1) }))
        .await;
    assert_eq!(batch["UnprocessedKeys"], keys(41));
    let gets: Json = (1..=11)
        .map(|at| json!({ "Get": { "TableName": "items", "Key": key(at) } }))
        .collect();
    db.fails("TransactGetItems", json!({ "TransactItems": gets }), "4 MB")
        .await;
}

#[tokio::test]
async fn a_transaction_has_up_to_100_distinct_items() {
    let db = Fixture::new("N").await;
    let request = |keys: Vec<u32>| {
        let updates = keys
            .into_iter()
            .map(|key| json!({ "Update": increment(key) }));
        json!({ "TransactItems": Json::from_iter(updates) })
    };
    db.ok("TransactWriteItems", request((0..100).collect()))
        .await;
    db.fails(
        "TransactWriteItems",
        request((0..101).collect()),
        "equal to 100",
    )
    .await;
    db.fails(
        "TransactWriteItems",
        request(vec![1, 1]),
        "multiple operations",
    )
    .await;
}

#[tokio::test]
async fn the_deepest_document_can_be_read_back() {
    let db = Fixture::new("N").await;
    let nested =
        |depth| (0..depth).fold(json!({ "SS": ["a"] }), |inner, _| json!({ "L": [inner] }));
    db.put(1, nested(32)).await;
    assert_eq!(db.get(1).await, nested(32));
    db.fails(
        "PutItem",
        json!({ "Item": item(1, nested(33)) }),
        "Nesting Levels",
    )
    .await;
}

#[test]
fn the_size_of_a_parsed_request_counts_its_values_but_not_those_in_a_string() {
    let values = format!("[{}1]", r#"{"N":"1"},"#.repeat(1000));
    assert!(body::parsed_bytes(values.as_bytes()) > 50 * values.len());
    let string = body::print(values);
    assert_eq!(body::parsed_bytes(&string), string.len());
}

#[tokio::test]
async fn unsupported_features_are_refused_by_name() {
    let db = Fixture::new("N").await;
    for (operation, body, name) in [
        ("CreateBackup", json!({}), "spec.backup"),
        ("PutResourcePolicy", json!({}), "resource policies"),
        (
            "UpdateTable",
            json!({ "ReplicaUpdates": [] }),
            "ReplicaUpdates",
        ),
    ] {
        db.fails(operation, body, name).await;
    }
}
