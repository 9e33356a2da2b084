//! Conflicts, idempotency and partial failures of writes.

use quorate_kv_store_core::api;
use serde_json::{Value as Json, json};

use super::fixture::{Fixture, item, key, number};

pub fn increment(sort_key: u32) -> Json {
    json!({
        "TableName": "items", "Key": key(sort_key),
        "UpdateExpression": "ADD v :1", "ExpressionAttributeValues": { ":1": number(1) },
    })
}

#[tokio::test]
async fn an_update_that_lost_its_latch_is_evaluated_again() {
    let db = Fixture::new("N").await;
    let other = async {
        db.put(1, number(10)).await;
        Ok(())
    };
    db.interleave(db.ok("UpdateItem", increment(1)), other)
        .await;
    assert_eq!(db.get(1).await, number(11));
}

#[tokio::test]
async fn a_condition_check_holds_at_the_commit() {
    let db = Fixture::new("N").await;
    let check = json!({
        "TableName": "items", "Key": key(2), "ConditionExpression": "attribute_not_exists(v)",
    });
    let request =
        json!({ "TransactItems": [{ "Update": increment(1) }, { "ConditionCheck": check }] });
    let other = async {
        db.put(2, number(1)).await;
        Ok(())
    };
    db.interleave(
        db.fails(
            "TransactWriteItems",
            request,
            "[None, ConditionalCheckFailed]",
        ),
        other,
    )
    .await;
    assert_eq!(db.get(1).await, Json::Null);
}

#[tokio::test]
async fn a_retry_that_overtakes_its_transaction_applies_once() {
    let db = Fixture::new("N").await;
    let request =
        |key| json!({ "ClientRequestToken": "t", "TransactItems": [{ "Update": increment(key) }] });
    let retry = async {
        db.ok("TransactWriteItems", request(1)).await;
        Ok(())
    };
    db.interleave(db.ok("TransactWriteItems", request(1)), retry)
        .await;
    assert_eq!(db.get(1).await, number(1));
    db.fails(
        "TransactWriteItems",
        request(2),
        "IdempotentParameterMismatch",
    )
    .await;
}

#[tokio::test]
async fn an_unknown_outcome_is_reported_and_not_retried() {
    let db = Fixture::new("N").await;
    let timeout = async { Err(api::Error::Unknown("timeout".into())) };
    db.interleave(
        db.fails("UpdateItem", increment(1), "InternalServerError"),
        timeout,
    )
    .await;
}

#[tokio::test]
async fn the_unprocessed_items_of_a_batch_can_be_sent_again() {
    let db = Fixture::new("N").await;
    let items = [1, 2].map(|sort_key| item(sort_key, number(1)));
    let puts = items
        .each_ref()
        .map(|item| json!({ "PutRequest": { "Item": item } }));
    let batch = db.ok(
        "BatchWriteItem",
        json!({ "RequestItems": { "items": puts } }),
    );
    let response = db
        .interleave(batch, async { Err(api::Error::ReadOnly) })
        .await;
    assert_eq!(db.pages("Scan", json!({})).await.len(), 1);
    db.ok(
        "BatchWriteItem",
        json!({ "RequestItems": response["UnprocessedItems"] }),
    )
    .await;
    assert_eq!(db.pages("Scan", json!({})).await, items);
}

#[tokio::test]
async fn a_transaction_reads_all_its_items_at_once() {
    let db = Fixture::new("N").await;
    // With a cached definition, only the items are read.
    let db = db.with_endless_leases();
    db.put(0, number(0)).await;
    let updates = (0..20).map(|it| json!({ "Update": increment(it) }));
    db.ok(
        "TransactWriteItems",
        json!({ "TransactItems": Json::from_iter(updates) }),
    )
    .await;
    assert_eq!(db.store.lock().unwrap().max_in_flight, 20);
}
