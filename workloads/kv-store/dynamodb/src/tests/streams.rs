//! Streams: records, iterators, lineage, TTL deletions and the life cycle.

use quorate_kv_store_core::api::ReadLevel;
use quorate_kv_store_core::keys::dynamodb::TIMERS;
use serde_json::{Value as Json, json};

use super::fixture::{Fixture, MemoryStore, item, key, number};
use super::runtime::now_ms;
use crate::Call;
use crate::error::Result;
use crate::stream::iterator::ShardIterator;
use crate::stream::resharding::split_shards;
use crate::table::stream::RETENTION_MS;

fn enable(view: &str) -> Json {
    json!({ "StreamSpecification": { "StreamEnabled": true, "StreamViewType": view } })
}

fn timers(store: &MemoryStore) -> usize {
    store.items.keys().filter(|key| key[1] == TIMERS).count()
}

/// The attribute `v` of each new image.
fn values(records: &[Json]) -> Vec<Json> {
    records
        .iter()
        .map(|it| it["dynamodb"]["NewImage"]["v"].clone())
        .collect()
}

struct Consumer<'a> {
    table: &'a Fixture,
    arn: Json,
}

impl<'a> Consumer<'a> {
    async fn enable(table: &'a Fixture, view: &str) -> Self {
        let mut response = table.ok("UpdateTable", enable(view)).await;
        let arn = response["TableDescription"]["LatestStreamArn"].take();
        Self { table, arn }
    }

    async fn call(&self, operation: &str, body: Json) -> Result<Json> {
        let is_own = crate::operation::stream_admin::OPERATIONS.contains(&operation);
        let service = if is_own { "Quorate" } else { "DynamoDBStreams" };
        let target = format!("{service}_20120810.{operation}");
        let call = Call::parse(
            &target,
            body.to_string().as_bytes(),
            crate::Config::default(),
        )?;
        Ok(serde_json::from_slice(&self.table.api.execute(call).await?).unwrap())
    }

    async fn describe(&self, mut body: Json) -> Json {
        body["StreamArn"] = self.arn.clone();
        self.call("DescribeStream", body).await.unwrap()["StreamDescription"].take()
    }

    async fn iterator(&self, shard: usize, kind: &str, at: &Json) -> Result<Json> {
        let id = self.describe(json!({})).await["Shards"][shard]["ShardId"].take();
        let body = json!({ "StreamArn": self.arn, "ShardId": id, "ShardIteratorType": kind, "SequenceNumber": at });
        Ok(self.call("GetShardIterator", body).await?["ShardIterator"].take())
    }

    /// The available records, and whether the shard has ended.
    async fn drain(&self, mut iterator: Json) -> (Vec<Json>, bool) {
        let mut records = Vec::new();
        loop {
            let body = json!({ "ShardIterator": iterator, "Limit": 2 });
            let mut page = self.call("GetRecords", body).await.unwrap();
            iterator = page["NextShardIterator"].take();
            records.extend_from_slice(page["Records"].as_array().unwrap());
            if iterator.is_null() || page["Records"] == json!([]) {
                return (records, iterator.is_null());
            }
        }
    }

    /// Returns the number of deleted records.
    async fn trim(&self, seconds: u64) -> u64 {
        let mut body = json!({ "StreamArn": self.arn, "OlderThanSeconds": seconds });
        let mut deleted = 0;
        loop {
            let mut page = self.call("TrimStream", body.clone()).await.unwrap();
            deleted += page["DeletedRecords"].as_u64().unwrap();
            body["Cursor"] = page["Cursor"].take();
            if body["Cursor"].is_null() {
                return deleted;
            }
        }
    }

    async fn size(&self) -> u64 {
        let size = self.call("DescribeStreamSize", json!({ "StreamArn": self.arn }));
        size.await.unwrap()["SizeBytes"].as_u64().unwrap()
    }

