//! RateLimiter demo: a member that cannot reach the others applies each rule's fallback policy, `onPartition`.

use anyhow::ensure;
use quorate_faults::NetworkPartition;
use serde_json::{Value, json};

use super::client::{allowed, post};
use super::spec::cluster;
use crate::harness::{Assertion, Harness};
use crate::http::address;

const LIMIT: usize = 30;
const USERS: usize = 20;
const POLICIES: [(&str, &str); 3] = [
    ("Local", "its share of the limit is allowed"),
    ("Deny", "nothing is allowed"),
    ("Allow", "everything is allowed"),
];

pub(super) fn resource() -> Value {
    let rule = |policy: &str| {
        json!({
            "name": policy, "by": [policy], "limit": LIMIT, "unit": "Hour", "algorithm": "SlidingLog",
            "onPartition": policy,
        })
    };
    cluster(json!(POLICIES.map(|(policy, _)| rule(policy))))
}

fn users(policy: &str) -> Vec<Value> {
    let users = (0..USERS).map(|user| json!({ policy: format!("u{user}") }));
    users.collect()
}

/// Whether a member decides all descriptors without the others (`alone`), or none of them.
async fn is_alone(member: &str, alone: bool) -> anyhow::Result<Option<()>> {
    for (policy, _) in POLICIES {
        for user in users(policy) {
            let printed = post(member, "/api/v1/explain", &json!({ "descriptor": user })).await?;
            let printed = &printed["rules"][0];
            let has_owner = printed["onPartition"].is_null() || !printed["inDoubtMs"].is_null();
            if has_owner == alone {
                return Ok(None);
            }
        }
    }
    Ok(Some(()))
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let members = harness.endpoints().await?;
    ensure!(members.len() == 3, "three members serve: {members:?}");
    let addresses = members.iter().map(|url| address(url));
    let addresses = addresses.collect::<anyhow::Result<Vec<_>>>()?;
    harness.say(format!(
        "each of {USERS} users may send {LIMIT} requests an hour"
    ));
    harness.pause(5).await;
    let cut = NetworkPartition::between(addresses[0], &addresses[1..])?;
    harness.say(format!(
        "{} is partitioned from the other members",
        addresses[0]
    ));
    harness
        .wait("it decides alone", async || {
            is_alone(&members[0], true).await
        })
        .await?;
    let mut assertions = Vec::new();
    for (policy, description) in POLICIES {
        let each = allowed(&members[0], &users(policy), LIMIT).await?;
        let expected = match policy {
            "Local" => LIMIT / 3,
            "Deny" => 0,
            _ => LIMIT,
        };
        let (min, max) = (each.iter().min(), each.iter().max());
        let (min, max) = (min.copied().unwrap_or(0), max.copied().unwrap_or(0));
        harness.say(format!(
            "    onPartition: {policy}: {min} to {max} of {LIMIT} allowed per user"
        ));
        let holds = (min, max) == (expected, expected);
        assertions.push(Assertion::new(
            holds,
            format!("partitioned, with {policy}: {description}"),
        ));
    }
    harness
        .wait("the others decide", async || {
            is_alone(&members[1], false).await
        })
        .await?;
    harness.say("the other two members have taken over its keys, without its counts");
    let mut both = allowed(&members[1], &users("Deny"), LIMIT).await?;
    let other = allowed(&members[2], &users("Deny"), LIMIT).await?;
    both.iter_mut()
        .zip(other)
        .for_each(|(sum, more)| *sum += more);
    let refused = both.iter().filter(|both| **both == 0).count();
    assertions.push(Assertion::new(
        both.iter().all(|both| *both <= LIMIT),
        format!("the majority enforces the full limit; with Deny it rejects the {refused} users that the partitioned member owned"),
    ));
    harness.pause(10).await;
    cut.heal()?;
    harness.say("the partition is healed");
    harness
        .wait("they decide together", async || {
            is_alone(&members[0], false).await
        })
        .await?;
    let after = allowed(&members[0], &users("Deny"), 1).await?;
    assertions.push(Assertion::new(
        after
            .iter()
            .zip(both)
            .all(|(after, both)| after + both <= LIMIT),
        "the returning member adopts the majority's counts, and denies users who are over the limit",
    ));
    Ok(assertions)
}
