//! A transactional producer of the CommitLog simulation. Each transaction writes records and commits its own number as an offset.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use fastrand::Rng;
use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, NewRecord, ProducerStamp, build_transactional_batch};

use super::group_member::GroupMember;
use crate::commit_log::client;
use crate::commit_log::codec::{encode, read};
use crate::queue::{Time, ms};

/// The topic of all transactions.
pub const TOPIC: &str = "x";

/// One request of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Init,
    AddPartition(i32),
    Produce(i32, u64),
    AddOffsets,
    CommitOffset,
    /// The same two requests for the group of [`Producer::member`].
    AddMemberOffsets,
    CommitAsMember {
        is_fenced: bool,
    },
    End(bool),
}

/// The state of one producer instance.
#[derive(Debug, Default)]
pub struct Producer {
    /// The transactional id, which is also the group id.
    pub name: String,
    /// Whether it uses the protocol of KIP-890.
    pub bumps: bool,
    pub steps: VecDeque<Step>,
    pub transaction: u64,
    pub values: Vec<u64>,
    pub begun_at: Time,
    /// The producer id and epoch.
    pub identity: (i64, i16),
    /// Whether it is fenced. Its InitProducerId then tries to resume the old identity (KIP-360).
    pub is_zombie: bool,
    /// The consumer whose offset the transaction also commits.
    member: Option<GroupMember>,
    sequences: BTreeMap<i32, i32>,
}

impl Producer {
    pub fn new(name: String, bumps: bool) -> Self {
        Self {
            name,
            bumps,
            steps: [Step::Init].into(),
            ..Self::default()
        }
    }

    /// Plans the next transaction.
    pub fn begin(&mut self, transaction: u64, partitions: i32, rng: &mut Rng, now: Time) {
        self.transaction = transaction;
        self.begun_at = now;
        self.values = (0..rng.u64(1..4)).map(|at| transaction * 10 + at).collect();
        for value in &self.values {
            let partition = rng.i32(0..partitions);
            self.steps.extend([
                Step::AddPartition(partition),
                Step::Produce(partition, *value),
            ]);
        }
        self.steps.extend([
            Step::AddOffsets,
            Step::CommitOffset,
            Step::End(rng.u8(..4) > 0),
        ]);
        self.steps.retain(|step| {
            !self.bumps || !matches!(step, Step::AddPartition(_) | Step::AddOffsets)
        });
    }

    /// Begins the planned transaction with a commit for a consumer.
    pub fn commit_for(&mut self, member: GroupMember, is_fenced: bool) {
        self.member = Some(member);
        self.steps.push_front(Step::CommitAsMember { is_fenced });
        if !self.bumps {
            self.steps.push_front(Step::AddMemberOffsets);
        }
    }

    fn member(&self) -> &GroupMember {
        self.member.as_ref().expect("the step has a consumer")
    }

    /// The group whose offsets a step concerns.
    pub fn group(&self, step: Step) -> &str {
        match step {
            Step::AddMemberOffsets | Step::CommitAsMember { .. } => self.member().group,
            _ => &self.name,
        }
    }

    /// Aborts with a batch or the commit in doubt. The older protocol needs a new epoch afterwards.
    pub fn give_up(&mut self) {
        self.steps = [Step::End(false)].into();
        self.steps.extend((!self.bumps).then_some(Step::Init));
    }

    fn version(&self, step: Step) -> i16 {
        match (step, self.bumps) {
            (Step::Produce(..), true) => 12,
            (Step::Produce(..), false) => 9,
            (_, true) => 5,
            (_, false) => 3,
        }
    }

