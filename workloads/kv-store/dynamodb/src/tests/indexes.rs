//! Index maintenance, TTL and the background jobs.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use quorate_kv_store_core::keys::is_dynamodb_data;
use serde_json::{Value as Json, json};

use super::fixture::{Fixture, definition, item, key, number};
use super::runtime::now_ms;
use crate::jobs;

pub fn new_index() -> Json {
    json!({
        "AttributeDefinitions": [{ "AttributeName": "v", "AttributeType": "N" }],
        "GlobalSecondaryIndexUpdates": [{ "Create": {
            "IndexName": "by-v",
            "KeySchema": [
                { "AttributeName": "v", "KeyType": "HASH" },
            ],
            "Projection": { "ProjectionType": "KEYS_ONLY" },
        } }],
    })
}

async fn entries(db: &Fixture) -> Vec<Json> {
    let mut entries = db
        .pages("Scan", json!({ "IndexName": "by-v", "Limit": 2 }))
        .await;
    entries.sort_by_key(Json::to_string);
    entries
}

#[tokio::test]
async fn a_new_index_is_backfilled_and_follows_writes() {
    let db = Fixture::new("N").await;
    for sort_key in 0..8 {
        db.put(sort_key, number(1)).await;
    }
    db.put(8, json!({ "S": "predates the index" })).await;
    db.ok("UpdateTable", new_index()).await;
    db.fails("Scan", json!({ "IndexName": "by-v" }), "backfilling")
        .await;
    db.finish_jobs().await;
    db.ok("DeleteItem", json!({ "Key": key(0) })).await;
    db.ok("PutItem", json!({ "Item": key(1) })).await;
    db.put(7, number(2)).await;
    db.fails(
        "PutItem",
        json!({ "Item": item(2, json!({ "S": "x" })) }),
        "Type mismatch",
    )
    .await;
    let expected = (2..7)
        .map(|sort_key| item(sort_key, number(1)))
        .chain([item(7, number(2))]);
    assert_eq!(entries(&db).await, Vec::from_iter(expected));
}

#[tokio::test]
async fn only_an_import_stores_an_item_that_violates_an_index_key() {
    let db = Fixture::new("N").await;
    db.ok("UpdateTable", new_index()).await;
    db.finish_jobs().await;
    db.put(1, number(1)).await;
    let batch = |items: &[Json], allows: Json| {
        let puts = items
            .iter()
            .map(|it| json!({ "PutRequest": { "Item": it } }));
        json!({
            "RequestItems": { "items": Json::from_iter(puts) },
            "QuorateAllowIndexKeyViolations": allows,
        })
    };
    let items = [item(1, json!({ "NULL": true })), item(2, number(2))];
    for allows in [Json::Null, json!(false)] {
        db.fails("BatchWriteItem", batch(&items, allows), "Type mismatch")
            .await;
    }

    let response = db.ok("BatchWriteItem", batch(&items, json!(true))).await;
    let violations = response["QuorateIndexKeyViolations"].as_array().unwrap();
    assert_eq!((violations.len(), &violations[0]["Key"]), (1, &key(1)));
    assert_eq!(db.pages("Scan", json!({})).await, items);
    assert_eq!(entries(&db).await, items[1..]);

    for (invalid, cause) in [
        (item(3, json!({ "S": "x".repeat(500_000) })), "Item size"),
        (
            json!({ "p": number(1), "s": number(1) }),
            "mismatch for key",
        ),
    ] {
        db.fails("BatchWriteItem", batch(&[invalid], json!(true)), cause)
            .await;
    }
}

#[tokio::test]
async fn a_write_that_outlasts_the_backfill_is_indexed() {
    let db = Fixture::new("N").await;
    let backfill = async {
        db.ok("UpdateTable", new_index()).await;
        db.finish_jobs().await;
        Ok(())
    };
    db.interleave(db.put(1, number(1)), backfill).await;
    assert_eq!(entries(&db).await, [item(1, number(1))]);
}

#[tokio::test]
async fn a_slow_write_whose_member_dies_at_the_commit_leaves_no_wrong_entry() {
    let db = Fixture::new("N").await;
    let backfill = async {
        db.ok("UpdateTable", new_index()).await;
        db.finish_jobs().await;
        Ok(())
    };
    let stored_keys = || db.store.lock().unwrap().items.len();
    let mut write = pin!(db.interleave(db.put(1, number(1)), backfill));
    // The member stops in the step in which the item appears.
    poll_fn(|context| {
        let is_done = write.as_mut().poll(context).is_ready();
        let store = db.store.lock().unwrap();
        if is_done || store.items.keys().any(|key| is_dynamodb_data(key)) {
            return Poll::Ready(());
        }
        Poll::Pending
    })
    .await;
    assert_eq!(stored_keys(), 3, "the definition, the item and its entry");
    assert_eq!(entries(&db).await, [item(1, number(1))]);
}

