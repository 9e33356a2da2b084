//! Demo: two partitioned GeoStore regions make conflicting updates. All regions resolve them alike, and log them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::regions::{Region, assert_value, regions, wait_converged};
use crate::harness::{Assertion, Harness};

/// The kind of conflict that the log must show for each key.
const LOGGED: [(&str, &str); 4] = [
    ("title", "concurrent_write"),
    ("owner", "concurrent_write"),
    ("cart", "update_and_delete"),
    ("stock", "type"),
];

/// Each conflict: its description, the update in `eu`, and the later one in `ap`.
fn conflicts() -> [(&'static str, Value, Value); 5] {
    let title = |value: &str| json!({ "op": "put", "key": "title", "value": value });
    let owner =
        |value: &str| json!({ "op": "put", "key": "owner", "type": "mv-register", "value": value });
    let cart = |op: &str| json!({ "op": op, "key": "cart", "elements": ["tea"] });
    [
        (
            "title, an LWW register: eu writes `draft`, then ap writes `final`",
            title("draft"),
            title("final"),
        ),
        (
            "owner, an MV register: eu writes `ann`, ap writes `bob`",
            owner("ann"),
            owner("bob"),
        ),
        (
            "cart, a set with `tea`: eu adds `tea` again, ap removes it",
            cart("add"),
            cart("remove"),
        ),
        (
            "visits, a counter at 100: eu increments it by 5, ap deletes it",
            json!({ "op": "increment", "key": "visits", "by": 5 }),
            json!({ "op": "delete", "key": "visits" }),
        ),
        (
            "stock, a new key: eu creates a counter, ap creates a set",
            json!({ "op": "increment", "key": "stock", "by": 7 }),
            json!({ "op": "add", "key": "stock", "elements": ["rice"] }),
        ),
    ]
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let regions = regions(harness).await?;
    let [eu, us, ap] = &regions;
    let cart = json!({ "op": "add", "key": "cart", "elements": ["tea"] });
    eu.write(&[
        cart,
        json!({ "op": "increment", "key": "visits", "by": 100 }),
    ])
    .await?;
    wait_converged(harness, &regions).await?;
    let cut = ap.cut_off([eu, us])?;
    harness.say("ap is cut off from eu and us");
    for (description, in_eu, in_ap) in conflicts() {
        harness.say(format!("    {description}"));
        eu.write(&[in_eu]).await?;
        harness.pause(4).await;
        ap.write(&[in_ap]).await?;
    }
    cut.heal()?;
    harness.say("the partition is healed");
    wait_converged(harness, &regions).await?;

    let mut assertions = Vec::new();
    for (key, expected, rule) in [
        (
            "title",
            json!("final"),
            "the later write wins in an LWW register",
        ),
        (
            "cart",
            json!(["tea"]),
            "an add wins over a concurrent remove",
        ),
        (
            "visits",
            json!(5),
            "a delete removes only the increments that it observed",
        ),
        ("stock", json!(["rice"]), "of two types, the set wins"),
        (
            "stock?type=pn-counter",
            json!(7),
            "the losing counter stays readable",
        ),
    ] {
        assertions.push(assert_value(&regions, key, &expected, rule).await?);
    }
    assertions.push(check_log(harness, &regions).await?);

    let owner = us.get("/v1/keys/owner").await?;
    let has_both = [json!(["ann", "bob"]), json!(["bob", "ann"])].contains(&owner["value"]);
    assertions.push(Assertion::new(
        has_both,
        format!("an MV register keeps both values: {}", owner["value"]),
    ));
    harness.say("a client in us reads the siblings of owner, and replaces them");
    us.write(&[
        json!({ "op": "put", "key": "owner", "value": "ann and bob", "context": owner["context"] }),
    ])
    .await?;
    wait_converged(harness, &regions).await?;
    let rule = "a write with their context replaces the siblings";
    assertions.push(assert_value(&regions, "owner", &json!(["ann and bob"]), rule).await?);
    Ok(assertions)
}

/// Prints the conflict logs of all regions, and asserts that they have the expected entries.
async fn check_log(harness: &Harness, regions: &[Region]) -> anyhow::Result<Assertion> {
    let mut logged = BTreeSet::new();
    for region in regions {
        let log = region.get("/v1/conflicts").await?;
        for entry in log["conflicts"].as_array().into_iter().flatten() {
            let text = |field: &str| entry[field].as_str().unwrap_or_default().to_owned();
            logged.insert((text("key"), text("kind")));
        }
    }
    harness.say("the conflict logs show:");
    for (key, kind) in &logged {
        harness.say(format!("    {key}: {kind}"));
    }
    let missing = LOGGED
        .iter()
        .filter(|(key, kind)| !logged.contains(&((*key).into(), (*kind).into())));
    let missing: Vec<_> = missing
        .map(|(key, kind)| format!("no {kind} for {key}"))
        .collect();
    Ok(Assertion::unless("the conflicts are logged", &missing))
}
