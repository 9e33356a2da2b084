//! Blocking Kafka requests about the run's topic. None is retried.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_batch};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::fetch::{Cursor, fetch_once, for_each_record};
use quorate_kind_clients::commit_log::tls::TlsConfig;

use super::topic::{Producer, Topic, parse_record};
use crate::endpoints::Endpoints;

/// Connections and cached metadata. They are discarded after any error.
pub(crate) struct Brokers {
    topic: Arc<Topic>,
    pub client: Client,
    leaders: BTreeMap<i32, i32>,
    coordinators: BTreeMap<String, i32>,
    /// The address of the last leader or coordinator that was looked up.
    pub target: Option<String>,
}

fn check(error: ErrorCode) -> Result<()> {
    ensure!(error == ErrorCode::NONE, "{error}");
    Ok(())
}

impl Brokers {
    pub fn new(topic: Arc<Topic>, endpoints: &Endpoints) -> Result<Self> {
        let mut seeds: Vec<_> = endpoints
            .nodes
            .iter()
            .map(|node| node.address.clone())
            .collect();
        // In a fixed order, a partitioned broker could give stale metadata on every attempt.
        fastrand::shuffle(&mut seeds);
        let trust = endpoints
            .trust
            .as_ref()
            .map(|it| TlsConfig::new(&it.pem, Some(it.name.clone())));
        let login = endpoints
            .credentials
            .clone()
            .and_then(|it| Some((it.user?, it.password)));
        let mut client = Client::new(seeds, trust.transpose()?)
            .with_login(login)
            .with_timeout(topic.timeout);
        if let Some(dialer) = &endpoints.dialer {
            client = client.with_dialer(dialer.clone());
        }
        Ok(Self {
            topic,
            client,
            leaders: BTreeMap::new(),
            coordinators: BTreeMap::new(),
            target: None,
        })
    }

    fn timeout_ms(&self) -> i32 {
        self.topic
            .timeout
            .as_millis()
            .try_into()
            .unwrap_or(i32::MAX)
    }

    pub fn create_topic(&mut self, replicas: i16) -> Result<()> {
        let topic = NewTopic {
            name: self.topic.name.clone(),
            partitions: self.topic.partitions,
            replicas,
            ..NewTopic::default()
        };
        let created = self.client.run(self.client.inner.create_topic(topic));
        created.with_context(|| format!("cannot create a topic with {replicas} replicas"))
    }

    fn load_metadata(&mut self) -> Result<()> {
        if self.leaders.is_empty() {
            let topics = self
                .client
                .topics(Some(std::slice::from_ref(&self.topic.name)), false)?;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            self.leaders = partitions.map(|it| (it.index, it.leader)).collect();
        }
        Ok(())
    }

    fn select(&mut self, broker: Option<i32>) -> Option<i32> {
        self.target = Some(self.client.address_of(broker?)?);
        broker
    }

    pub fn leader(&mut self, partition: i32) -> Result<i32> {
        self.load_metadata()?;
        self.select(self.leaders.get(&partition).copied())
            .context("the partition has no leader")
    }

    fn coordinator(&mut self, group: &str) -> Result<i32> {
        self.load_metadata()?;
        if !self.coordinators.contains_key(group) {
            let request = FindCoordinatorRequest {
                key: group.into(),
                ..FindCoordinatorRequest::default()
            };
            let found = self.client.request_any(3, &request)?;
            check(found.error)?;
            self.coordinators.insert(group.into(), found.broker);
        }
        self.select(self.coordinators.get(group).copied())
            .context("the group has no coordinator")
    }

    pub fn init_producer_id(&mut self) -> Result<ProducerStamp> {
        let given = self
            .client
            .request_any(4, &InitProducerIdRequest::default())?;
        check(given.error)?;
        Ok(ProducerStamp {
            producer: given.producer,
            epoch: given.epoch,
            sequence: 0,
        })
    }

    /// Returns the broker's response: the offset or an error code.
    pub fn produce(
        &mut self,
        partition: i32,
        record: u64,
        stamp: ProducerStamp,
    ) -> Result<Result<i64, ErrorCode>> {
        let (timestamp, value) = (Timestamp::now().as_millisecond(), record.to_string());
        let batch = build_batch(
            &[NewRecord {
                timestamp,
                key: None,
                value: Some(value.as_bytes()),
            }],
            stamp,
        );
        let mut request =
            ProduceRequest::single(&self.topic.name, partition, batch, self.timeout_ms());
        if self.topic.producer == Producer::LeaderOnly {
            request.acks = 1;
        }
        let leader = self.leader(partition)?;
        Ok(self.client.request(leader, 9, &request)?.base_offset())
    }

    /// The offsets and records from `offset` on. It does not wait for new ones.
    pub fn fetch(&mut self, partition: i32, offset: i64) -> Result<Vec<(i64, u64)>> {
        let leader = self.leader(partition)?;
        let cursor = Cursor::at(&self.topic.name, partition, leader, offset);
        let mut records = Vec::new();
        // Every batch has one record, so none may begin before the offset.
        fetch_once(&mut self.client, &mut [cursor], 0, |_, batch| {
            for_each_record(batch, |record| {
                records.push((record.offset, parse_record(record.value)));
                Ok(())
            })
        })?;
        Ok(records)
    }

    pub fn commit(&mut self, group: &str, index: i32, offset: i64) -> Result<()> {
        let partitions = vec![CommitPartition {
            index,
            offset,
            ..CommitPartition::default()
        }];
        let request = OffsetCommitRequest {
            group: group.into(),
            topics: vec![CommitTopic {
                name: self.topic.name.clone(),
                partitions,
            }],
            ..OffsetCommitRequest::default()
        };
        let coordinator = self.coordinator(group)?;
        let topics = self.client.request(coordinator, 6, &request)?.topics;
        let found = topics.first().and_then(|topic| topic.partitions.first());
        check(found.context("the response has no partition")?.error)
    }

    /// The group's committed offset, or 0 if it has none.
    pub fn committed(&mut self, group: &str, partition: i32) -> Result<i64> {
        let topic = TopicPartitions {
            name: self.topic.name.clone(),
            partitions: vec![partition],
        };
        let request = OffsetFetchRequest {
            group: group.into(),
            topics: Some(vec![topic]),
            ..OffsetFetchRequest::default()
        };
        let coordinator = self.coordinator(group)?;
        let response = self.client.request(coordinator, 7, &request)?;
        check(response.error)?;
        let found = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first());
        let found = found.context("the response has no partition")?;
        check(found.error).map(|()| found.offset.max(0))
    }
}
