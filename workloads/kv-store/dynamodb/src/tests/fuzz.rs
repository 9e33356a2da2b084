//! Generated expressions and PartiQL statements, parsed and evaluated on one item.

use quorate_fuzzer::{Grammar, Rng, accepted, pick};
use serde_json::{Value as Json, json};

use super::fixture::{Fixture, number};

fn request(rng: &mut Rng, grammar: &Grammar) -> (&'static str, Json) {
    let (operation, member, rule) = pick(
        rng,
        &[
            ("Scan", "FilterExpression", "condition"),
            ("Scan", "ProjectionExpression", "projection"),
            ("Query", "KeyConditionExpression", "key_condition"),
            ("DeleteItem", "ConditionExpression", "condition"),
            ("UpdateItem", "UpdateExpression", "update"),
            ("UpdateItem", "UpdateExpression", "update"),
            ("ExecuteStatement", "Statement", "statement"),
            ("ExecuteStatement", "Statement", "statement"),
        ],
    );
    let text = grammar.generate(rng, rule);
    let mut body = json!({ member: text });
    if operation.ends_with("Item") {
        body["Key"] = json!({ "p": { "S": "a" }, "s": number(1) });
    }
    let any = serde_json::from_str(&grammar.generate(rng, "attribute"));
    for (name, value) in [
        (":one", number(1)),
        (":n", number(grammar.generate(rng, "numeral"))),
        (":t", json!({ "S": "a" })),
        (":type", json!({ "S": "SS" })),
        (":set", json!({ "SS": ["a", "b"] })),
        (":any", any.unwrap_or(Json::Null)),
    ] {
        // A request with an unused placeholder is refused.
        if text.split([' ', ',', ')']).any(|word| word == name) {
            body["ExpressionAttributeValues"][name] = value;
        }
    }
    if text.contains("#name") {
        body["ExpressionAttributeNames"] = json!({ "#name": "m" });
    }
    (operation, body)
}

#[test]
fn fuzz_dynamodb() {
    let grammar = Grammar::new(include_str!("expressions.grammar"));
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().build().unwrap();
    let item = json!({
        "p": { "S": "a" }, "s": number(1), "n": number(2), "t": { "S": "abc" },
        "l": { "L": [number(1), { "L": [] }] }, "ss": { "SS": ["a"] },
        "m": { "M": { "x": number(1), "m": { "M": {} } } },
    });
    let generate = |rng: &mut Rng| request(rng, &grammar);
    quorate_fuzzer::run("dynamodb", 800, generate, |(operation, body)| {
        runtime.block_on(async {
            let fixture = Fixture::new("N").await;
            fixture.ok("PutItem", json!({ "Item": item })).await;
            let result = fixture.call(operation, body.clone()).await;
            assert!(!result.as_ref().is_err_and(crate::Error::is_server_fault));
            // Whatever was written can be read.
            fixture.ok("Scan", json!({})).await;
            accepted(result).is_some()
        })
    });
}