    async fn read(&self, shard: usize) -> (Vec<Json>, bool) {
        let iterator = self.iterator(shard, "TRIM_HORIZON", &Json::Null).await;
        self.drain(iterator.unwrap()).await
    }
}

#[tokio::test]
async fn a_trim_deletes_old_records_of_all_shards_and_fails_only_the_readers_behind_it() {
    let table = Fixture::new("N").await;
    let consumer = Consumer::enable(&table, "NEW_IMAGE").await;
    for value in 0..6 {
        table.put(value, json!({ "S": "x".repeat(300_000) })).await;
    }
    let (records, _) = consumer.read(0).await;
    let after = async |at: usize| {
        let number = &records[at]["dynamodb"]["SequenceNumber"];
        consumer.iterator(0, "AFTER_SEQUENCE_NUMBER", number).await
    };
    let behind = json!({ "ShardIterator": after(0).await.unwrap() });
    assert_eq!(consumer.trim(3600).await, 0);
    assert!(consumer.size().await > 1_000_000);

    assert_eq!((consumer.trim(0).await, consumer.size().await), (6, 0));
    for result in [consumer.call("GetRecords", behind).await, after(4).await] {
        let error = result.unwrap_err().into_json().to_string();
        assert!(error.contains("TrimmedDataAccessException"), "{error}");
    }
    table.put(0, number(1)).await;
    let caught_up = consumer.drain(after(5).await.unwrap()).await.0;
    assert_eq!(values(&caught_up), [number(1)]);
    assert_eq!(consumer.read(0).await.0, caught_up);

    table.store.lock().unwrap().range_splits = 2;
    let catalog = &table.api.catalog;
    let (definition, _) = catalog.read("items", ReadLevel::Strong).await.unwrap();
    split_shards(catalog, &definition.unwrap()).await.unwrap();
    table.put(0, number(2)).await;
    table.ok("DeleteTable", json!({})).await;
    assert_eq!((consumer.trim(0).await, consumer.size().await), (2, 0));
}

#[tokio::test]
async fn each_change_has_one_record_with_the_images_of_its_view() {
    for (view, has_old, has_new) in [
        ("KEYS_ONLY", false, false),
        ("OLD_IMAGE", true, false),
        ("NEW_IMAGE", false, true),
        ("NEW_AND_OLD_IMAGES", true, true),
    ] {
        let table = Fixture::new("N").await;
        let consumer = Consumer::enable(&table, view).await;
        for value in [1, 1, 2] {
            table.put(0, number(value)).await;
        }
        for _ in 0..2 {
            table.ok("DeleteItem", json!({ "Key": key(0) })).await;
        }
        let (records, has_ended) = consumer.read(0).await;
        assert_eq!((records.len(), has_ended), (3, false));
        let expected = [
            ("INSERT", None, Some(1)),
            ("MODIFY", Some(1), Some(2)),
            ("REMOVE", Some(2), None),
        ];
        for (record, (name, old, new)) in records.iter().zip(expected) {
            let image = |value: Option<u32>| json!(value.map(|it| item(0, number(it))));
            assert_eq!(record["eventName"], name);
            assert_eq!(record.get("userIdentity"), None);
            assert_eq!(record["dynamodb"]["Keys"], key(0));
            assert_eq!(
                record["dynamodb"]["OldImage"],
                image(old.filter(|_| has_old))
            );
            assert_eq!(
                record["dynamodb"]["NewImage"],
                image(new.filter(|_| has_new))
            );
        }
    }
}

#[tokio::test]
async fn only_a_committed_transaction_has_records() {
    let table = Fixture::new("N").await;
    let consumer = Consumer::enable(&table, "NEW_IMAGE").await;
    let insert = |keys: [u32; 2]| {
        let puts = keys.map(|it| {
            json!({ "Put": {
            "TableName": "items",
            "Item": item(it, number(it)),
            "ConditionExpression": "attribute_not_exists(p)",
        } })
        });
        json!({ "TransactItems": puts })
    };
    table.ok("TransactWriteItems", insert([1, 2])).await;
    table
        .fails("TransactWriteItems", insert([3, 2]), "Canceled")
        .await;
    assert_eq!(values(&consumer.read(0).await.0), [1, 2].map(number));
}

