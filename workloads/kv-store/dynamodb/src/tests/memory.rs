//! Reads take no more items from the store than their response or their bound allows.

use serde_json::{Value as Json, json};

use super::fixture::{Fixture, key};

const ITEM_BYTES: usize = 300 << 10;

async fn with_items(count: u32, bytes: usize) -> Fixture {
    let db = Fixture::new("N").await;
    for sort_key in 0..count {
        db.put(sort_key, json!({ "S": "x".repeat(bytes) })).await;
    }
    db
}

fn batch_get(count: u32) -> Json {
    json!({ "RequestItems": { "items": { "Keys": Vec::from_iter((0..count).map(key)) } } })
}

fn take_bytes_read(db: &Fixture) -> usize {
    std::mem::take(&mut db.store.lock().unwrap().bytes_read)
}

#[tokio::test]
async fn a_batch_reads_only_the_items_that_it_returns() {
    let db = with_items(100, ITEM_BYTES).await;
    take_bytes_read(&db);
    let response = db.ok("BatchGetItem", batch_get(100)).await;
    assert_eq!(response["Responses"]["items"].as_array().unwrap().len(), 54);
    assert_eq!(
        response["UnprocessedKeys"]["items"]["Keys"],
        Json::from_iter((54..100).map(key))
    );
    assert!(take_bytes_read(&db) < 55 * ITEM_BYTES);
}

#[tokio::test]
async fn a_bounded_read_fails_or_has_its_whole_result() {
    let db = with_items(8, 10_000).await;
    // Only this item exceeds its share of the larger bound.
    db.put(8, json!({ "S": "x".repeat(50_000) })).await;
    let gets = (0..9).map(|it| json!({ "Get": { "TableName": "items", "Key": key(it) } }));
    let query = json!({
        "KeyConditionExpression": "p = :p", "ExpressionAttributeValues": { ":p": { "S": "a" } },
    });
    for (operation, body) in [
        ("GetItem", json!({ "Key": key(8) })),
        ("BatchGetItem", batch_get(9)),
        (
            "TransactGetItems",
            json!({ "TransactItems": Json::from_iter(gets) }),
        ),
        ("Query", query),
        ("Scan", json!({})),
    ] {
        let whole = db.call(operation, body.clone()).await;
        assert!(db.call_within(operation, body.clone(), Some(140_000)).await == whole);
        take_bytes_read(&db);
        let result = db.call_within(operation, body, Some(40_000)).await;
        assert!(result.is_err_and(|it| it.is_over_bound()), "{operation}");
        assert!(take_bytes_read(&db) <= 40_000, "{operation}");
    }
}

#[tokio::test]
async fn a_write_reserves_memory_once_for_the_large_items_that_it_replaces() {
    let db = with_items(2, ITEM_BYTES).await;
    db.put(2, json!({ "S": "small" })).await;
    db.put(2, json!({ "S": "again" })).await;
    assert_eq!(db.store.lock().unwrap().reservations, [0; 0]);
    let check = |it| {
        let condition = "attribute_exists(p)";
        json!({ "Delete": { "TableName": "items", "Key": key(it), "ConditionExpression": condition } })
    };
    let deletes = json!({ "TransactItems": Json::from_iter((0..3).map(check)) });
    db.ok("TransactWriteItems", deletes).await;
    let reservations = db.store.lock().unwrap().reservations.clone();
    assert!(
        matches!(reservations[..], [bytes] if bytes > 2 * ITEM_BYTES),
        "{reservations:?}"
    );
}
