//! An idempotent producer, with optional transactions.
//!
//! A transactional producer never resends a request whose outcome is unknown: a delayed copy of
//! `EndTxn` could commit part of the next transaction. After an error, initialize a new producer.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_batch_with_headers};

use crate::backoff::Backoff;
use crate::client::{Client, Partition, by_topic};
use crate::error::{Error, Result, check, check_partition};
use crate::task::{Task, join_all};

/// Well below the default `max.message.bytes`. A larger record gets a batch of its own.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// The size from which a round of requests takes no further batch.
const MAX_ROUND_BYTES: usize = 8 << 20;
/// An upper bound on a record's encoding without its key and value.
const RECORD_OVERHEAD: usize = 32;

/// A record and its encoded headers, which may be empty.
pub type ProducerRecord<'a> = (NewRecord<'a>, &'a [u8]);

/// A producer ID and its sequence numbers.
pub struct Producer {
    client: Client,
    id: i64,
    epoch: i16,
    sequences: BTreeMap<Partition, i32>,
    transaction: Option<Transaction>,
}

struct Transaction {
    id: String,
    coordinator: String,
    partitions: BTreeSet<Partition>,
}

/// A batch with its sequence number, which the broker writes once however often it is sent.
pub struct ProducerBatch {
    partition: Partition,
    bytes: Bytes,
    /// The offset of its first record, once it is acknowledged.
    pub base_offset: Option<i64>,
}

impl Producer {
    /// Obtains a producer ID.
    pub async fn idempotent(client: &Client) -> Result<Self> {
        let given = client
            .request_any(4, &InitProducerIdRequest::default())
            .await?;
        check(given.error, "cannot obtain", "a producer ID")?;
        Ok(Self::new(client, &given, None))
    }

    /// Fences the earlier producers of a transactional ID, and waits until their transaction ends.
    pub async fn transactional(client: &Client, id: &str, timeout_ms: i32) -> Result<Self> {
        let coordinator = client
            .coordinator(FindCoordinatorRequest::TRANSACTION, id)
            .await?;
        let request = InitProducerIdRequest {
            transaction: Some(id.into()),
            transaction_timeout_ms: timeout_ms,
            ..InitProducerIdRequest::default()
        };
        let mut backoff = Backoff::default();
        loop {
            let given = client.request_at(&coordinator, 4, &request).await?;
            if is_accepted(client, id, given.error, &mut backoff).await? {
                let transaction = Transaction {
                    id: id.into(),
                    coordinator,
                    partitions: BTreeSet::new(),
                };
                return Ok(Self::new(client, &given, Some(transaction)));
            }
        }
    }

    fn new(
        client: &Client,
        given: &InitProducerIdResponse,
        transaction: Option<Transaction>,
    ) -> Self {
        Self {
            client: client.clone(),
            id: given.producer,
            epoch: given.epoch,
            sequences: BTreeMap::new(),
            transaction,
        }
    }

