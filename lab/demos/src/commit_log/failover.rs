//! CommitLog demo: partition leaders are killed, paused and terminated while a producer writes.

use anyhow::Result;
use rustix::process::Signal;

use super::load::Load;
use super::topic::{create, pod, read_all, wait, wait_in_sync, wait_next_leader};
use crate::harness::{Assertion, Harness};

const FAULTS: [(Signal, &str); 3] = [
    (Signal::KILL, "killed and restarted"),
    (Signal::STOP, "paused (SIGSTOP)"),
    (
        Signal::TERM,
        "terminated (SIGTERM), and transfers leadership first",
    ),
];

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, 1, &[]).await?;
    harness.say("three brokers replicate a partition; a record is acknowledged when it is on the disks of all in-sync replicas");
    let load = Load::start(harness, 1).await?;
    harness.say("a producer writes increasing numbers, and retries unacknowledged batches");
    for (signal, description) in &FAULTS[..if harness.brief { 1 } else { 3 }] {
        harness.pause(10).await;
        let leader = wait_in_sync(harness).await?;
        load.wait_written(harness).await?;
        let name = pod(leader);
        harness.say(format!("{name}, the leader, is {description}"));
        harness.signal(&name, *signal)?;
        let successor = wait_next_leader(harness, leader).await?;
        harness.say(format!(
            "{} leads, in epoch {}",
            pod(successor),
            successor.epoch
        ));
        let waited = load.wait_written(harness).await?;
        harness.say(format!("the producer has waited for {waited:.1} s"));
        if *signal == Signal::STOP {
            // `quorate up` may have considered it dead and restarted it.
            let _ = harness.signal(&name, Signal::CONT);
            harness.say(format!(
                "{name} resumes, and must learn that it is no longer the leader"
            ));
        }
        wait_in_sync(harness).await?;
        harness.say(format!("{name} is back in the ISR"));
    }
    harness.pause(5).await;
    let written = load.stop().await?;
    let read = wait(harness, "all is read", |client| read_all(client).map(Some)).await?;
    let is_intact = written
        .iter()
        .all(|(position, one)| read.get(position) == Some(one));
    Ok(vec![
        Assertion::new(
            is_intact,
            format!(
                "all {} records are at their acknowledged offsets",
                written.len()
            ),
        ),
        Assertion::new(
            read.len() == written.len(),
            format!("no record is duplicated: the log has {}", read.len()),
        ),
    ])
}
