//! Produces and fetches with rskafka, without its retries. It is not idempotent, so a hidden retry
//! would write a duplicate that the checker blames on the broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::record::Record;
use tokio::sync::Notify;
use tokio::time::timeout;
use tracing::instrument::WithSubscriber;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::layer::{self, Layer, SubscriberExt};

use super::topic::{Topic, parse_record};

const MAX_FETCH_BYTES: i32 = 1 << 20;

/// A connection to a partition's leader. It must be discarded after an error.
pub(super) struct RskafkaPartition {
    client: PartitionClient,
    timeout: Duration,
    throttled: Arc<Notify>,
    subscriber: Dispatch,
}

/// rskafka repeats a throttled request whatever its deadline, although the broker has appended the
/// record. Its log event is the only sign of that.
struct ThrottleListener(Arc<Notify>);

impl<S: Subscriber> Layer<S> for ThrottleListener {
    fn on_event(&self, event: &Event<'_>, _: layer::Context<'_, S>) {
        if event.fields().any(|field| field.name() == "throttle") {
            self.0.notify_one();
        }
    }
}

impl RskafkaPartition {
    pub async fn connect(address: String, topic: &Topic, partition: i32) -> Result<Self> {
        let no_retries = BackoffConfig {
            deadline: Some(Duration::ZERO),
            ..BackoffConfig::default()
        };
        let connecting = async {
            let client = ClientBuilder::new(vec![address])
                .backoff_config(no_retries)
                .build()
                .await?;
            client
                .partition_client(topic.name.clone(), partition, UnknownTopicHandling::Error)
                .await
        };
        let client = timeout(topic.timeout, connecting).await??;
        let throttled = Arc::new(Notify::new());
        let subscriber = tracing_subscriber::registry().with(ThrottleListener(throttled.clone()));
        Ok(Self {
            client,
            timeout: topic.timeout,
            throttled,
            subscriber: subscriber.into(),
        })
    }

    pub async fn produce(&self, record: u64) -> Result<i64> {
        let now = DateTime::from_timestamp_millis(Timestamp::now().as_millisecond());
        let record = Record {
            key: None,
            value: Some(record.to_string().into()),
            headers: BTreeMap::new(),
            timestamp: now.context("the clock is out of range")?,
        };
        let producing = self
            .client
            .produce(vec![record], Compression::NoCompression);
        let producing = timeout(self.timeout, producing).with_subscriber(self.subscriber.clone());
        tokio::select! {
            biased;
            () = self.throttled.notified() => bail!("the broker throttled the request"),
            offsets = producing => offsets??.pop().context("the response has no offset"),
        }
    }

    pub async fn fetch(&self, offset: i64) -> Result<Vec<(i64, u64)>> {
        let fetching = self.client.fetch_records(offset, 1..MAX_FETCH_BYTES, 0);
        let (records, _) = timeout(self.timeout, fetching).await??;
        Ok(records
            .iter()
            .map(|it| (it.offset, parse_record(it.record.value.as_deref())))
            .collect())
    }
}