    pub fn request(&self, step: Step, timeout: Time) -> Bytes {
        let transaction = self.name.clone();
        let group = self.group(step).to_owned();
        let name = TOPIC.to_owned();
        let ((producer, epoch), version) = (self.identity, self.version(step));
        match step {
            Step::Init => encode(
                0,
                version,
                &InitProducerIdRequest {
                    transaction: Some(transaction),
                    transaction_timeout_ms: (timeout / ms(1)) as i32,
                    producer: if self.is_zombie { producer } else { -1 },
                    epoch: if self.is_zombie { epoch } else { -1 },
                },
            ),
            Step::AddPartition(index) => encode(
                0,
                version,
                &AddPartitionsToTxnRequest {
                    transaction,
                    producer,
                    epoch,
                    topics: vec![TopicPartitions {
                        name,
                        partitions: vec![index],
                    }],
                },
            ),
            Step::Produce(index, value) => {
                let (text, sequence) = (
                    value.to_string(),
                    self.sequences.get(&index).copied().unwrap_or(0),
                );
                let record = NewRecord {
                    timestamp: 0,
                    key: Some(text.as_bytes()),
                    value: Some(text.as_bytes()),
                };
                let records = Some(
                    build_transactional_batch(
                        &[record],
                        ProducerStamp {
                            producer,
                            epoch,
                            sequence,
                        },
                    )
                    .into(),
                );
                let topics = vec![ProduceTopic {
                    name,
                    partitions: vec![ProducePartition { index, records }],
                }];
                encode(
                    0,
                    version,
                    &ProduceRequest {
                        transaction: Some(transaction),
                        acks: -1,
                        timeout_ms: 300,
                        topics,
                    },
                )
            }
            Step::AddOffsets | Step::AddMemberOffsets => encode(
                0,
                version,
                &AddOffsetsToTxnRequest {
                    transaction,
                    producer,
                    epoch,
                    group,
                },
            ),
            Step::CommitOffset => {
                let partitions = vec![TxnCommitPartition {
                    offset: self.transaction as i64,
                    ..Default::default()
                }];
                encode(
                    0,
                    version,
                    &TxnOffsetCommitRequest {
                        transaction,
                        group,
                        producer,
                        epoch,
                        topics: vec![TxnCommitTopic { name, partitions }],
                        ..Default::default()
                    },
                )
            }
            Step::CommitAsMember { .. } => {
                let member = self.member().clone();
                let request = TxnOffsetCommitRequest {
                    transaction,
                    group,
                    producer,
                    epoch,
                    generation: member.generation,
                    member: member.id,
                    instance: member.instance,
                    topics: vec![TxnCommitTopic {
                        name: client::state::TOPIC.into(),
                        partitions: vec![TxnCommitPartition::default()],
                    }],
                };
                encode(0, version, &request)
            }
            Step::End(commits) => encode(
                0,
                version,
                &EndTxnRequest {
                    transaction,
                    producer,
                    epoch,
                    commits,
                },
            ),
        }
    }

    /// Applies the response to a step. Returns whether the step succeeded.
    pub fn on_response(&mut self, step: Step, frame: Bytes) -> bool {
        let (version, mut identity) = (self.version(step), self.identity);
        let error = match step {
            Step::Init => {
                let response = read::<InitProducerIdRequest>(frame, version);
                identity = (response.producer, response.epoch);
                response.error
            }
            Step::AddPartition(_) => {
                read::<AddPartitionsToTxnRequest>(frame, version).topics[0].partitions[0].error
            }
            Step::Produce(..) => {
                read::<ProduceRequest>(frame, version).topics[0].partitions[0].error
            }
            Step::AddOffsets | Step::AddMemberOffsets => {
                read::<AddOffsetsToTxnRequest>(frame, version).error
            }
            Step::CommitOffset | Step::CommitAsMember { .. } => {
                read::<TxnOffsetCommitRequest>(frame, version).topics[0].partitions[0].error
            }
            Step::End(_) => {
                let response = read::<EndTxnRequest>(frame, version);
                if self.bumps {
                    identity = (response.producer, response.epoch);
                }
                response.error
            }
        };
        match error {
            ErrorCode::NONE => {
                self.steps.pop_front();
                if let Step::Produce(index, _) = step {
                    *self.sequences.entry(index).or_default() += 1;
                }
                if std::mem::replace(&mut self.identity, identity) != identity {
                    self.sequences.clear();
                }
            }
            ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_TXN_STATE
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => self.steps = [Step::Init].into(),
            ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_INSTANCE_ID
                if matches!(step, Step::CommitAsMember { .. }) =>
            {
                self.give_up()
            }
            _ => {}
        }
        error == ErrorCode::NONE
    }
}