#[tokio::test]
async fn iterators_start_at_their_position_until_it_is_trimmed() {
    let table = Fixture::new("N").await;
    let consumer = Consumer::enable(&table, "NEW_IMAGE").await;
    table.put(0, number(1)).await;
    table.put(0, number(2)).await;
    let latest = consumer.iterator(0, "LATEST", &Json::Null).await.unwrap();
    table.put(0, number(3)).await;
    assert_eq!(values(&consumer.drain(latest.clone()).await.0), [number(3)]);

    let second = consumer.read(0).await.0[1]["dynamodb"]["SequenceNumber"].take();
    for (kind, first) in [("AT_SEQUENCE_NUMBER", 2), ("AFTER_SEQUENCE_NUMBER", 3)] {
        let iterator = consumer.iterator(0, kind, &second).await.unwrap();
        assert_eq!(values(&consumer.drain(iterator).await.0)[0], number(first));
        for invalid in [Json::Null, json!("9".repeat(25))] {
            let error = consumer.iterator(0, kind, &invalid).await.unwrap_err();
            assert_eq!(error.code, "ValidationException");
        }
    }
    let late = ShardIterator::decode(latest.as_str().unwrap(), now_ms() + 16 * 60_000);
    assert_eq!(late.err().unwrap().code, "ExpiredIteratorException");

    let expire = |after_ms| table.store.lock().unwrap().logs.expire(now_ms() + after_ms);
    expire(RETENTION_MS - 600_000);
    assert_eq!(consumer.read(0).await.0.len(), 3);
    expire(RETENTION_MS);
    assert_eq!(consumer.read(0).await, (vec![], false));
    let trimmed = consumer
        .call("GetRecords", json!({ "ShardIterator": latest }))
        .await;
    assert_eq!(trimmed.unwrap_err().code, "TrimmedDataAccessException");
}

#[tokio::test]
async fn the_advertised_start_of_a_shard_outlives_its_first_record() {
    let table = Fixture::new("N").await;
    let consumer = Consumer::enable(&table, "NEW_IMAGE").await;
    table.put(0, number(1)).await;
    let first = consumer.read(0).await.0[0]["dynamodb"]["SequenceNumber"].take();
    let expiry_ms = now_ms() + RETENTION_MS + 600_000;
    table.store.lock().unwrap().logs.expire(expiry_ms);
    table.put(0, number(2)).await;

    let shard = consumer.describe(json!({})).await["Shards"][0].take();
    let start = &shard["SequenceNumberRange"]["StartingSequenceNumber"];
    for kind in ["AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"] {
        let iterator = consumer.iterator(0, kind, start).await.unwrap();
        assert_eq!(values(&consumer.drain(iterator).await.0), [number(2)]);
    }
    let expired = consumer.iterator(0, "AT_SEQUENCE_NUMBER", &first).await;
    assert_eq!(expired.unwrap_err().code, "TrimmedDataAccessException");
}

#[tokio::test]
async fn a_write_that_a_split_overtakes_goes_to_the_child() {
    let table = Fixture::new("N").await;
    let consumer = Consumer::enable(&table, "NEW_IMAGE").await;
    table.put(0, number(1)).await;
    table.store.lock().unwrap().range_splits = 2;
    let split = async {
        let catalog = &table.api.catalog;
        let definition = catalog.get("items", ReadLevel::Strong).await.unwrap();
        split_shards(catalog, &definition).await.unwrap();
        Ok(())
    };
    table.interleave(table.put(0, number(2)), split).await;

    let (in_parent, has_ended) = consumer.read(0).await;
    assert_eq!((values(&in_parent), has_ended), (vec![number(1)], true));
    let in_children = [consumer.read(1).await.0, consumer.read(2).await.0].concat();
    assert_eq!(values(&in_children), [number(2)]);
    let [first, second] = [&in_parent, &in_children].map(|it| &it[0]["dynamodb"]["SequenceNumber"]);
    assert!(first.as_str() < second.as_str());

    let page = consumer.describe(json!({ "Limit": 1 })).await;
    let parent = &page["LastEvaluatedShardId"];
    assert_eq!(
        page["Shards"][0]["SequenceNumberRange"]["EndingSequenceNumber"],
        *first
    );
    let rest = consumer
        .describe(json!({ "ExclusiveStartShardId": parent }))
        .await;
    assert_eq!(rest["Shards"][1]["ParentShardId"], *parent);
    let filter = json!({ "ShardFilter": { "Type": "CHILD_SHARDS", "ShardId": parent } });
    assert_eq!(consumer.describe(filter).await, rest);
}

