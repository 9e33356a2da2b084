//! Demo: three regions update a key of each GeoStore data type without coordination, and read the same merged value.

use serde_json::{Value, json};

use super::regions::{assert_value, regions, wait_converged};
use crate::harness::{Assertion, Harness};

/// One key, named after its type. The result does not depend on the order in which the updates arrive.
struct Example {
    data_type: &'static str,
    /// The operation, and the name of its argument.
    operation: (&'static str, &'static str),
    /// The argument in each region.
    arguments: [Value; 3],
    rule: &'static str,
    expected: Value,
}

fn examples() -> [Example; 7] {
    let (increment, put) = (("increment", "by"), ("put", "value"));
    let example = |data_type, operation, arguments, rule, expected| Example {
        data_type,
        operation,
        arguments,
        rule,
        expected,
    };
    let numbers = |numbers: [i32; 3]| numbers.map(Value::from);
    let elements = || [json!(["tea"]), json!(["jam", "tea"]), json!(["rice"])];
    let fields = [
        json!({ "city": "Oslo" }),
        json!({ "name": "Ann" }),
        json!({ "plan": "pro" }),
    ];
    let (add, union) = (("add", "elements"), json!(["jam", "rice", "tea"]));
    [
        example(
            "g-counter",
            increment,
            numbers([5, 3, 7]),
            "is the sum",
            json!(15),
        ),
        example(
            "pn-counter",
            increment,
            numbers([10, -4, -1]),
            "is the sum",
            json!(5),
        ),
        example(
            "max-register",
            put,
            numbers([70, 95, 80]),
            "keeps the highest value",
            json!(95),
        ),
        example(
            "min-register",
            put,
            numbers([70, 95, 80]),
            "keeps the lowest value",
            json!(70),
        ),
        example(
            "json-register",
            put,
            fields,
            "merges field by field",
            json!({ "city": "Oslo", "name": "Ann", "plan": "pro" }),
        ),
        example("g-set", add, elements(), "is the union", union.clone()),
        example("or-set", add, elements(), "is the union", union),
    ]
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let (regions, mut assertions) = (regions(harness).await?, Vec::new());
    for Example {
        data_type,
        operation: (op, name),
        arguments,
        rule,
        expected,
    } in examples()
    {
        let mut updates = Vec::new();
        for (region, argument) in regions.iter().zip(arguments) {
            updates.push(format!("{argument} in {}", region.name));
            region
                .write(&[json!({ "op": op, "key": data_type, "type": data_type, name: argument })])
                .await?;
        }
        harness.say(format!("{data_type}: {op} {}", updates.join(", ")));
        harness.pause(3).await;
        wait_converged(harness, &regions).await?;
        assertions.push(
            assert_value(
                &regions,
                data_type,
                &expected,
                &format!("the {data_type} {rule}"),
            )
            .await?,
        );
    }

    harness.say("or-map: each region increments the field `orders`");
    for region in &regions {
        region
            .write(&[json!({ "op": "increment", "key": "or-map", "field": ["orders"] })])
            .await?;
    }
    let [eu, _, ap] = &regions;
    harness.say("or-set and 2p-set: eu adds and removes `salt`, and then ap adds it again");
    for data_type in ["or-set", "2p-set"] {
        let add = json!({ "op": "add", "key": data_type, "type": data_type, "elements": ["salt", "tea"] });
        let remove = json!({ "op": "remove", "key": data_type, "elements": ["salt"] });
        eu.write(&[add.clone(), remove]).await?;
        ap.write(&[add]).await?;
    }
    harness.pause(3).await;
    wait_converged(harness, &regions).await?;
    for (key, expected, rule) in [
        (
            "or-map?field=orders",
            json!(3),
            "a field of the or-map merges by its own type",
        ),
        (
            "or-set",
            json!(["jam", "rice", "salt", "tea"]),
            "an or-set accepts a removed element again",
        ),
        ("2p-set", json!(["tea"]), "a remove from a 2p-set is final"),
    ] {
        assertions.push(assert_value(&regions, key, &expected, rule).await?);
    }
    Ok(assertions)
}