#[tokio::test]
async fn a_backfill_waits_for_the_end_of_an_upgrade() {
    let db = Fixture::new("N").await;
    db.put(1, number(1)).await;
    db.store.lock().unwrap().is_upgrading = true;
    db.ok("UpdateTable", new_index()).await;
    let job = jobs::list(&db.api.catalog).await.unwrap().remove(0);
    let error = jobs::resume(&db.api.catalog, job).await.unwrap_err();
    assert!(error.to_string().contains("feature level 5"), "{error}");
    db.store.lock().unwrap().is_upgrading = false;
    db.finish_jobs().await;
    assert_eq!(entries(&db).await, [item(1, number(1))]);
}

#[tokio::test]
async fn a_backfill_deletes_the_entries_that_a_member_with_the_old_definition_has_left() {
    let db = Fixture::new("N").await;
    let unaware = db.with_endless_leases();
    unaware.put(0, number(0)).await;
    db.ok("UpdateTable", new_index()).await;
    // The entries fill more than one page.
    for sort_key in 0..5 {
        db.put(sort_key, number(1)).await;
        unaware
            .ok("DeleteItem", json!({ "Key": key(sort_key) }))
            .await;
    }
    unaware.put(0, number(2)).await;
    db.finish_jobs().await;
    assert_eq!(entries(&db).await, [item(0, number(2))]);
}

#[tokio::test]
async fn another_member_resumes_a_stalled_job() {
    let db = Fixture::new("N").await;
    db.put(1, number(1)).await;
    db.ok("UpdateTable", new_index()).await;
    let other_member = async {
        db.finish_jobs().await;
        db.put(1, number(2)).await;
        Ok(())
    };
    let stalled = tokio::spawn(db.api.clone().run_jobs());
    db.interleave(async {}, other_member).await;
    assert_eq!(entries(&db).await, [item(1, number(2))]);
    stalled.abort();
}

#[tokio::test]
async fn a_job_stays_taken_during_a_slow_step_and_repeats_only_its_failed_writes() {
    let db = Fixture::new("N").await;
    db.put(1, number(1)).await;
    db.put(2, number(1)).await;
    db.ok("UpdateTable", new_index()).await;
    let job = jobs::list(&db.api.catalog).await.unwrap().remove(0);
    db.store.lock().unwrap().holds_item_writes = true;
    let slow_step = async {
        // Other members leave a job alone while its version changes.
        db.wait(|store| store.items[&job.key].version > job.version + 3)
            .await;
        let mut store = db.store.lock().unwrap();
        (store.holds_item_writes, store.fails_item_write) = (false, true);
    };
    let (result, ()) = tokio::join!(jobs::resume(&db.api.catalog, job.clone()), slow_step);
    result.unwrap();
    assert_eq!(entries(&db).await.len(), 2);
}

#[tokio::test]
async fn ttl_applies_to_existing_items_and_their_entries() {
    let db = Fixture::new("N").await;
    let seconds = now_ms() / 1000 + 3600;
    db.ok("UpdateTable", new_index()).await;
    db.put(1, number(seconds)).await;
    db.put(2, number(0)).await;
    for (is_enabled, status, count) in [(true, "ENABLED", 2), (false, "DISABLED", 0)] {
        let ttl = json!({ "AttributeName": "v", "Enabled": is_enabled });
        db.ok(
            "UpdateTimeToLive",
            json!({ "TimeToLiveSpecification": ttl }),
        )
        .await;
        db.finish_jobs().await;
        let described = db.ok("DescribeTimeToLive", json!({})).await;
        assert_eq!(
            described["TimeToLiveDescription"]["TimeToLiveStatus"],
            status
        );
        let store = db.store.lock().unwrap();
        let expiries = store.items.values().filter_map(|item| item.expires_at_ms);
        assert_eq!(Vec::from_iter(expiries), vec![seconds * 1000; count]);
    }
}

#[tokio::test]
async fn a_deleted_table_is_purged_and_its_successor_is_not() {
    let db = Fixture::new("N").await;
    db.ok("UpdateTable", new_index()).await;
    for sort_key in 0..8 {
        db.put(sort_key, number(1)).await;
    }
    db.ok("DeleteTable", json!({})).await;
    db.fails("Scan", json!({}), "ResourceNotFoundException")
        .await;
    db.ok("CreateTable", definition("N")).await;
    db.put(1, number(2)).await;
    assert_eq!(db.pages("Scan", json!({})).await, [item(1, number(2))]);
    db.finish_jobs().await;
    assert_eq!(
        db.store.lock().unwrap().items.len(),
        2,
        "the definition and one item"
    );
}

#[tokio::test]
async fn describing_a_table_refreshes_an_old_count() {
    let db = Fixture::new("N").await;
    for sort_key in 0..8 {
        db.put(sort_key, number(1)).await;
    }
    db.api
        .catalog
        .update("items", |table| {
            table.counted_at_ms = 0;
            Ok(Vec::new())
        })
        .await
        .unwrap();
    for count in [0, 8] {
        assert_eq!(
            db.ok("DescribeTable", json!({})).await["Table"]["ItemCount"],
            count
        );
        db.finish_jobs().await;
    }
}
