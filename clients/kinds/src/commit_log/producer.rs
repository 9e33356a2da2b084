//! An idempotent producer, which writes each batch once even if brokers fail.

use anyhow::{Context, Result};
use jiff::Timestamp;
use quorate_kafka::NewRecord;
use quorate_kafka_client as sans_io;
pub use quorate_kafka_client::is_retriable;

use super::client::Client;

/// Key and value. A record without a value is a tombstone.
pub type Entry<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// A producer of one topic.
pub struct Producer<'a> {
    client: &'a mut Client,
    topic: String,
    partitions: usize,
    inner: sans_io::Producer,
}

impl<'a> Producer<'a> {
    /// Finds the partition leaders and obtains a producer ID.
    pub fn open(client: &'a mut Client, topic: &str) -> Result<Self> {
        let partitions = retry(client, topic, |it| it.run(it.inner.topic(topic, true)))?
            .partitions
            .len();
        let inner = retry(client, topic, |it| {
            it.run(sans_io::Producer::idempotent(&it.inner))
        })?;
        Ok(Self {
            client,
            topic: topic.into(),
            partitions,
            inner,
        })
    }

    /// The number of partitions of the topic.
    pub fn partitions(&self) -> usize {
        self.partitions
    }

    /// Produces one batch, and returns its base offset.
    pub fn write(&mut self, partition: usize, records: &[Entry<'_>]) -> Result<i64> {
        let timestamp = Timestamp::now().as_millisecond();
        let records: Vec<_> = records
            .iter()
            .map(|&(key, value)| {
                (
                    NewRecord {
                        timestamp,
                        key,
                        value,
                    },
                    &[][..],
                )
            })
            .collect();
        let mut batch = [self
            .inner
            .batch((self.topic.clone(), partition as i32), &records)];
        retry(self.client, &self.topic, |it| {
            it.run(self.inner.send(&mut batch))
        })?;
        Ok(batch[0].base_offset.expect("it is acknowledged"))
    }
}

/// Unlike a reader, a producer also waits for brokers that start and for a topic that is created.
fn retry<T>(
    client: &mut Client,
    topic: &str,
    step: impl FnMut(&mut Client) -> Result<T>,
) -> Result<T> {
    client
        .retry_if(|_, _| true, step)
        .with_context(|| format!("cannot produce to topic {topic}"))
}
