//! Seeded tests against models, and with malformed input.

use base64::prelude::{BASE64_STANDARD, Engine};
use bigdecimal::BigDecimal;
use fastrand::Rng;
use serde_json::{Value as Json, json};

use super::expressions::{CONDITION, PROJECTION, UPDATE, evaluate};
use super::fixture::{Fixture, definition, item, key, number};
use super::indexes::new_index;
use super::transactions::increment;
use crate::value::{Number, codec, item_from_json, item_to_json};

fn all_types() -> Json {
    json!({ "L": [
        { "NULL": true }, { "BOOL": false }, { "S": "é" }, { "N": "-0.015" }, { "B": "AP8=" },
        { "SS": ["", "a"] }, { "NS": ["0", "20"] }, { "BS": ["AA=="] }, { "M": { "a": { "L": [] } } },
    ] })
}

#[test]
fn numbers_sort_and_print_as_decimals_do() {
    let mut rng = Rng::with_seed(1);
    for _ in 0..5000 {
        let scale = rng.i32(-125..120);
        let texts = [(); 2].map(|()| {
            format!(
                "{}.{}e{}",
                rng.i32(-12..12),
                rng.u32(..12),
                scale + rng.i32(0..2)
            )
        });
        let [one, two] = texts.each_ref().map(|text| text.parse::<Number>().unwrap());
        let model = texts
            .each_ref()
            .map(|text| text.parse::<BigDecimal>().unwrap());
        assert_eq!(
            one.as_bytes().cmp(two.as_bytes()),
            model[0].cmp(&model[1]),
            "{texts:?}"
        );
        let sum: BigDecimal = one.plus(&two).unwrap().to_string().parse().unwrap();
        assert_eq!(sum, &model[0] + &model[1], "{texts:?}");
    }
    for text in [
        "",
        ".",
        "1e",
        "--1",
        "NaN",
        "1e126",
        "1e-131",
        &"1".repeat(39),
    ] {
        text.parse::<Number>().expect_err(text);
    }
}

#[tokio::test]
async fn paged_queries_match_a_sorted_list() {
    let (db, mut rng) = (Fixture::new("B").await, Rng::with_seed(1));
    let random_key = |rng: &mut Rng| {
        Vec::from_iter((0..rng.u8(1..4)).map(|_| rng.choice([0_u8, 1, 255]).unwrap()))
    };
    let binary = |bytes: &[u8]| json!({ "B": BASE64_STANDARD.encode(bytes) });
    let row = |partition: &str, key: &[u8]| json!({ "p": { "S": partition }, "s": binary(key) });
    let keys = std::collections::BTreeSet::from_iter((0..40).map(|_| random_key(&mut rng)));
    for (other, key) in keys.iter().enumerate() {
        db.ok("PutItem", json!({ "Item": row("a", key) })).await;
        db.ok("PutItem", json!({ "Item": row(&format!("a{other}"), key) }))
            .await;
    }
    type Model = fn(&[u8], &[u8]) -> bool;
    let tests: [(&str, Model); 7] = [
        ("s = :s", |key, bound| key == bound),
        ("s < :s", |key, bound| key < bound),
        ("s <= :s", |key, bound| key <= bound),
        (":s < s", |key, bound| key > bound),
        ("s >= :s", |key, bound| key >= bound),
        ("s BETWEEN :s AND :s", |key, bound| key == bound),
        ("begins_with(s, :s)", <[u8]>::starts_with),
    ];
    for (test, holds) in tests.repeat(30) {
        let (bound, is_forward) = (random_key(&mut rng), rng.bool());
        let mut expected: Vec<_> = keys
            .iter()
            .filter(|key| holds(key, &bound))
            .map(|key| row("a", key))
            .collect();
        if !is_forward {
            expected.reverse();
        }
        let query = json!({
            "KeyConditionExpression": format!("p = :p AND {test}"),
            "ExpressionAttributeValues": { ":p": { "S": "a" }, ":s": binary(&bound) },
            "ScanIndexForward": is_forward, "Limit": rng.u8(1..8),
        });
        assert_eq!(db.pages("Query", query.clone()).await, expected, "{query}");
    }
    let mut segments = Vec::new();
    for segment in 0..7 {
        segments.extend(
            db.pages(
                "Scan",
                json!({ "Segment": segment, "TotalSegments": 7, "Limit": 4 }),
            )
            .await,
        );
    }
    assert_eq!(segments.len(), 2 * keys.len());
    assert_eq!(segments, db.pages("Scan", json!({})).await);
}

