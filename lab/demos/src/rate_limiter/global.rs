//! RateLimiter demo: three members enforce one global limit under concurrent requests.

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::{Value, json};

use super::client::allowed;
use super::spec::cluster;
use crate::harness::{Assertion, Harness};

const LIMIT: usize = 600;
/// Requests that a member gets at once.
const AT_ONCE: usize = 20;
/// After this long without an allowed request the limit is exhausted: members have returned their unused quota by then.
const QUIET: Duration = Duration::from_millis(1500);

const SHARING_MODES: [(&str, &str); 3] = [
    ("Owner", "one member decides, and the others forward to it"),
    ("Lease", "the owner leases quota to the others in advance"),
    (
        "Gossip",
        "each member decides locally, and gossips its counts",
    ),
];

pub(super) fn resource() -> Value {
    let rule = |mode: &str| {
        json!({
            "name": mode, "by": [mode], "limit": LIMIT, "unit": "Hour", "algorithm": "SlidingLog",
            "sharing": mode, "onPartition": "Deny",
        })
    };
    cluster(json!(SHARING_MODES.map(|(mode, _)| rule(mode))))
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let members = harness.endpoints().await?;
    ensure!(members.len() == 3, "three members serve: {members:?}");
    harness.say(format!(
        "the limit is {LIMIT} requests an hour; three members receive more than that concurrently"
    ));
    let mut assertions = Vec::new();
    for (mode, description) in SHARING_MODES {
        harness.say(format!("{mode}: {description}"));
        let descriptor = [json!({ mode: "everybody" })];
        let (mut sums, mut last) = ([0; 3], Instant::now());
        while last.elapsed() < QUIET {
            let [one, two, three] = [0, 1, 2].map(|at| allowed(&members[at], &descriptor, AT_ONCE));
            let (one, two, three) = tokio::try_join!(one, two, three)?;
            for (sum, more) in sums.iter_mut().zip([one, two, three]) {
                if more[0] > 0 {
                    (*sum, last) = (*sum + more[0], Instant::now());
                }
            }
        }
        let total: usize = sums.iter().sum();
        harness.say(format!(
            "    {} + {} + {} = {total}",
            sums[0], sums[1], sums[2]
        ));
        assertions.push(match mode {
            "Owner" => Assertion::new(total == LIMIT, "with an owner, exactly the limit was allowed"),
            "Lease" => Assertion::new(total <= LIMIT, "with leases, at most the limit was allowed"),
            _ => Assertion::new(
                total >= LIMIT,
                format!(
                    "with gossip, no request was denied early; {} extra were allowed before the counts converged",
                    total.saturating_sub(LIMIT)
                ),
            ),
        });
        harness.pause(5).await;
    }
    Ok(assertions)
}
