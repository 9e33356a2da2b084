//! CommitLog demo: an application writes each number to two partitions, and commits its progress in the same transaction. It
//! starts from scratch after every error.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Result;
use quorate_kafka::NewRecord;
use quorate_kafka_client::Producer;
use quorate_kind_clients::commit_log::client::Client;
use rustix::process::Signal;

use super::topic::{
    ClientThread, REQUEST_TIMEOUT, TOPIC, create, pod, read_all, wait, wait_in_sync,
    wait_next_leader,
};
use crate::harness::{Assertion, Harness};

/// The transactional id and the group id.
const NAME: &str = "application";
const TRANSACTIONS_PER_RUN: i64 = 20;

#[derive(Default)]
struct Progress {
    next: AtomicI64,
    crashes: AtomicI64,
    is_over: AtomicBool,
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    create(harness, 2, &[]).await?;
    harness.say("an application writes each number to two partitions and commits its progress, all in one transaction");
    harness.say(format!(
        "after every {TRANSACTIONS_PER_RUN} transactions it crashes just before a commit"
    ));
    let progress = Arc::<Progress>::default();
    let shared = Arc::clone(&progress);
    let application = ClientThread::start(harness, REQUEST_TIMEOUT, move |client| {
        while run(client, &shared).is_err() {
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    })
    .await?;
    let advance = async || {
        let wanted = progress.next.load(Relaxed) + 3 * TRANSACTIONS_PER_RUN;
        harness
            .wait("transactions are committed", async || {
                Ok((progress.next.load(Relaxed) >= wanted).then_some(()))
            })
            .await
    };
    for _ in 0..if harness.brief { 1 } else { 3 } {
        advance().await?;
        harness.pause(10).await;
        let leader = wait_in_sync(harness).await?;
        harness.say(format!(
            "{} is killed at number {}",
            pod(leader),
            progress.next.load(Relaxed)
        ));
        harness.signal(&pod(leader), Signal::KILL)?;
        wait_next_leader(harness, leader).await?;
    }
    advance().await?;
    progress.is_over.store(true, Relaxed);
    application.join().await?;
    let read = wait(harness, "all is read", |client| read_all(client).map(Some)).await?;
    let (count, crashes) = (progress.next.load(Relaxed), progress.crashes.load(Relaxed));
    let verdicts = [0, 1].map(|partition| {
        let values = read
            .range((partition, 0)..(partition + 1, 0))
            .map(|(_, (_, value))| value.clone());
        let is_exact = values.eq((0..count).map(|number| Some(number.to_string().into_bytes())));
        Assertion::new(
            is_exact,
            format!(
                "partition {partition} shows each of {count} numbers once, after {crashes} crashes"
            ),
        )
    });
    Ok(verdicts.into())
}

/// One life of the application. It returns `Ok` only when the demo is over.
fn run(client: &mut Client, progress: &Progress) -> Result<()> {
    client.inner.invalidate();
    let mut producer = client.run(Producer::transactional(&client.inner, NAME, 60_000))?;
    let stored = client.run(client.inner.committed_offsets(NAME))?;
    let first = stored.into_values().next().unwrap_or(0);
    progress.next.store(first, Relaxed);
    if progress.is_over.load(Relaxed) {
        return Ok(());
    }
    for number in first.. {
        let text = number.to_string();
        let record = NewRecord {
            timestamp: jiff::Timestamp::now().as_millisecond(),
            key: None,
            value: Some(text.as_bytes()),
        };
        let records = [0, 1].map(|index| ((TOPIC.to_owned(), index), vec![(record, &[][..])]));
        client.run(producer.write(&records.into()))?;
        client.run(producer.send_offset(NAME, (TOPIC.into(), 0), number + 1))?;
        if number == first + TRANSACTIONS_PER_RUN {
            break;
        }
        client.run(producer.commit())?;
    }
    progress.crashes.fetch_add(1, Relaxed);
    anyhow::bail!("the application crashes")
}
