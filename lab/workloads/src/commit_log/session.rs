//! One client of the run's topic: its connections, its producer state and its recording.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_kafka::ProducerStamp;
use quorate_kind_clients::commit_log::producer::is_retriable;
use serde_json::Value;

use super::brokers::Brokers;
use super::rskafka_partition::RskafkaPartition;
use super::topic::{Producer, Topic};
use crate::endpoints::Endpoints;
use crate::process::Process;
use crate::request::{Failure, Request, Response};
use crate::retry::Retry;

const MAX_REPLICAS: usize = 3;

pub(crate) struct Session {
    pub topic: Arc<Topic>,
    brokers: Option<Brokers>,
    rskafka: BTreeMap<i32, RskafkaPartition>,
    /// The address of the broker that the last request was for.
    target: Option<String>,
    /// The producer ID and next sequence number for each partition.
    stamps: BTreeMap<i32, ProducerStamp>,
    /// The record that holds a partition's next sequence number, and must be sent again.
    unacknowledged: BTreeMap<i32, u64>,
}

impl Session {
    pub fn new(topic: &Arc<Topic>) -> Self {
        Self {
            topic: topic.clone(),
            brokers: None,
            rskafka: BTreeMap::new(),
            target: None,
            stamps: BTreeMap::new(),
            unacknowledged: BTreeMap::new(),
        }
    }

