//! CommitLog demo: consumers of one group join, leave and crash while a producer writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::Result;

use super::consumer::{Consumer, Ledger, SESSION_MS, StopSignal};
use super::load::Load;
use super::topic::{ClientThread, create};
use crate::harness::{Assertion, Harness};

const PARTITIONS: i32 = 6;
/// A join blocks until the sessions of dead members expire.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, PARTITIONS, &[]).await?;
    let load = Load::start(harness, PARTITIONS).await?;
    harness.say(format!(
        "a producer writes to {PARTITIONS} partitions all the time"
    ));
    let ledger = Arc::<Ledger>::default();
    let start = async |name: &'static str| {
        harness.say(format!("{name} joins the group"));
        let stop = Arc::<StopSignal>::default();
        let (own, ledger) = (Arc::clone(&stop), Arc::clone(&ledger));
        let work = ClientThread::start(harness, REQUEST_TIMEOUT, move |client| {
            Consumer::new(client).run(name, &own, &ledger)
        });
        anyhow::Ok((stop, work.await?))
    };
    let ada = start("Ada").await?;
    wait_rebalanced(harness, &ledger, &["Ada"]).await?;
    let (ben, cleo) = (start("Ben").await?, start("Cleo").await?);
    wait_rebalanced(harness, &ledger, &["Ada", "Ben", "Cleo"]).await?;

    harness.say("Ben leaves the group");
    ben.0.should_leave.store(true, Relaxed);
    ben.1.join().await?;
    wait_rebalanced(harness, &ledger, &["Ada", "Cleo"]).await?;

    cleo.0.should_crash.store(true, Relaxed);
    cleo.1.join().await?;
    let orphaned = ledger.entries().orphaned;
    harness.say(format!(
        "Cleo crashes with {orphaned} records read but not committed; her session expires after {} s",
        SESSION_MS / 1000
    ));
    wait_rebalanced(harness, &ledger, &["Ada"]).await?;

    let written = load.stop().await?;
    // Wait only for the last record of each partition: waiting for a skipped one would time out.
    let last = |partition| written.range(..(partition + 1, 0)).next_back();
    let all_read = async || {
        let entries = ledger.entries();
        let mut ends = (0..PARTITIONS).filter_map(last);
        Ok(ends
            .all(|(position, _)| entries.committed.contains_key(position))
            .then_some(()))
    };
    harness
        .wait("the group has consumed every record", all_read)
        .await?;
    ada.0.should_leave.store(true, Relaxed);
    ada.1.join().await?;

    let entries = ledger.entries();
    let is_shared = entries.assignments.values().all(|parts| {
        let mut seen = BTreeSet::new();
        parts.values().flatten().all(|one| seen.insert(one))
    });
    Ok(vec![
        Assertion::new(
            entries.committed.keys().eq(written.keys()),
            format!(
                "all {} records were processed, including the {orphaned} that Cleo did not commit",
                written.len()
            ),
        ),
        Assertion::new(
            entries.committed.values().all(|times| *times == 1),
            "none was committed twice",
        ),
        Assertion::new(
            is_shared,
            format!(
                "no partition had two consumers in any of {} generations",
                entries.assignments.len()
            ),
        ),
    ])
}

/// Waits until all partitions are assigned to these members, prints the assignment, and lets them consume for a while.
async fn wait_rebalanced(harness: &Harness, ledger: &Ledger, names: &[&str]) -> Result<()> {
    let shared = harness.wait("the group has rebalanced", async || {
        let last = ledger.entries().assignments.clone().pop_last();
        Ok(last.filter(|(_, parts)| {
            parts.keys().eq(names) && parts.values().flatten().count() == PARTITIONS as usize
        }))
    });
    let (generation, parts) = shared.await?;
    let parts: Vec<_> = parts
        .iter()
        .map(|(name, part)| format!("{name} reads {part:?}"))
        .collect();
    harness.say(format!("generation {generation}: {}", parts.join(", ")));
    harness.pause(8).await;
    Ok(())
}