    /// Encodes a partition's next batch. The previous one must have been acknowledged.
    pub fn batch(&mut self, partition: Partition, records: &[ProducerRecord<'_>]) -> ProducerBatch {
        let next = self.sequences.entry(partition.clone()).or_default();
        let stamp = ProducerStamp {
            producer: self.id,
            epoch: self.epoch,
            sequence: *next,
        };
        // Sequence numbers wrap to 0.
        *next = next.wrapping_add(records.len() as i32) & i32::MAX;
        let bytes = build_batch_with_headers(records, stamp, self.transaction.is_some());
        ProducerBatch {
            partition,
            bytes: bytes.into(),
            base_offset: None,
        }
    }

    /// Sends the unacknowledged batches once, with one request per leader.
    pub async fn send(&self, batches: &mut [ProducerBatch]) -> Result<()> {
        let mut by_leader = BTreeMap::<i32, Vec<&mut ProducerBatch>>::new();
        for batch in batches {
            if batch.base_offset.is_none() {
                let leader = self
                    .client
                    .leader(&batch.partition.0, batch.partition.1)
                    .await?;
                by_leader.entry(leader).or_default().push(batch);
            }
        }
        let mut requests = Vec::new();
        for (leader, batches) in by_leader {
            requests.push(Task::new(self.send_to(leader, batches)));
        }
        let result: Result<()> = join_all(requests).await.into_iter().collect();
        result.inspect_err(|_| self.client.invalidate())
    }

    async fn send_to(&self, leader: i32, batches: Vec<&mut ProducerBatch>) -> Result<()> {
        let response = self
            .client
            .request(leader, 9, &self.request(&batches))
            .await?;
        for batch in batches {
            let (name, index) = &batch.partition;
            let topics = response.topics.iter().filter(|it| it.name == *name);
            let result = topics
                .flat_map(|it| &it.partitions)
                .find(|it| it.index == *index);
            let result = result.ok_or_else(|| {
                Error::Fatal(format!("the response omits partition {index} of {name}"))
            })?;
            check_partition(result.error, name, *index)?;
            batch.base_offset = Some(result.base_offset);
        }
        Ok(())
    }

    fn request(&self, batches: &[&mut ProducerBatch]) -> ProduceRequest {
        let partitions = batches.iter().map(|batch| {
            let (index, records) = (batch.partition.1, Some(batch.bytes.clone()));
            (
                batch.partition.0.as_str(),
                ProducePartition { index, records },
            )
        });
        ProduceRequest {
            transaction: self.transaction.as_ref().map(|it| it.id.clone()),
            acks: -1,
            timeout_ms: self.client.broker_timeout_ms(),
            topics: by_topic(partitions)
                .map(|(name, partitions)| ProduceTopic { name, partitions })
                .collect(),
        }
    }

    /// Writes any number of records, in order within each partition. Outside a transaction it
    /// retries through a leader election. After an error the producer must be discarded.
    pub async fn write(
        &mut self,
        records: &BTreeMap<Partition, Vec<ProducerRecord<'_>>>,
    ) -> Result<()> {
        self.add_partitions(records.keys().cloned().collect())
            .await?;
        let mut unsent: Vec<_> = records
            .iter()
            .map(|(id, records)| (id, &records[..]))
            .collect();
        loop {
            let (mut batches, mut bytes) = (Vec::new(), 0);
            for (partition, rest) in &mut unsent {
                if !rest.is_empty() && bytes < MAX_ROUND_BYTES {
                    let batch = self.batch((*partition).clone(), take_batch(rest));
                    bytes += batch.bytes.len();
                    batches.push(batch);
                }
            }
            if batches.is_empty() {
                return Ok(());
            }
            let mut backoff = Backoff::default();
            while let Err(error) = self.send(&mut batches).await {
                if self.transaction.is_some() {
                    return Err(error);
                }
                backoff.retry(self.client.reactor(), error).await?;
            }
        }
    }

    async fn add_partitions(&mut self, partitions: BTreeSet<Partition>) -> Result<()> {
        let Some(transaction) = &mut self.transaction else {
            return Ok(());
        };
        if partitions.is_subset(&transaction.partitions) {
            return Ok(());
        }
        let request = AddPartitionsToTxnRequest {
            transaction: transaction.id.clone(),
            producer: self.id,
            epoch: self.epoch,
            topics: by_topic(
                partitions
                    .iter()
                    .map(|(topic, index)| (topic.as_str(), *index)),
            )
            .map(|(name, partitions)| TopicPartitions { name, partitions })
            .collect(),
        };
        let mut backoff = Backoff::default();
        loop {
            let response = self
                .client
                .request_at(&transaction.coordinator, 3, &request)
                .await?;
            let (topic, code) = first_error(&response.topics);
            let subject = format!("{} on topic {topic}", transaction.id);
            if is_accepted(&self.client, &subject, code, &mut backoff).await? {
                transaction.partitions.extend(partitions);
                return Ok(());
            }
        }
    }

    /// Adds a group's offset to the transaction, which must have written records.
    pub async fn send_offset(
        &self,
        group: &str,
        (name, index): Partition,
        offset: i64,
    ) -> Result<()> {
        let open = self
            .transaction
            .as_ref()
            .filter(|it| !it.partitions.is_empty());
        let Transaction {
            id, coordinator, ..
        } = open.expect("a transaction is open");
        let client = &self.client;
        let add = AddOffsetsToTxnRequest {
            transaction: id.clone(),
            producer: self.id,
            epoch: self.epoch,
            group: group.into(),
        };
        let added = client.request_at(coordinator, 3, &add).await?;
        check(added.error, "transaction", id)?;
        let partitions = vec![TxnCommitPartition {
            index,
            offset,
            ..Default::default()
        }];
        let commit = TxnOffsetCommitRequest {
            transaction: id.clone(),
            group: group.into(),
            producer: self.id,
            epoch: self.epoch,
            topics: vec![TxnCommitTopic { name, partitions }],
            ..Default::default()
        };
        let coordinator = client.coordinator(FindCoordinatorRequest::GROUP, group);
        let response = client.request_at(&coordinator.await?, 3, &commit).await?;
        check(first_error(&response.topics).1, "group", group)
    }

    /// Commits what has been written since the last commit, if this producer has transactions.
    pub async fn commit(&mut self) -> Result<()> {
        let Some(transaction) = &mut self.transaction else {
            return Ok(());
        };
        let request = EndTxnRequest {
            transaction: transaction.id.clone(),
            producer: self.id,
            epoch: self.epoch,
            commits: true,
        };
        let mut backoff = Backoff::default();
        while !transaction.partitions.is_empty() {
            let ended = self
                .client
                .request_at(&transaction.coordinator, 3, &request)
                .await?;
            if is_accepted(&self.client, &transaction.id, ended.error, &mut backoff).await? {
                transaction.partitions.clear();
            }
        }
        Ok(())
    }
}

/// Checks a coordinator's response. While the previous transaction ends, waits and returns false.
async fn is_accepted(
    client: &Client,
    id: &str,
    code: ErrorCode,
    backoff: &mut Backoff,
) -> Result<bool> {
    match check(code, "transaction", id) {
        Err(error) if code == ErrorCode::CONCURRENT_TRANSACTIONS => {
            backoff.retry(client.reactor(), error).await.map(|()| false)
        }
        result => result.map(|()| true),
    }
}

/// The topic and code that made the coordinator refuse all partitions.
fn first_error(topics: &[CommittedTopic]) -> (&str, ErrorCode) {
    let codes = topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|it| (topic.name.as_str(), it.error))
    });
    let failed = codes.filter(|(_, code)| *code != ErrorCode::NONE);
    let cause = failed.min_by_key(|(_, code)| *code == ErrorCode::OPERATION_NOT_ATTEMPTED);
    cause.unwrap_or(("", ErrorCode::NONE))
}

fn take_batch<'a, 'r>(rest: &mut &'a [ProducerRecord<'r>]) -> &'a [ProducerRecord<'r>] {
    let mut bytes = 0;
    let fitting = rest.iter().take_while(|(record, headers)| {
        bytes += RECORD_OVERHEAD
            + headers.len()
            + record.key.map_or(0, <[u8]>::len)
            + record.value.map_or(0, <[u8]>::len);
        bytes <= MAX_BATCH_BYTES
    });
    let (batch, after) = rest.split_at(fitting.count().max(1));
    *rest = after;
    batch
}
