//! Holds a producer's first write to a partition in each transaction until the transaction coordinator has verified it (KIP-890).
//! The connection is muted meanwhile, so that later batches cannot overtake it.

use std::collections::BTreeMap;

use quorate_kafka::apis::*;
use quorate_kafka::{BatchHeader, ErrorCode};

use super::Broker;
use crate::clients::{RequestContext, RequestId};
use crate::cluster::{Message, TransactionVerified, VerifyTransaction};
use crate::internal_topics::transaction_partition;
use crate::planted::planted;
use crate::replica_manager::Verdict;
use crate::request_numbers::RequestNumbers;
use crate::{Millis, offsets_topic};

/// After this long without a verdict the connection is closed. An error response would let pipelined batches overtake the retry.
const TIMEOUT: Millis = 15_000;

/// A request that may write in a transaction.
pub enum Write {
    Produce(ProduceRequest),
    Offsets(TxnOffsetCommitRequest),
}

struct Pending {
    write: Write,
    call: RequestContext,
    question: VerifyTransaction,
    due: Millis,
}

/// The writes that wait for a verdict, by request number.
pub struct Verifications {
    pending: BTreeMap<i64, Pending>,
    numbers: RequestNumbers,
}

impl Verifications {
    pub fn new(session: i64) -> Self {
        Self {
            pending: BTreeMap::new(),
            numbers: RequestNumbers::new(session),
        }
    }

    pub fn delayed_requests(&self) -> impl Iterator<Item = RequestId> {
        self.pending.values().map(|one| one.call.request_id)
    }
}

impl Broker {
    /// Handles Produce or TxnOffsetCommit. It responds by itself.
    pub(super) fn write<Response>(
        &mut self,
        write: Write,
        call: &RequestContext,
        now: Millis,
    ) -> Option<Response> {
        let number = self.verifications.numbers.allocate();
        match self.question(&write, call, number) {
            Some(question) => {
                self.clients.set_blocked(call.request_id, true);
                self.ask_coordinator(question.clone());
                self.verifications.pending.insert(
                    number,
                    Pending {
                        write,
                        call: call.clone(),
                        question,
                        due: now + TIMEOUT,
                    },
                );
            }
            None => self.finish_write(write, Err(ErrorCode::INVALID_TXN_STATE), call, now),
        }
        None
    }

    /// Handles the coordinator's verdict. One that is stale or temporary is ignored, and the question is repeated.
    pub(super) fn on_verified(&mut self, response: &TransactionVerified, now: Millis) {
        let Some(Pending { question, .. }) = self.verifications.pending.get(&response.number)
        else {
            return;
        };
        let verdict = match response.error {
            _ if !self.is_coordinator_epoch(&question.transaction, response.coordinator_epoch) => {
                return;
            }
            _ if planted!(UnverifiedBatchAppended) => Ok((question.producer, question.epoch)),
            ErrorCode::NONE => Ok((question.producer, question.epoch)),
            ErrorCode::PRODUCER_FENCED => Err(ErrorCode::INVALID_PRODUCER_EPOCH),
            ErrorCode::INVALID_TXN_STATE | ErrorCode::INVALID_PRODUCER_ID_MAPPING => {
                Err(response.error)
            }
            _ => return,
        };
        self.resume_write(response.number, Some(verdict), now);
    }

    /// Repeats the open questions. Runs once per heartbeat.
    pub(super) fn retry_verifications(&mut self, now: Millis) {
        for (_, expired) in self
            .verifications
            .pending
            .extract_if(.., |_, one| one.due <= now)
        {
            self.clients.close(expired.call.request_id);
        }
        for number in self
            .verifications
            .pending
            .keys()
            .copied()
            .collect::<Vec<_>>()
        {
            self.resume_write(number, None, now);
        }
    }

    /// Whether this is the epoch of a transaction's coordinator in this broker's metadata.
    pub(super) fn is_coordinator_epoch(&self, transaction: &str, epoch: i32) -> bool {
        transaction_partition(self.cluster_metadata(), transaction)
            .is_some_and(|state| state.epoch == epoch)
    }

    fn resume_write(&mut self, number: i64, verdict: Option<Verdict>, now: Millis) {
        let Some(pending) = self.verifications.pending.remove(&number) else {
            return;
        };
        // A verdict holds only for the partitions and leader epochs that it was asked for.
        if self
            .question(&pending.write, &pending.call, number)
            .as_ref()
            != Some(&pending.question)
        {
            self.write::<()>(pending.write, &pending.call, now);
        } else if let Some(verdict) = verdict {
            self.finish_write(pending.write, verdict, &pending.call, now);
        } else {
            self.ask_coordinator(pending.question.clone());
            self.verifications.pending.insert(number, pending);
        }
    }

    /// What the coordinator must confirm before a write, if anything.
    fn question(
        &self,
        write: &Write,
        call: &RequestContext,
        number: i64,
    ) -> Option<VerifyTransaction> {
        let (transaction, (producer, epoch), adds, partitions) = match write {
            Write::Produce(request) => {
                let transaction = request
                    .transaction
                    .as_ref()
                    .filter(|_| request.acks == -1)?;
                let batches = request.topics.iter().flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .map(move |batch| (&topic.name, batch))
                });
                let mut headers = batches
                    .clone()
                    .filter_map(|(_, batch)| BatchHeader::read(batch.records.as_ref()?).ok());
                let header = headers.find(BatchHeader::is_transactional)?;
                let producer = (header.producer_id, header.producer_epoch);
                let partitions = batches
                    .filter(|(topic, _)| !crate::internal_topics::contains(topic))
                    .filter_map(|(topic, batch)| {
                        self.replicas.unverified(topic, batch.index, producer)
                    });
                (
                    transaction,
                    producer,
                    call.version >= 12,
                    partitions.collect(),
                )
            }
            Write::Offsets(request) => {
                let producer = (request.producer, request.epoch);
                let partition = self.replicas.unverified(
                    offsets_topic::NAME,
                    offsets_topic::partition_for(&request.group),
                    producer,
                )?;
                (
                    &request.transaction,
                    producer,
                    call.version >= 5,
                    vec![partition],
                )
            }
        };
        let is_needed = !partitions.is_empty() && i16::try_from(transaction.len()).is_ok();
        is_needed.then(|| VerifyTransaction {
            number,
            transaction: transaction.clone(),
            producer,
            epoch,
            adds,
            partitions,
        })
    }

    fn ask_coordinator(&mut self, question: VerifyTransaction) {
        let state = transaction_partition(self.cluster_metadata(), &question.transaction);
        if let Some(leader @ 0..) = state.map(|state| state.leader) {
            self.channel
                .send(leader, Message::VerifyTransaction(question));
        }
    }

    fn finish_write(&mut self, write: Write, verdict: Verdict, call: &RequestContext, now: Millis) {
        self.clients.set_blocked(call.request_id, false);
        match write {
            Write::Produce(request) => {
                if let Some(response) = self.replicas.produce(request, verdict, call, now) {
                    self.clients.respond_with::<ProduceRequest>(call, &response);
                }
            }
            Write::Offsets(request) => {
                let index = offsets_topic::partition_for(&request.group);
                let unverified = self.replicas.unverified(
                    offsets_topic::NAME,
                    index,
                    (request.producer, request.epoch),
                );
                let verified = unverified.map_or(Ok(()), |_| verdict.map(drop));
                self.groups.txn_offset_commit(
                    &mut self.replicas,
                    &mut self.clients,
                    request,
                    verified,
                    call,
                    now,
                );
            }
        }
    }
}
