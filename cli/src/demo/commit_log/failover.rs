//! Demo: partition leaders are killed, paused and terminated while a producer writes.

use anyhow::Result;
use rustix::process::Signal;

use super::load::Load;
use super::topic::{create, pod, read_all, wait, wait_in_sync, wait_next_leader};
use crate::demo::harness::{Claim, Harness};

const FAULTS: [(Signal, &str); 3] = [
    (Signal::KILL, "killed and restarted"),
    (Signal::STOP, "paused (SIGSTOP)"),
    (
        Signal::TERM,
        "terminated (SIGTERM), and transfers leadership first",
    ),
];

pub(super) async fn show(scene: &Harness) -> Result<Vec<Claim>> {
    create(scene, 1, &[]).await?;
    scene.say("three brokers replicate a partition; a record is acknowledged when it is on the disks of all in-sync replicas");
    let load = Load::start(scene, 1).await?;
    scene.say("a producer writes increasing numbers, and retries unacknowledged batches");
    for (signal, description) in &FAULTS[..if scene.brief { 1 } else { 3 }] {
        scene.pause(10).await;
        let leader = wait_in_sync(scene).await?;
        load.wait_written(scene).await?;
        let name = pod(leader);
        scene.say(format!("{name}, the leader, is {description}"));
        scene.signal(&name, *signal)?;
        let successor = wait_next_leader(scene, leader).await?;
        scene.say(format!(
            "{} leads, in epoch {}",
            pod(successor),
            successor.epoch
        ));
        let waited = load.wait_written(scene).await?;
        scene.say(format!("the producer has waited for {waited:.1} s"));
        if *signal == Signal::STOP {
            // The host may have considered it dead and restarted it.
            let _ = scene.signal(&name, Signal::CONT);
            scene.say(format!(
                "{name} resumes, and must learn that it is no longer the leader"
            ));
        }
        wait_in_sync(scene).await?;
        scene.say(format!("{name} is back in the ISR"));
    }
    scene.pause(5).await;
    let written = load.stop().await?;
    let read = wait(scene, "all is read", |client| read_all(client).map(Some)).await?;
    let is_intact = written
        .iter()
        .all(|(position, one)| read.get(position) == Some(one));
    Ok(vec![
        Claim::new(
            is_intact,
            format!(
                "all {} records are at their acknowledged offsets",
                written.len()
            ),
        ),
        Claim::new(
            read.len() == written.len(),
            format!("no record is duplicated: the log has {}", read.len()),
        ),
    ])
}
