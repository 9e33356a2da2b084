//! The topic of the CommitLog demos, and helpers that run blocking Kafka clients in the background.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_kafka::apis::*;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::endpoints;
use quorate_kind_clients::commit_log::fetch::{
    Cursor, MAX_DECOMPRESSED_BYTES, fetch_once, start_cursors,
};
use tokio::sync::oneshot;

use crate::harness::Harness;

pub const TOPIC: &str = "shown";
const BROKERS: usize = 3;
/// A paused broker still accepts connections, so clients need a short timeout.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A partition and an offset in it.
pub type RecordPosition = (i32, i64);
/// Key and value.
pub type Record = (Option<Vec<u8>>, Option<Vec<u8>>);

/// A client on a detached thread, which does not delay the program's exit.
pub struct ClientThread<T>(oneshot::Receiver<Result<T>>);

impl<T: Send + 'static> ClientThread<T> {
    pub async fn start(
        harness: &Harness,
        timeout: Duration,
        work: impl FnOnce(&mut Client) -> Result<T> + Send + 'static,
    ) -> Result<Self> {
        let addresses = endpoints(&harness.resource().await?)?;
        let (done, result) = oneshot::channel();
        std::thread::spawn(move || {
            let _ = done.send(work(
                &mut Client::new(addresses, None).with_timeout(timeout),
            ));
        });
        Ok(Self(result))
    }

    pub async fn join(self) -> Result<T> {
        self.0.await.context("a client panicked")?
    }
}

/// Polls the brokers until the closure returns a value.
pub async fn wait<T: Send + 'static>(
    harness: &Harness,
    what: &str,
    query: impl Fn(&mut Client) -> Result<Option<T>> + Clone + Send + 'static,
) -> Result<T> {
    let attempt = async || {
        ClientThread::start(harness, REQUEST_TIMEOUT, query.clone())
            .await?
            .join()
            .await
    };
    harness.wait(what, attempt).await
}

/// Creates the topic with these settings.
pub async fn create(harness: &Harness, partitions: i32, settings: &[(&str, &str)]) -> Result<()> {
    let settings = settings.iter().map(|(name, value)| ConfigEntry {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    });
    let topic = NewTopic {
        name: TOPIC.into(),
        partitions,
        replicas: BROKERS as i16,
        settings: settings.collect(),
        ..NewTopic::default()
    };
    let create = move |it: &mut Client| it.run(it.inner.create_topic(topic.clone())).map(Some);
    wait(harness, "the topic is created", create).await
}

/// The topic's metadata.
pub fn described(client: &mut Client) -> Result<Vec<MetadataTopic>> {
    client.topics(Some(&[TOPIC.to_owned()]), false)
}

fn first_partition(client: &mut Client) -> Result<MetadataPartition> {
    let topics = described(client)?.into_iter();
    let mut partitions = topics.flat_map(|topic| topic.partitions);
    partitions.next().context("it has no partition")
}

/// The leader of the first partition, and its epoch.
#[derive(Clone, Copy)]
pub struct Leader {
    pub broker: i32,
    pub epoch: i32,
}

async fn wait_for_leader(
    harness: &Harness,
    what: &str,
    predicate: impl Fn(&MetadataPartition) -> bool + Clone + Send + 'static,
) -> Result<Leader> {
    wait(harness, what, move |client| {
        let first = first_partition(client)?;
        let (broker, epoch) = (first.leader, first.leader_epoch);
        Ok((broker >= 0 && predicate(&first)).then_some(Leader { broker, epoch }))
    })
    .await
}

/// Waits until all brokers are in the first partition's ISR.
pub async fn wait_in_sync(harness: &Harness) -> Result<Leader> {
    let have_all = |first: &MetadataPartition| first.isr.len() == BROKERS;
    wait_for_leader(harness, "all replicas are in sync", have_all).await
}

/// Waits for a later leader epoch. A broker that restarts before its session expires may be the leader again.
pub async fn wait_next_leader(harness: &Harness, old: Leader) -> Result<Leader> {
    let is_later = move |first: &MetadataPartition| first.leader_epoch > old.epoch;
    wait_for_leader(harness, "a new leader is elected", is_later).await
}

/// The leader's pod name.
pub fn pod(leader: Leader) -> String {
    format!("demo-clg-{}", leader.broker)
}

/// A cursor at the start of each partition.
pub fn beginnings(client: &mut Client) -> Result<Vec<Cursor>> {
    let topics = described(client)?;
    start_cursors(client, &topics)
}

/// Fetches the next records of these partitions, with a short wait.
pub fn read_next(
    client: &mut Client,
    cursors: &mut [Cursor],
) -> Result<BTreeMap<RecordPosition, Record>> {
    let mut records = BTreeMap::new();
    fetch_once(client, cursors, 50, |cursor, batch| {
        let is_read = batch.for_each_record(MAX_DECOMPRESSED_BYTES, |record, _| {
            if record.offset >= cursor.next {
                let owned = |part: Option<&[u8]>| part.map(<[u8]>::to_vec);
                let position = (cursor.index, record.offset);
                records.insert(position, (owned(record.key), owned(record.value)));
            }
        });
        ensure!(is_read, "a batch cannot be read");
        Ok(())
    })?;
    Ok(records)
}

/// Reads the whole topic.
pub fn read_all(client: &mut Client) -> Result<BTreeMap<RecordPosition, Record>> {
    let (mut cursors, mut records) = (beginnings(client)?, BTreeMap::new());
    while cursors.iter().any(|cursor| cursor.next < cursor.end) {
        records.extend(read_next(client, &mut cursors)?);
    }
    Ok(records)
}