#[tokio::test]
async fn a_stream_ends_and_stays_readable_without_its_table() {
    let table = Fixture::new("N").await;
    let first = Consumer::enable(&table, "NEW_IMAGE").await;
    table
        .fails("UpdateTable", enable("KEYS_ONLY"), "already has")
        .await;
    table.put(0, number(1)).await;
    assert_eq!(first.describe(json!({})).await["StreamStatus"], "ENABLING");
    table.finish_jobs().await;
    assert_eq!(first.describe(json!({})).await["StreamStatus"], "ENABLED");
    let disable = json!({ "StreamSpecification": { "StreamEnabled": false } });
    table.ok("UpdateTable", disable).await;
    table.put(0, number(2)).await;
    let second = Consumer::enable(&table, "NEW_IMAGE").await;
    table.put(0, number(3)).await;
    table.ok("DeleteTable", json!({})).await;
    table.finish_jobs().await;

    let mut after = Json::Null;
    for (consumer, value) in [(first, 1), (second, 3)] {
        let (records, has_ended) = consumer.read(0).await;
        assert_eq!((values(&records), has_ended), (vec![number(value)], true));
        assert_eq!(
            consumer.describe(json!({})).await["StreamStatus"],
            "DISABLED"
        );
        let list = json!({ "TableName": "items", "Limit": 1, "ExclusiveStartStreamArn": after });
        let mut page = consumer.call("ListStreams", list).await.unwrap();
        assert_eq!(page["Streams"][0]["StreamArn"], consumer.arn);
        after = page["LastEvaluatedStreamArn"].take();
    }
    assert_eq!(after, Json::Null);
}

#[tokio::test]
async fn expired_items_have_records_even_if_they_predate_the_stream() {
    let table = Fixture::new("N").await;
    let ttl = json!({ "TimeToLiveSpecification": { "AttributeName": "v", "Enabled": true } });
    table.ok("UpdateTimeToLive", ttl).await;
    let past = number(now_ms() / 1000 - 1);
    let future = number(now_ms() / 1000 + 3600);
    table.put(0, past.clone()).await;
    table.finish_jobs().await;
    assert_eq!(timers(&table.store.lock().unwrap()), 0);

    let consumer = Consumer::enable(&table, "OLD_IMAGE").await;
    table.put(1, past.clone()).await;
    table.put(1, future.clone()).await;
    assert_eq!(timers(&table.store.lock().unwrap()), 1);
    table.finish_jobs().await;
    tokio::select! {
        () = table.api.clone().run_jobs() => unreachable!("it runs until it is dropped"),
        () = table.wait(|store| timers(store) == 1) => {}
    }
    assert_eq!(
        [table.get(0).await, table.get(1).await],
        [Json::Null, future]
    );
    let (records, _) = consumer.read(0).await;
    assert_eq!(records.len(), 3);
    assert_eq!(records[2]["dynamodb"]["OldImage"], item(0, past));
    assert_eq!(records[2]["userIdentity"]["Type"], "Service");

    table.ok("DeleteTable", json!({})).await;
    table.finish_jobs().await;
    assert_eq!(timers(&table.store.lock().unwrap()), 0);
}