    pub async fn call<T: Send + 'static>(
        &mut self,
        endpoints: &Endpoints,
        request: impl FnOnce(&mut Brokers) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let mut brokers = match self.brokers.take() {
            Some(brokers) => brokers,
            None => Brokers::new(self.topic.clone(), endpoints)?,
        };
        let (result, mut brokers) =
            tokio::task::spawn_blocking(move || (request(&mut brokers), brokers)).await?;
        self.target = brokers.target.take();
        self.brokers = result.is_ok().then_some(brokers);
        result
    }

    /// Creates the topic. Fails until its partitions and a group coordinator serve requests.
    pub async fn create_topic(&mut self, endpoints: &Endpoints) -> Result<()> {
        let replicas = endpoints.nodes.len().min(MAX_REPLICAS) as i16;
        self.call(endpoints, move |it| it.create_topic(replicas))
            .await?;
        for partition in 0..self.topic.partitions {
            self.fetch(endpoints, partition, 0).await?;
        }
        let committed = self.committed(endpoints, self.topic.name.clone(), 0).await;
        committed
            .context("cannot read a consumer group's offsets")
            .map(drop)
    }

    /// The advertised address of a partition's leader.
    pub async fn leader(&mut self, endpoints: &Endpoints, partition: i32) -> Result<String> {
        self.call(endpoints, move |it| it.leader(partition)).await?;
        Ok(self.target.clone().expect("the lookup selects the leader"))
    }

    /// The caller puts the connection back if its request succeeds.
    async fn take_rskafka(
        &mut self,
        endpoints: &Endpoints,
        partition: i32,
    ) -> Result<RskafkaPartition> {
        let leader = self.leader(endpoints, partition).await?;
        match self.rskafka.remove(&partition) {
            Some(connection) => Ok(connection),
            None => RskafkaPartition::connect(leader, &self.topic, partition).await,
        }
    }

    /// Records an operation under the broker that got its last request.
    pub fn record(
        &mut self,
        process: &Process,
        request: &Request,
        invoked: u64,
        response: Response,
    ) -> Result<Option<Value>> {
        if response.is_err() {
            // The leader may have moved.
            self.brokers = None;
        }
        let endpoints = process.endpoints();
        let node = self
            .target
            .as_deref()
            .map_or("", |address| endpoints.name_of(address));
        process.record(node, request, invoked, response)
    }

    /// Sends a record, and records that as `f`. An idempotent retry is an operation of its own.
    pub async fn send(
        &mut self,
        process: &Process,
        f: &'static str,
        partition: i32,
    ) -> Result<Result<i64, Failure>> {
        let record = self
            .unacknowledged
            .get(&partition)
            .copied()
            .unwrap_or_else(|| self.topic.next_record());
        let invoked = process.now();
        let offset = self.produce(&process.endpoints(), partition, record).await;
        let request = Request::new(f, Some(partition.to_string()), record.into());
        self.record(process, &request, invoked, offset.clone().map(Value::from))?;
        Ok(offset)
    }

    /// Appends a last record, and returns its offset. A final read must reach it: a new leader's
    /// high watermark may lag, so an empty response does not prove the end of the log.
    pub async fn send_end_marker(
        &mut self,
        process: &Process,
        f: &'static str,
        partition: i32,
    ) -> Result<i64> {
        let retry = Retry::start();
        loop {
            let offset = self.send(process, f, partition).await?;
            if let Some(offset) = retry.attempt(async { Ok(offset?) }).await? {
                return Ok(offset);
            }
        }
    }

    async fn produce(
        &mut self,
        endpoints: &Endpoints,
        partition: i32,
        record: u64,
    ) -> Result<i64, Failure> {
        if self.topic.producer == Producer::Rskafka {
            let connection = self
                .take_rskafka(endpoints, partition)
                .await
                .map_err(Failure::fail)?;
            let offset = connection.produce(record).await.map_err(Failure::info)?;
            self.rskafka.insert(partition, connection);
            return Ok(offset);
        }
        self.leader(endpoints, partition)
            .await
            .map_err(Failure::fail)?;
        if self.topic.producer == Producer::Idempotent {
            if !self.stamps.contains_key(&partition) {
                let stamp = self.call(endpoints, Brokers::init_producer_id).await;
                self.stamps.insert(partition, stamp.map_err(Failure::fail)?);
            }
            self.unacknowledged.insert(partition, record);
        }
        let stamp = self
            .stamps
            .get(&partition)
            .copied()
            .unwrap_or(ProducerStamp::NONE);
        let response = self
            .call(endpoints, move |it| it.produce(partition, record, stamp))
            .await;
        let response = response.map_err(Failure::info)?;
        match response {
            Ok(_) => {
                self.stamps
                    .entry(partition)
                    .and_modify(|stamp| stamp.sequence += 1);
                self.unacknowledged.remove(&partition);
            }
            Err(error) if is_retriable(error) => {}
            // Under a new producer ID the same record could be a duplicate, so it is abandoned.
            Err(_) => {
                self.stamps.remove(&partition);
                self.unacknowledged.remove(&partition);
            }
        }
        // A broker may answer even NOT_LEADER_OR_FOLLOWER after it has appended the record.
        response.map_err(Failure::info)
    }

    pub async fn fetch(
        &mut self,
        endpoints: &Endpoints,
        partition: i32,
        offset: i64,
    ) -> Result<Vec<(i64, u64)>, Failure> {
        if self.topic.producer != Producer::Rskafka {
            return self
                .call(endpoints, move |it| it.fetch(partition, offset))
                .await
                .map_err(Failure::fail);
        }
        let connection = self
            .take_rskafka(endpoints, partition)
            .await
            .map_err(Failure::fail)?;
        let records = connection.fetch(offset).await.map_err(Failure::fail)?;
        self.rskafka.insert(partition, connection);
        Ok(records)
    }

    pub async fn commit(
        &mut self,
        endpoints: &Endpoints,
        group: String,
        partition: i32,
        offset: i64,
    ) -> Result<(), Failure> {
        self.call(endpoints, move |it| it.commit(&group, partition, offset))
            .await
            .map_err(Failure::info)
    }

    pub async fn committed(
        &mut self,
        endpoints: &Endpoints,
        group: String,
        partition: i32,
    ) -> Result<i64, Failure> {
        self.call(endpoints, move |it| it.committed(&group, partition))
            .await
            .map_err(Failure::fail)
    }
}
