//! Demo: consumers of one group join, leave and crash while a producer writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::Result;

use super::load::Load;
use super::member::{Fate, Ledger, Member, SESSION_MS};
use super::topic::{Work, create};
use crate::demo::scene::{Claim, Scene};

const PARTITIONS: i32 = 6;
/// A join blocks until the sessions of dead members expire.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn show(scene: &Scene) -> Result<Vec<Claim>> {
    create(scene, PARTITIONS, &[]).await?;
    let load = Load::start(scene, PARTITIONS).await?;
    scene.say(format!(
        "a producer writes to {PARTITIONS} partitions all the time"
    ));
    let ledger = Arc::<Ledger>::default();
    let start = async |name: &'static str| {
        scene.say(format!("{name} joins the group"));
        let fate = Arc::<Fate>::default();
        let (own, ledger) = (Arc::clone(&fate), Arc::clone(&ledger));
        let work = Work::start(scene, PATIENCE, move |client| {
            Member::new(client).run(name, &own, &ledger)
        });
        anyhow::Ok((fate, work.await?))
    };
    let ada = start("Ada").await?;
    wait_shared(scene, &ledger, &["Ada"]).await?;
    let (ben, cleo) = (start("Ben").await?, start("Cleo").await?);
    wait_shared(scene, &ledger, &["Ada", "Ben", "Cleo"]).await?;

    scene.say("Ben leaves the group");
    ben.0.leaves.store(true, Relaxed);
    ben.1.ended().await?;
    wait_shared(scene, &ledger, &["Ada", "Cleo"]).await?;

    cleo.0.dies.store(true, Relaxed);
    cleo.1.ended().await?;
    let orphaned = ledger.entries().orphaned;
    scene.say(format!(
        "Cleo crashes with {orphaned} records read but not committed; her session expires after {} s",
        SESSION_MS / 1000
    ));
    wait_shared(scene, &ledger, &["Ada"]).await?;

    let written = load.end().await?;
    // Wait only for the last record of each partition: waiting for a skipped one would time out.
    let last = |partition| written.range(..(partition + 1, 0)).next_back();
    let all_read = async || {
        let entries = ledger.entries();
        let mut ends = (0..PARTITIONS).filter_map(last);
        Ok(ends
            .all(|(spot, _)| entries.committed.contains_key(spot))
            .then_some(()))
    };
    scene
        .wait("the group has consumed every record", all_read)
        .await?;
    ada.0.leaves.store(true, Relaxed);
    ada.1.ended().await?;

    let entries = ledger.entries();
    let is_shared = entries.parts.values().all(|parts| {
        let mut seen = BTreeSet::new();
        parts.values().flatten().all(|one| seen.insert(one))
    });
    Ok(vec![
        Claim::new(
            entries.committed.keys().eq(written.keys()),
            format!(
                "all {} records were processed, including the {orphaned} that Cleo did not commit",
                written.len()
            ),
        ),
        Claim::new(
            entries.committed.values().all(|times| *times == 1),
            "none was committed twice",
        ),
        Claim::new(
            is_shared,
            format!(
                "no partition had two consumers in any of {} generations",
                entries.parts.len()
            ),
        ),
    ])
}

/// Waits until all partitions are assigned to these members, prints the assignment, and lets them consume for a while.
async fn wait_shared(scene: &Scene, ledger: &Ledger, names: &[&str]) -> Result<()> {
    let shared = scene.wait("the group has rebalanced", async || {
        let last = ledger.entries().parts.clone().pop_last();
        Ok(last.filter(|(_, parts)| {
            parts.keys().eq(names) && parts.values().flatten().count() == PARTITIONS as usize
        }))
    });
    let (generation, parts) = shared.await?;
    let parts: Vec<_> = parts
        .iter()
        .map(|(name, part)| format!("{name} reads {part:?}"))
        .collect();
    scene.say(format!("generation {generation}: {}", parts.join(", ")));
    scene.watch(8).await;
    Ok(())
}
