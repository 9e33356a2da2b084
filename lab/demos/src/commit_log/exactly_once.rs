//! CommitLog demo: an application writes each number to two partitions, and commits its progress in the same transaction. It
//! starts from scratch after every error.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_transactional_batch};
use quorate_kind_clients::commit_log::client::Client;
use rustix::process::Signal;

use super::topic::{
    ClientThread, REQUEST_TIMEOUT, TOPIC, create, described, pod, read_all, wait, wait_in_sync,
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

fn check(error: ErrorCode) -> Result<()> {
    ensure!(error == ErrorCode::NONE, "{error}");
    Ok(())
}

/// One life of the application. It returns `Ok` only when the demo is over.
fn run(client: &mut Client, progress: &Progress) -> Result<()> {
    let partitions = described(client)?
        .pop()
        .context("the topic is missing")?
        .partitions;
    let mut find = |kind| {
        client
            .request_any(
                3,
                &FindCoordinatorRequest {
                    key: NAME.into(),
                    kind,
                    keys: Vec::new(),
                },
            )
            .map(|found| found.broker)
    };
    let (transactions, groups) = (
        find(FindCoordinatorRequest::TRANSACTION)?,
        find(FindCoordinatorRequest::GROUP)?,
    );
    let given = client.request(
        transactions,
        5,
        &InitProducerIdRequest {
            transaction: Some(NAME.into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        },
    )?;
    check(given.error)?;
    let stored = client.request(
        groups,
        7,
        &OffsetFetchRequest {
            group: NAME.into(),
            ..Default::default()
        },
    )?;
    check(stored.error)?;
    let first = stored
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .next()
        .map_or(0, |one| one.offset);
    progress.next.store(first, Relaxed);
    if progress.is_over.load(Relaxed) {
        return Ok(());
    }
    let (mut producer, mut epoch) = (given.producer, given.epoch);
    for number in first.. {
        let text = number.to_string();
        let record = NewRecord {
            timestamp: jiff::Timestamp::now().as_millisecond(),
            key: None,
            value: Some(text.as_bytes()),
        };
        for partition in &partitions {
            let batch = build_transactional_batch(
                &[record],
                ProducerStamp {
                    producer,
                    epoch,
                    sequence: 0,
                },
            );
            let request = ProduceRequest {
                transaction: Some(NAME.into()),
                ..ProduceRequest::single(TOPIC, partition.index, batch, 1000)
            };
            check(
                client
                    .request(partition.leader, 12, &request)?
                    .base_offset()
                    .err()
                    .unwrap_or_default(),
            )?;
        }
        let topics = vec![TxnCommitTopic {
            name: TOPIC.into(),
            partitions: vec![TxnCommitPartition {
                offset: number + 1,
                ..Default::default()
            }],
        }];
        let committed = client.request(
            groups,
            5,
            &TxnOffsetCommitRequest {
                transaction: NAME.into(),
                group: NAME.into(),
                producer,
                epoch,
                topics,
                ..Default::default()
            },
        )?;
        committed
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .try_for_each(|one| check(one.error))?;
        if number == first + TRANSACTIONS_PER_RUN {
            break;
        }
        let ended = client.request(
            transactions,
            5,
            &EndTxnRequest {
                transaction: NAME.into(),
                producer,
                epoch,
                commits: true,
            },
        )?;
        check(ended.error)?;
        (producer, epoch) = (ended.producer, ended.epoch);
    }
    progress.crashes.fetch_add(1, Relaxed);
    anyhow::bail!("the application crashes")
}
