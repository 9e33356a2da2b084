//! RateLimiter demo: nested limits, per tenant and per user.

use anyhow::Context;
use serde_json::{Value, json};

use super::client::allowed;
use super::spec::standalone;
use crate::harness::{Assertion, Harness};

const TENANT_LIMIT: usize = 300;
const USER_LIMIT: usize = 100;
const USERS: usize = 10;

pub(super) fn resource() -> Value {
    standalone(json!([
        { "name": "tenant", "by": ["tenant"], "limit": TENANT_LIMIT, "unit": "Hour", "algorithm": "SlidingLog" },
        { "name": "user", "by": ["tenant", "user"], "limit": USER_LIMIT, "unit": "Hour", "algorithm": "SlidingLog" },
        {
            "name": "partner", "when": [{ "key": "tenant", "value": "partner" }], "by": ["tenant"],
            "mode": "Unlimited", "replaces": ["tenant", "user"],
        },
    ]))
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let members = harness.endpoints().await?;
    let member = members.first().context("a member")?;
    harness.say(format!(
        "each tenant may send {TENANT_LIMIT} requests an hour, and each of its users {USER_LIMIT}; a partner has no limit"
    ));
    let users = |tenant: &str| -> Vec<Value> {
        let users = (0..USERS).map(|user| json!({ "tenant": tenant, "user": format!("u{user}") }));
        users.collect()
    };
    let (loud, quiet, partner) = (users("loud"), users("quiet"), users("partner"));
    let (mut loud_allowed, mut quiet_allowed, mut partner_allowed) = (vec![0; USERS], 0, 0);
    // In each round the noisy tenant exceeds its limit, and each user of the quiet tenant sends one request.
    for round in 1..=5 {
        // The first user starts early, and reaches the per-user limit.
        let first = allowed(member, &loud[..1], USER_LIMIT / 2).await?;
        let all = allowed(member, &loud, USER_LIMIT / 2).await?;
        loud_allowed[0] += first[0];
        loud_allowed
            .iter_mut()
            .zip(all)
            .for_each(|(sum, more)| *sum += more);
        let more: usize = allowed(member, &quiet, 1).await?.iter().sum();
        quiet_allowed += more;
        partner_allowed += allowed(member, &partner, USER_LIMIT / 2)
            .await?
            .iter()
            .sum::<usize>();
        let total: usize = loud_allowed.iter().sum();
        harness.say(format!(
            "    round {round}: the noisy tenant has used {total}; {more} of the quiet tenant's {USERS} requests were allowed"
        ));
        harness.pause(5).await;
    }
    let total: usize = loud_allowed.iter().sum();
    let max = loud_allowed.iter().max().copied().unwrap_or(0);
    Ok(vec![
        Assertion::new(
            total == TENANT_LIMIT,
            format!("the noisy tenant was allowed {total} requests, which is its limit"),
        ),
        Assertion::new(
            max <= USER_LIMIT,
            format!("none of its users exceeded {USER_LIMIT}; the maximum was {max}"),
        ),
        Assertion::new(
            quiet_allowed == 5 * USERS,
            "the quiet tenant was never denied",
        ),
        Assertion::new(
            partner_allowed == 5 * USERS * USER_LIMIT / 2,
            "the partner, which sent the most, was never denied",
        ),
    ])
}
