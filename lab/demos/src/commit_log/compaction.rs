//! CommitLog demo: writes a table as a changelog, and rebuilds it from the compacted topic.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_kind_clients::commit_log::producer::Producer;
use rustix::process::Signal;

use super::topic::{
    ClientThread, Leader, REQUEST_TIMEOUT, Record, TOPIC, create, pod, read_all, wait,
    wait_in_sync, wait_next_leader,
};
use crate::harness::{Assertion, Harness};

const KEYS: u32 = 1000;
const BATCH: usize = 500;
/// Changes per round.
const ROUND: usize = 20_000;
/// The uncompacted tail is at most one segment, or as large as the compacted part.
const MAX_REMAINING: usize = ROUND / 2;
const SETTINGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "32768")];

type Table = BTreeMap<Vec<u8>, Vec<u8>>;

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, 1, &SETTINGS).await?;
    harness.say(format!("a compacted topic keeps the latest value of each of {KEYS} keys; one change in ten is a tombstone"));
    let (mut table, mut assertions) = (Table::new(), Vec::new());
    let rounds = if harness.brief { 1 } else { 4 };
    for round in 1..=rounds {
        let changes: Vec<_> = (0..ROUND).map(|_| change()).collect();
        apply(&mut table, changes.clone());
        write(harness, changes).await?;
        harness.say(format!(
            "{} changes are written, and the table has {} rows",
            round * ROUND,
            table.len()
        ));
        if round == 1 || round == rounds {
            assertions.push(rebuilt(harness, &table, wait_in_sync(harness).await?).await?);
        }
        harness.pause(5).await;
    }
    let leader = wait_in_sync(harness).await?;
    harness.say(format!(
        "{}, the leader, is terminated; each replica has compacted independently",
        pod(leader)
    ));
    harness.signal(&pod(leader), Signal::TERM)?;
    assertions.push(rebuilt(harness, &table, wait_next_leader(harness, leader).await?).await?);
    Ok(assertions)
}

fn change() -> Record {
    let key = format!("key {}", fastrand::u32(..KEYS));
    let value = (fastrand::u8(..10) > 0).then(|| fastrand::u64(..).to_string());
    (Some(key.into_bytes()), value.map(String::into_bytes))
}

fn apply(table: &mut Table, changes: impl IntoIterator<Item = Record>) {
    for (key, value) in changes {
        let key = key.unwrap_or_default();
        match value {
            Some(value) => table.insert(key, value),
            None => table.remove(&key),
        };
    }
}

async fn write(harness: &Harness, changes: Vec<Record>) -> Result<()> {
    let work = ClientThread::start(harness, REQUEST_TIMEOUT, move |client| {
        let mut writer = Producer::open(client, TOPIC)?;
        for batch in changes.chunks(BATCH) {
            let entries = batch
                .iter()
                .map(|(key, value)| (key.as_deref(), value.as_deref()));
            writer.write(0, &entries.collect::<Vec<_>>())?;
        }
        Ok(())
    });
    work.await?.join().await
}

/// Waits until the log has shrunk, rebuilds the table from it, and compares that with the expected table.
async fn rebuilt(harness: &Harness, written: &Table, leader: Leader) -> Result<Assertion> {
    let log = wait(harness, "the log has shrunk", |client| {
        Ok(Some(read_all(client)?).filter(|log| log.len() <= MAX_REMAINING))
    });
    let log = log.await?;
    let (left, mut table) = (log.len(), Table::new());
    harness.say(format!("{left} records remain on {}", pod(leader)));
    apply(&mut table, log.into_values());
    let description = format!(
        "{left} records on {} yield the same {} rows as the full changelog",
        pod(leader),
        written.len()
    );
    Ok(Assertion::new(table == *written, description))
}
