//! The order and the form of validation errors, and strict validation.

use serde_json::json;

use super::fixture::{Fixture, key, number};
use crate::Config;

#[tokio::test]
async fn all_violations_of_the_shape_come_first_in_one_message() {
    let db = Fixture::new("N").await;
    let body =
        json!({ "TableName": "a!b", "ReturnConsumedCapacity": "X", "ConditionExpression": "(" });
    assert_eq!(
        db.call("PutItem", body).await.unwrap_err().message,
        "3 validation errors detected: \
         Value 'X' at 'returnConsumedCapacity' failed to satisfy constraint: \
         Member must satisfy enum value set: [INDEXES, TOTAL, NONE]; \
         Value 'a!b' at 'tableName' failed to satisfy constraint: \
         Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+; \
         Value null at 'item' failed to satisfy constraint: Member must not be null"
    );
    let body = json!({ "RequestItems": { "absent": { "Keys": [] } } });
    db.fails(
        "BatchGetItem",
        body,
        "'[]' at 'requestItems.absent.member.keys'",
    )
    .await;
    let body = json!({ "TableName": "absent", "FilterExpression": "a = b  c d e" });
    db.fails("Scan", body, r#"token: "c", near: "b  c d""#)
        .await;
}

#[tokio::test]
async fn only_strict_validation_refuses_what_could_be_served() {
    let db = Fixture::new("N").await;
    let strict = db.with_config(Config {
        is_strict: true,
        ..Config::default()
    });
    let filter = |text| json!({ "FilterExpression": text });
    let arn = |text| json!({ "ResourceArn": text });
    let units = json!({ "ReadCapacityUnits": 1, "WriteCapacityUnits": 1 });
    let billing = json!({ "BillingMode": "PROVISIONED", "ProvisionedThroughput": units });
    let update =
        json!({ "TransactItems": [{ "Update": { "TableName": "items", "Key": key(1) } }] });
    for (operation, body, cause) in [
        ("Scan", filter("a.Status = b"), "reserved keyword: Status"),
        ("Scan", filter("( (a = b) )"), "redundant parentheses"),
        ("Scan", filter("contains(a, a)"), "must be distinct"),
        ("UpdateTable", billing, "will not change"),
        ("TransactWriteItems", update, "update.updateExpression"),
        ("ListTagsOfResource", arn("items"), "Invalid TableArn"),
        (
            "ListTagsOfResource",
            arn("arn:aws:dynamodb:us-east-1:1:table/items"),
            "AccessDenied",
        ),
    ] {
        db.ok(operation, body.clone()).await;
        strict.fails(operation, body, cause).await;
    }
    let mut body = filter("((#n = b) AND (size(a) = b)) OR (NOT (a = b))");
    body["ExpressionAttributeNames"] = json!({ "#n": "name" });
    strict.ok("Scan", body).await;
}

#[tokio::test]
async fn a_key_of_the_wrong_type_cancels_a_transaction() {
    let db = Fixture::new("N").await;
    for (operation, verb) in [
        ("TransactWriteItems", "Delete"),
        ("TransactGetItems", "Get"),
    ] {
        let keys = [key(1), json!({ "p": number(1), "s": number(1) })];
        let items = keys.map(|key| json!({ verb: { "TableName": "items", "Key": key } }));
        db.fails(
            operation,
            json!({ "TransactItems": items }),
            "[None, ValidationError]",
        )
        .await;
    }
}

#[tokio::test]
async fn deleting_an_attribute_creates_no_item() {
    let db = Fixture::new("N").await;
    let body = json!({ "Key": key(1), "AttributeUpdates": { "v": { "Action": "DELETE" } } });
    db.ok("UpdateItem", body).await;
    assert_eq!(db.ok("Scan", json!({})).await["Count"], 0);
}