#[test]
fn stored_items_round_trip_and_damage_causes_no_panic() {
    let json = item(1, all_types());
    let stored = codec::encode(&item_from_json(json.clone()).unwrap());
    assert_eq!(codec::decode(&stored).map(item_to_json), Ok(json));
    for at in 0..stored.len() {
        codec::decode(&stored[..at]).unwrap_err();
        for byte in 0..=255 {
            let damaged = [&stored[..at], &[byte], &stored[at + 1..]].concat();
            drop(codec::decode(&damaged).map(item_to_json));
        }
    }
}

#[test]
fn malformed_expressions_cause_no_panic() {
    let mut rng = Rng::with_seed(1);
    let tokens: Vec<_> = "( ) [ ] . , = < + # : é 0 99999999999999999999 l m :a :set size NOT SET "
        .split(' ')
        .collect();
    for (kind, valid) in [
        (
            CONDITION,
            "NOT ( size ( l ) IN ( :1 , n ) OR contains ( m . x , :a ) )",
        ),
        (
            UPDATE,
            "SET l [ 1 ] = if_not_exists ( m . x , :1 ) + n REMOVE l [ 2 ] ADD ss :set",
        ),
        (PROJECTION, "m . x , l [ 1 ] , l [ 2 ] . y"),
    ] {
        evaluate(kind, valid).unwrap();
        for _ in 0..3000 {
            let words = valid.split(' ').map(|word| {
                if rng.u8(..10) == 0 {
                    rng.choice(&tokens).unwrap()
                } else {
                    word
                }
            });
            drop(evaluate(kind, &Vec::from_iter(words).join(" ")));
        }
    }
}

fn damage(json: &mut Json, rng: &mut Rng) {
    let children: Vec<_> = match json {
        Json::Object(members) => members.values_mut().collect(),
        Json::Array(elements) => elements.iter_mut().collect(),
        _ => Vec::new(),
    };
    let Some(child) = rng.choice(children) else {
        return;
    };
    if (child.is_object() || child.is_array()) && rng.u8(..4) > 0 {
        return damage(child, rng);
    }
    let values = json!([
        null,
        true,
        -1,
        0,
        1e30,
        "",
        "é",
        "x".repeat(70_000),
        [],
        {},
        [{}],
        number(1)
    ]);
    *child = rng.choice(values.as_array().unwrap()).unwrap().clone();
}

#[tokio::test]
async fn malformed_requests_are_client_errors() {
    let mut rng = Rng::with_seed(1);
    let put = json!({ "Item": item(1, all_types()) });
    let equals = json!({ "ComparisonOperator": "EQ", "AttributeValueList": [{ "S": "a" }] });
    for (operation, valid) in [
        ("CreateTable", definition("S")),
        ("UpdateTable", new_index()),
        (
            "BatchWriteItem",
            json!({ "RequestItems": { "items": [{ "PutRequest": put }] } }),
        ),
        ("PutItem", put),
        (
            "BatchGetItem",
            json!({ "RequestItems": { "items": { "Keys": [key(1)] } } }),
        ),
        (
            "TransactWriteItems",
            json!({ "TransactItems": [{ "Update": increment(1) }] }),
        ),
        (
            "Query",
            json!({ "KeyConditions": { "p": equals }, "ExclusiveStartKey": key(1) }),
        ),
        (
            "Scan",
            json!({ "Segment": 1, "TotalSegments": 2, "Limit": 1 }),
        ),
    ] {
        let db = Fixture::new("N").await;
        for _ in 0..300 {
            let mut body = valid.clone();
            damage(&mut body, &mut rng);
            if let Err(error) = db.call(operation, body).await {
                assert!(!error.is_server_fault(), "{operation}: {error}");
            }
        }
    }
}
