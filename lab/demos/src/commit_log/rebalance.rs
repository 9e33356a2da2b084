//! CommitLog demo: a broker is added while a producer writes, and partitions move to it.

use anyhow::Result;
use quorate_kind_clients::commit_log::client::Client;

use super::load::Load;
use super::topic::{create, described, read_all, wait};
use crate::harness::{Assertion, Harness};

const PARTITIONS: i32 = 12;

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, PARTITIONS, &[]).await?;
    let load = Load::start(harness, PARTITIONS).await?;
    load.wait_written(harness).await?;
    harness.say(format!(
        "a producer writes to {PARTITIONS} partitions, each replicated on all three brokers"
    ));
    harness.pause(15).await;
    harness.say("a fourth broker is added");
    harness.scale(4).await?;
    wait(harness, "the new broker leads partitions", |client| {
        Ok((counts(client)?[3].1 > 0).then_some(()))
    })
    .await?;
    harness.wait_ready().await?;
    wait(harness, "the preferred replicas lead", |client| {
        let topics = described(client)?;
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions
            .all(|one| one.replicas.first() == Some(&one.leader))
            .then_some(()))
    })
    .await?;
    let waited = load.wait_written(harness).await?;
    harness.say(format!(
        "partitions have moved, and the producer has waited for at most {waited:.1} s"
    ));
    harness.pause(10).await;
    let counts = wait(harness, "the partitions are counted", |client| {
        counts(client).map(Some)
    })
    .await?;
    let written = load.stop().await?;
    let read = wait(harness, "all is read", |client| read_all(client).map(Some)).await?;
    Ok(vec![
        Assertion::new(
            counts.iter().all(|one| one.0 == counts[0].0),
            format!("the replicas are spread evenly; replicas and leaders per broker: {counts:?}"),
        ),
        Assertion::new(
            read == written,
            format!(
                "all {} records are at their acknowledged offsets, once",
                written.len()
            ),
        ),
    ])
}

/// The replicas and leaderships of each broker.
fn counts(client: &mut Client) -> Result<[(usize, usize); 4]> {
    let topics = described(client)?;
    let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
    Ok([0, 1, 2, 3].map(|broker| {
        (
            partitions()
                .filter(|one| one.replicas.contains(&broker))
                .count(),
            partitions().filter(|one| one.leader == broker).count(),
        )
    }))
}
