//! What fake brokers share: topics, group offsets and the transaction coordinator.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::apis::*;
use quorate_kafka::{Batch, ErrorCode, Marker};

use super::log::Log;
use crate::client::Partition;
use crate::offsets::Offsets;

#[derive(Clone, Default)]
pub(super) struct State {
    pub now: i64,
    pub live_brokers: BTreeSet<i32>,
    pub leader_epoch: i32,
    /// The ID and the partitions of each topic.
    pub topics: BTreeMap<String, (u128, Vec<Log>)>,
    /// The `cleanup.policy` of the topics that have set one.
    pub cleanup_policies: BTreeMap<String, String>,
    pub groups: BTreeMap<String, Offsets>,
    pub transactions: BTreeMap<String, Transaction>,
    last_id: i64,
}

#[derive(Clone, Default)]
pub(super) struct Transaction {
    producer: i64,
    epoch: i16,
    timeout_ms: i32,
    partitions: BTreeSet<Partition>,
    /// When the markers of the open transaction are written, and whether they commit it.
    outcome: Option<(i64, bool)>,
    /// Whether `EndTxn` has decided the outcome.
    is_ending: bool,
}

impl State {
    /// The leader of a partition index. Coordinators are the leader of index 0.
    pub fn leader(&self, index: i32) -> i32 {
        self.live_brokers
            .iter()
            .cycle()
            .nth(index as usize)
            .copied()
            .unwrap_or(-1)
    }

    pub fn create_topic(&mut self, name: &str, partitions: usize) {
        self.last_id += 1;
        let (_, logs) = self
            .topics
            .entry(name.into())
            .or_insert((self.last_id as u128, Vec::new()));
        logs.resize_with(partitions.max(logs.len()), Log::default);
    }

    pub fn cleanup_policy(&self, topic: &str) -> Option<&str> {
        self.topics.get(topic)?;
        Some(self.cleanup_policies.get(topic).map_or("delete", |it| it))
    }

    pub fn log(&mut self, topic: &str, index: i32) -> Option<&mut Log> {
        self.topics.get_mut(topic)?.1.get_mut(index as usize)
    }

    pub fn led_log(&mut self, broker: i32, topic: &str, index: i32) -> Result<&mut Log, ErrorCode> {
        if self.leader(index) != broker {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        self.log(topic, index)
            .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    }

    /// Writes the markers of transactions that have ended or timed out by `time`.
    pub fn complete_transactions(&mut self, time: i64) {
        for transaction in self.transactions.values_mut() {
            let Some((_, commits)) = transaction.outcome.take_if(|(due, _)| *due <= time) else {
                continue;
            };
            // An abort that the producer did not ask for fences it.
            if !std::mem::take(&mut transaction.is_ending) {
                transaction.epoch += 1;
            }
            let marker = Marker {
                producer: transaction.producer,
                epoch: transaction.epoch,
                commits,
                coordinator_epoch: 0,
            };
            for (topic, index) in std::mem::take(&mut transaction.partitions) {
                if let Some((_, logs)) = self.topics.get_mut(&topic) {
                    logs[index as usize].end_transaction(marker);
                }
            }
        }
    }

    pub fn init_producer(
        &mut self,
        request: InitProducerIdRequest,
    ) -> Result<(i64, i16), ErrorCode> {
        self.last_id += 1;
        let Some(id) = request.transaction else {
            return Ok((self.last_id, 0));
        };
        let fresh = Transaction {
            producer: self.last_id,
            ..Transaction::default()
        };
        let transaction = self.transactions.entry(id).or_insert(fresh);
        if let Some((due, _)) = &mut transaction.outcome {
            *due = self.now;
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }
        transaction.epoch += 1;
        transaction.timeout_ms = request.transaction_timeout_ms;
        Ok((transaction.producer, transaction.epoch))
    }

    fn transaction(
        &mut self,
        id: &str,
        producer: i64,
        epoch: i16,
    ) -> Result<&mut Transaction, ErrorCode> {
        match self
            .transactions
            .get_mut(id)
            .filter(|it| it.producer == producer)
        {
            None => Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING),
            Some(it) if it.epoch != epoch => Err(ErrorCode::PRODUCER_FENCED),
            Some(it) if it.is_ending => Err(ErrorCode::CONCURRENT_TRANSACTIONS),
            Some(it) => Ok(it),
        }
    }

    pub fn add_partitions(&mut self, request: &AddPartitionsToTxnRequest) -> Result<(), ErrorCode> {
        let now = self.now;
        let transaction =
            self.transaction(&request.transaction, request.producer, request.epoch)?;
        transaction
            .outcome
            .get_or_insert((now + i64::from(transaction.timeout_ms), false));
        for topic in &request.topics {
            transaction.partitions.extend(
                topic
                    .partitions
                    .iter()
                    .map(|index| (topic.name.clone(), *index)),
            );
        }
        Ok(())
    }

    pub fn end_transaction(&mut self, request: &EndTxnRequest) -> Result<(), ErrorCode> {
        let now = self.now;
        let transaction =
            self.transaction(&request.transaction, request.producer, request.epoch)?;
        *transaction
            .outcome
            .as_mut()
            .ok_or(ErrorCode::INVALID_TXN_STATE)? = (now, request.commits);
        transaction.is_ending = true;
        Ok(())
    }

    pub fn produce(
        &mut self,
        broker: i32,
        id: Option<&str>,
        topic: &str,
        partition: &ProducePartition,
    ) -> Result<i64, ErrorCode> {
        let batch =
            Batch::parse(partition.records.as_deref().expect("records")).expect("a valid batch");
        assert!(batch.is_well_formed() && batch.header.is_transactional() == id.is_some());
        if batch.bytes.len() > 1 << 20 {
            return Err(ErrorCode::MESSAGE_TOO_LARGE);
        }
        if let Some(id) = id {
            let transaction =
                self.transaction(id, batch.header.producer_id, batch.header.producer_epoch)?;
            if !transaction
                .partitions
                .contains(&(topic.into(), partition.index))
            {
                return Err(ErrorCode::INVALID_TXN_STATE);
            }
        }
        self.led_log(broker, topic, partition.index)?
            .produce(&batch)
    }
}
