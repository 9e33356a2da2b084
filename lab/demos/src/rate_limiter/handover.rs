//! RateLimiter demo: members are terminated one at a time, as in a rolling upgrade, and their counters survive.

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::client::allowed;
use super::spec::cluster;
use crate::harness::{Assertion, Harness};

const LIMIT: usize = 40;
const USERS: usize = 30;

pub(super) fn resource() -> Value {
    cluster(json!([{
        "name": "user", "by": ["user"], "limit": LIMIT, "unit": "Day", "algorithm": "SlidingLog", "onPartition": "Deny",
    }]))
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let members = harness.endpoints().await?;
    ensure!(members.len() == 3, "three members serve: {members:?}");
    let users: Vec<_> = (0..USERS)
        .map(|user| json!({ "user": format!("u{user}") }))
        .collect();
    let mut allowed_counts = vec![0; USERS];
    harness.say(format!(
        "each of {USERS} users may send {LIMIT} requests a day; they send to all members continuously"
    ));
    let send_requests = async |allowed_counts: &mut Vec<usize>, requests: usize| {
        for member in &members {
            // A terminating member does not respond.
            let more = allowed(member, &users, requests).await.unwrap_or_default();
            allowed_counts
                .iter_mut()
                .zip(more)
                .for_each(|(sum, more)| *sum += more);
        }
    };
    send_requests(&mut allowed_counts, 3).await;
    let pods = harness.pods();
    for pod in &pods[..if harness.brief { 1 } else { 3 }] {
        let name = pod["metadata"]["name"].as_str().context("a name")?;
        let total: usize = allowed_counts.iter().sum();
        harness.say(format!(
            "{name} is terminated; {total} requests were allowed so far"
        ));
        let restarts = |pods: &[Value]| {
            let pod = pods.iter().find(|it| it["metadata"]["name"] == name);
            pod.map(|pod| pod["status"]["containerStatuses"][0]["restartCount"].clone())
        };
        let before = restarts(&pods);
        harness.signal(name, Signal::TERM)?;
        let back = harness.wait("the member has restarted", async || {
            send_requests(&mut allowed_counts, 1).await;
            Ok((restarts(&harness.pods()) != before).then_some(()))
        });
        back.await?;
        harness.wait_ready().await?;
        harness.say(format!("{name} is back, with its counters"));
        harness.pause(5).await;
    }
    // Use up the remaining quota.
    for _ in 0..3 {
        send_requests(&mut allowed_counts, LIMIT / 2).await;
    }
    let (min, max) = (allowed_counts.iter().min(), allowed_counts.iter().max());
    let (min, max) = (min.copied().unwrap_or(0), max.copied().unwrap_or(0));
    Ok(vec![Assertion::new(
        max <= LIMIT,
        format!("each user was allowed {min} to {max} requests, with a limit of {LIMIT}"),
    )])
}
