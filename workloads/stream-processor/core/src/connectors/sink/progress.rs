//! The progress topic, which records the last epoch that each sink shard has published.
//!
//! It is compacted, and has a partition per shard, so that no shard waits for another's open
//! transaction. A key is `TRANSACTIONAL_ID/GENERATION`, and its value is the epoch in decimal.

use quorate_kafka::apis::{ConfigEntry, NewTopic};
use quorate_kafka::{ErrorCode, NewRecord, READ_COMMITTED};
use quorate_kafka_client::{Client, Error, FetchOptions, Partition, Producer, Result, StartOffset};

use crate::connectors::config::stable_hash;
use crate::connectors::snapshot::Destination;
use crate::planted::planted;

/// Number of sink shards. Transactional IDs and checkpoints depend on it.
pub const SINK_SHARDS: u32 = 8;
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;
/// How many of the latest offsets are searched before the whole partition is.
const TAIL_OFFSETS: i64 = 256;
const MAX_BATCH_BYTES: usize = 1 << 20;

/// A shard's transactional producer, and the place of its progress record.
pub(super) struct Session {
    pub producer: Producer,
    pub partition: Partition,
    pub key: String,
}

/// Fences the shard's earlier writers, then reads the last epoch that they published, or 0.
pub(super) async fn recover(
    client: &Client,
    destination: &Destination,
    shard: u32,
) -> Result<(Session, u64)> {
    let partition = find_partition(client, format!("{}.progress", destination.job), shard).await?;
    let mut id = transactional_id(destination, shard);
    let key = format!("{id}/{}", destination.generation);
    if planted!(SinkNotFenced) {
        id += &client.reactor().now().to_string();
    }
    let timeout = destination
        .transaction_timeout_ms
        .unwrap_or(TRANSACTION_TIMEOUT_MS);
    let producer = Producer::transactional(client, &id, timeout).await?;
    let end = find_end(client, &partition).await?;
    let start = client
        .positions(
            &partition.0,
            &[partition.1],
            &StartOffset::Earliest,
            READ_COMMITTED,
        )
        .await?[&partition.1]
        .next;
    let tail = start.max(end - TAIL_OFFSETS);
    let mut epoch = last_epoch(client, &partition, &key, tail, end).await?;
    if epoch.is_none() {
        epoch = last_epoch(client, &partition, &key, start, tail).await?;
    }
    if planted!(ProgressIgnored) {
        epoch = None;
    }
    Ok((
        Session {
            producer,
            partition,
            key,
        },
        epoch.unwrap_or(0),
    ))
}

/// The hash separates destinations that reach the same cluster, which would fence each other.
fn transactional_id(destination: &Destination, shard: u32) -> String {
    let prefix = destination
        .transactional_id_prefix
        .as_ref()
        .map_or(String::new(), |it| format!("{it}-"));
    let timeout = destination.transaction_timeout_ms.unwrap_or(-1);
    let hash = stable_hash(&format!("{}/{timeout}", destination.brokers));
    format!("{prefix}{}-{hash:08x}-{shard}", destination.job)
}

async fn find_partition(client: &Client, name: String, shard: u32) -> Result<Partition> {
    let mut leaders = client.leaders(&name, false).await;
    if leaders
        .as_ref()
        .is_err_and(|error| error.has_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
    {
        // Compaction skips the active segment, which by default lasts a week.
        let settings =
            [("cleanup.policy", "compact"), ("segment.ms", "14400000")].map(|(name, value)| {
                ConfigEntry {
                    name: name.into(),
                    value: Some(value.into()),
                }
            });
        let topic = NewTopic {
            name: name.clone(),
            partitions: SINK_SHARDS as i32,
            // A cluster that is starting may show fewer brokers, so its default applies then.
            replicas: if client.brokers().len() >= 3 { 3 } else { -1 },
            assignments: Vec::new(),
            settings: settings.into(),
        };
        client.create_topic(topic).await?;
        leaders = client.leaders(&name, false).await;
    }
    if leaders?.len() < SINK_SHARDS as usize {
        return Err(Error::Fatal(format!(
            "topic {name} needs {SINK_SHARDS} partitions and cleanup.policy=compact"
        )));
    }
    Ok((name, shard as i32))
}

/// An offset after every committed record, found by appending one. `ListOffsets` would not do: a
/// deposed leader answers it with a stale high watermark.
async fn find_end(client: &Client, partition: &Partition) -> Result<i64> {
    let mut producer = Producer::idempotent(client).await?;
    let record = NewRecord {
        timestamp: client.reactor().now(),
        key: Some(b"recovery"),
        value: Some(b""),
    };
    let mut batch = [producer.batch(partition.clone(), &[(record, &[])])];
    producer.send(&mut batch).await?;
    Ok(batch[0].base_offset.expect("it is acknowledged"))
}

/// The key's last value from `next` up to at least `end`.
async fn last_epoch(
    client: &Client,
    partition: &Partition,
    key: &str,
    mut next: i64,
    end: i64,
) -> Result<Option<u64>> {
    let (topic, index) = partition;
    let malformed = || {
        Error::Fatal(format!(
            "partition {index} of {topic} has a malformed record"
        ))
    };
    let options = FetchOptions {
        wait_ms: 1000,
        ..FetchOptions::default()
    };
    let mut value = None;
    while next < end {
        let (leader, from) = (client.leader(topic, *index).await?, next);
        for (_, fetched) in client
            .fetch(leader, &[(partition.clone(), next)], options)
            .await?
        {
            for batch in fetched?.batches {
                let is_readable = batch.batch().for_each_record(MAX_BATCH_BYTES, |record, _| {
                    if record.key == Some(key.as_bytes()) {
                        value = record.value.map(|it| String::from_utf8_lossy(it).parse());
                    }
                });
                next = is_readable
                    .then(|| batch.next_offset())
                    .ok_or_else(malformed)?;
            }
        }
        if next <= from {
            return Err(Error::Unavailable(format!(
                "partition {index} of {topic} has an open transaction"
            )));
        }
    }
    value.transpose().map_err(|_| malformed())
}
