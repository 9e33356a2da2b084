//! RateLimiter demo: a leaky bucket delays requests instead of denying them.

use std::time::{Duration, Instant};

use anyhow::Context;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::client::post;
use super::spec::standalone;
use crate::harness::{Assertion, Harness};

const RATE_PER_SECOND: u32 = 20;
const BURST: u32 = 40;

pub(super) fn resource() -> Value {
    standalone(json!([{
        "name": "even", "limit": RATE_PER_SECOND, "unit": "Second", "burst": BURST, "algorithm": "LeakyBucket",
    }]))
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let members = harness.endpoints().await?;
    let member = members.first().context("a member")?;
    let mut assertions = Vec::new();
    for burst in 1..=if harness.brief { 1 } else { 4 } {
        harness.say(format!(
            "burst {burst}: {BURST} requests arrive at once; the rate is {RATE_PER_SECOND} per second"
        ));
        let started = Instant::now();
        let mut in_flight = JoinSet::new();
        for _ in 0..BURST {
            let response = post(member, "/api/v1/check", &json!({})).await?;
            let delay = response["delayMs"].as_u64().unwrap_or(0);
            let is_allowed = response["allowed"] == true;
            in_flight.spawn(async move {
                sleep(Duration::from_millis(delay)).await;
                (started.elapsed(), is_allowed)
            });
        }
        let mut gone = in_flight.join_all().await;
        gone.sort_unstable();
        draw(harness, &gone);
        let allowed = gone.iter().filter(|(_, is_allowed)| *is_allowed).count();
        // This holds on a slow machine too: no request may proceed before its turn.
        let turns = (0..BURST).map(|turn| Duration::from_secs(1) * turn / RATE_PER_SECOND);
        let early = gone
            .iter()
            .zip(turns)
            .filter(|((at, _), turn)| at < turn)
            .count();
        assertions.push(Assertion::new(
            allowed == gone.len() && early == 0,
            format!("burst {burst}: {allowed} allowed, {early} of them before their turn"),
        ));
        harness.pause(10).await;
        // Let the queue drain, so that the next burst behaves like the first.
        sleep(Duration::from_millis(100)).await;
    }
    Ok(assertions)
}

/// Draws how many requests proceeded in each 250 ms.
fn draw(harness: &Harness, gone: &[(Duration, bool)]) {
    let quarter = |at: &Duration| at.as_millis() / 250;
    for number in 0..=gone.last().map_or(0, |(at, _)| quarter(at)) {
        let count = gone.iter().filter(|(at, _)| quarter(at) == number).count();
        harness.say(format!("    {:>5} ms {}", number * 250, "#".repeat(count)));
    }
}
