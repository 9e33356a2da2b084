//! Demo: a leaky bucket delays requests instead of denying them.

use std::time::{Duration, Instant};

use anyhow::Context;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::client::post;
use super::spec::alone;
use crate::demo::scene::{Claim, Scene};

const A_SECOND: u32 = 20;
const AT_ONCE: u32 = 40;

pub(super) fn resource() -> Value {
    alone(json!([{
        "name": "even", "limit": A_SECOND, "unit": "Second", "burst": AT_ONCE, "algorithm": "LeakyBucket",
    }]))
}

pub(super) async fn show(scene: &Scene) -> anyhow::Result<Vec<Claim>> {
    let members = scene.endpoints().await?;
    let member = members.first().context("a member")?;
    let mut claims = Vec::new();
    for burst in 1..=if scene.brief { 1 } else { 4 } {
        scene.say(format!(
            "burst {burst}: {AT_ONCE} requests arrive at once; the rate is {A_SECOND} per second"
        ));
        let begun = Instant::now();
        let mut going = JoinSet::new();
        for _ in 0..AT_ONCE {
            let answer = post(member, "/api/v1/check", &json!({})).await?;
            let delay = answer["delayMs"].as_u64().unwrap_or(0);
            let is_allowed = answer["allowed"] == true;
            going.spawn(async move {
                sleep(Duration::from_millis(delay)).await;
                (begun.elapsed(), is_allowed)
            });
        }
        let mut gone = going.join_all().await;
        gone.sort_unstable();
        draw(scene, &gone);
        let allowed = gone.iter().filter(|(_, is_allowed)| *is_allowed).count();
        // This holds on a slow machine too: no request may proceed before its turn.
        let turns = (0..AT_ONCE).map(|turn| Duration::from_secs(1) * turn / A_SECOND);
        let early = gone
            .iter()
            .zip(turns)
            .filter(|((at, _), turn)| at < turn)
            .count();
        claims.push(Claim::new(
            allowed == gone.len() && early == 0,
            format!("burst {burst}: {allowed} allowed, {early} of them before their turn"),
        ));
        scene.watch(10).await;
        // Let the queue drain, so that the next burst behaves like the first.
        sleep(Duration::from_millis(100)).await;
    }
    Ok(claims)
}

/// Draws how many requests proceeded in each 250 ms.
fn draw(scene: &Scene, gone: &[(Duration, bool)]) {
    let quarter = |at: &Duration| at.as_millis() / 250;
    for number in 0..=gone.last().map_or(0, |(at, _)| quarter(at)) {
        let count = gone.iter().filter(|(at, _)| quarter(at) == number).count();
        scene.say(format!("    {:>5} ms {}", number * 250, "#".repeat(count)));
    }
}
