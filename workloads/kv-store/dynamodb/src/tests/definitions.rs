//! Table settings, multi-attribute index keys and item collections.

use serde_json::{Value as Json, json};

use super::fixture::{Fixture, definition, key, number};
use crate::Config;

async fn describe(db: &Fixture) -> Json {
    db.ok("DescribeTable", json!({})).await["Table"].take()
}

#[tokio::test]
async fn billing_settings_are_stored_and_reported() {
    let db = Fixture::new("N").await;
    let class = json!({ "TableClass": "STANDARD_INFREQUENT_ACCESS" });
    let max = |units| json!({ "OnDemandThroughput": { "MaxReadRequestUnits": units } });
    for change in [
        class.clone(),
        max(7),
        json!({ "WarmThroughput": { "ReadUnitsPerSecond": 13_000 } }),
    ] {
        db.ok("UpdateTable", change).await;
    }
    let table = describe(&db).await;
    assert_eq!(table["TableClassSummary"], class);
    assert_eq!(table["OnDemandThroughput"], max(7)["OnDemandThroughput"]);
    assert_eq!(
        table["WarmThroughput"],
        json!({ "ReadUnitsPerSecond": 13_000, "WriteUnitsPerSecond": 4_000, "Status": "ACTIVE" })
    );
    db.fails("UpdateTable", max(0), "valid range").await;
    db.ok("UpdateTable", max(-1)).await;
    assert!(describe(&db).await["OnDemandThroughput"].is_null());
}

#[tokio::test]
async fn protections_are_on_only_while_the_platform_provides_them() {
    let db = Fixture::new("N").await;
    let declared = db.with_config(Config {
        is_strict: false,
        has_encrypted_volumes: true,
        has_scheduled_backups: true,
    });
    let encryption = json!({ "SSESpecification": { "Enabled": true } });
    let recovery =
        json!({ "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true } });
    for (operation, body) in [
        ("UpdateTable", encryption),
        ("UpdateContinuousBackups", recovery),
    ] {
        db.fails(operation, body.clone(), "spec.dynamodb.").await;
        declared.ok(operation, body).await;
    }
    for (db, is_on) in [(&declared, true), (&db, false)] {
        assert_eq!(
            describe(db).await["SSEDescription"]["Status"] == "ENABLED",
            is_on
        );
        let backups = db.ok("DescribeContinuousBackups", json!({})).await;
        let recovery = &backups["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        assert_eq!(recovery["PointInTimeRecoveryStatus"] == "ENABLED", is_on);
    }
}

#[tokio::test]
async fn a_missing_feature_is_reported_as_off() {
    let db = Fixture::new("N").await;
    let insights = db.ok("DescribeContributorInsights", json!({})).await;
    assert_eq!(insights["ContributorInsightsStatus"], "DISABLED");
    db.fails(
        "UpdateContributorInsights",
        json!({ "ContributorInsightsAction": "ENABLE" }),
        "does not support",
    )
    .await;
    db.fails(
        "GetResourcePolicy",
        json!({ "ResourceArn": "items" }),
        "PolicyNotFound",
    )
    .await;
}

#[tokio::test]
async fn an_index_key_can_have_several_attributes() {
    let db = Fixture::new("N").await;
    let roles = [("a", "HASH"), ("b", "HASH"), ("c", "RANGE"), ("d", "RANGE")];
    let types = roles.map(|(name, _)| json!({ "AttributeName": name, "AttributeType": "S" }));
    let schema = roles.map(|(name, role)| json!({ "AttributeName": name, "KeyType": role }));
    let index = json!({ "IndexName": "wide", "KeySchema": schema, "Projection": { "ProjectionType": "ALL" } });
    let change = json!({ "AttributeDefinitions": types, "GlobalSecondaryIndexUpdates": [{ "Create": index }] });
    db.ok("UpdateTable", change).await;
    db.finish_jobs().await;
    assert_eq!(
        describe(&db).await["GlobalSecondaryIndexes"][0]["KeySchema"],
        json!(schema)
    );
    let put = |sort_key, values: &str| {
        let mut item = key(sort_key);
        for ((name, _), value) in roles.iter().zip(values.split(' ')) {
            item[name] = json!({ "S": value });
        }
        json!({ "Item": item })
    };
    for (sort_key, values) in (0..).zip(["x yz mm a", "x yz m z", "x yz m b", "xy z m c", "x yz m"])
    {
        db.ok("PutItem", put(sort_key, values)).await;
    }
    for (rest, expected) in [
        ("", vec![2, 1, 0]),
        ("AND c = :c", vec![2, 1]),
        ("AND c = :c AND d > :c", vec![1]),
    ] {
        let mut values = json!({ ":a": { "S": "x" }, ":b": { "S": "yz" } });
        if !rest.is_empty() {
            values[":c"] = json!({ "S": "m" });
        }
        let query = json!({
            "IndexName": "wide", "Limit": 1, "ExpressionAttributeValues": values,
            "KeyConditionExpression": format!("a = :a AND b = :b {rest}"),
        });
        let found: Json = db
            .pages("Query", query)
            .await
            .iter()
            .map(|it| it["s"].clone())
            .collect();
        assert_eq!(
            found,
            Json::from_iter(expected.iter().map(number)),
            "{rest}"
        );
    }
    let long = format!("x y {0} {0}", "z".repeat(513));
    db.fails("PutItem", put(9, &long), "Aggregated size").await;
}

#[tokio::test]
async fn item_collections_are_reported_for_tables_with_a_local_index() {
    let db = Fixture::new("N").await;
    let mut table = definition("N");
    table["TableName"] = "local".into();
    table["LocalSecondaryIndexes"] = json!([{
        "IndexName": "same", "KeySchema": table["KeySchema"], "Projection": { "ProjectionType": "ALL" },
    }]);
    db.ok("CreateTable", table).await;
    let metrics =
        json!({ "ItemCollectionKey": { "p": { "S": "a" } }, "SizeEstimateRangeGB": [0.0, 1.0] });
    let put =
        json!({ "TableName": "local", "Item": key(1), "ReturnItemCollectionMetrics": "SIZE" });
    assert_eq!(
        db.ok("PutItem", put).await["ItemCollectionMetrics"],
        metrics
    );
    let puts = [1, 2].map(|it| json!({ "PutRequest": { "Item": key(it) } }));
    let batch = json!({ "RequestItems": { "items": puts, "local": puts }, "ReturnItemCollectionMetrics": "SIZE" });
    assert_eq!(
        db.ok("BatchWriteItem", batch).await["ItemCollectionMetrics"],
        json!({ "local": [metrics] })
    );
}
