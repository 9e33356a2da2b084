//! The broker's handler for Kafka's Fetch: returns the available records, or parks a delayed fetch until `min_bytes` or
//! `max_wait_ms` is reached. Fetch sessions are declined, so every request is a full fetch.
//!
//! A fetch is planned and completed on the event loop. If it needs cold data, the read in between is a job.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::apis::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, FetchedTopic,
};
use quorate_kafka::{ErrorCode, READ_COMMITTED};
use quorate_store::LogError;

use super::{Effect, ReplicaManager};
use crate::clients::{RequestContext, RequestId};
use crate::cluster::PartitionId;
use crate::log::{Fetched, LogReader, LogSnapshot};
use crate::partition::ResponseSlot;
use crate::{Millis, Offset};

/// The value of an unknown high watermark.
const UNKNOWN: i64 = -1;
/// Upper limit for `max_wait_ms`.
const MAX_WAIT_MS: i32 = 5 * 60 * 1000;
/// One response uses at most 1/N of the remaining memory budget.
const BUDGET_DIVISOR: usize = 4;
/// The size limit of a response with cold data, unless `min_bytes` is larger. Sending more at once raises producers' latency.
const MAX_COLD_BYTES: usize = 4 << 20;

/// A fetch that waits for `min_bytes`.
pub struct DelayedFetch {
    call: RequestContext,
    request: FetchRequest,
    due: Millis,
}

/// Totals over the partitions of a response.
#[derive(Default)]
struct Totals {
    bytes: usize,
    has_records: bool,
    has_error: bool,
    /// A size limit cut a partition short.
    is_truncated: bool,
}

/// The read of one partition.
struct PartitionRead {
    id: PartitionId,
    slot: ResponseSlot,
    from: Offset,
    limit: Offset,
    max_bytes: usize,
    is_cold: bool,
    result: Result<Fetched, LogError>,
}

/// A response without its records, and the reads that supply them.
#[derive(Default)]
struct FetchPlan {
    response: FetchResponse,
    reads: Vec<PartitionRead>,
    max_bytes: usize,
    /// Whether the first batch may exceed the size limits.
    at_least_one: bool,
    totals: Totals,
}

impl FetchPlan {
    fn is_cold(&self) -> bool {
        self.reads.iter().any(|read| read.is_cold)
    }

    fn read<'a>(&mut self, reader: impl Fn(PartitionId) -> Option<LogReader<'a>>) {
        let (totals, mut is_full) = (&mut self.totals, false);
        for read in &mut self.reads {
            let Some(log) = reader(read.id) else { continue };
            // The rest of a full response is not worth a disk read for every other partition.
            let room = match is_full && read.is_cold {
                true => 0,
                false => self.max_bytes.saturating_sub(totals.bytes),
            };
            let max_bytes = read.max_bytes.min(room);
            read.result = log.fetch(
                read.from,
                read.limit,
                max_bytes,
                self.at_least_one && !totals.has_records,
            );
            if let Ok(fetched) = &read.result {
                totals.bytes += fetched.batches.len();
                totals.has_records |= fetched.has_records;
                totals.is_truncated |= fetched.is_truncated;
                is_full |= fetched.is_truncated && totals.has_records && room < read.max_bytes;
            }
        }
    }
}

/// A fetch whose reads run off the event loop.
pub struct ConsumerRead {
    waiting: DelayedFetch,
    plan: FetchPlan,
    logs: BTreeMap<PartitionId, LogSnapshot>,
    pub is_throttled: bool,
}

impl ConsumerRead {
    pub fn run(&mut self) {
        let reader: fn(&LogSnapshot) -> LogReader<'_> = if self.is_throttled {
            LogSnapshot::throttled_reader
        } else {
            LogSnapshot::reader
        };
        self.plan.read(|id| self.logs.get(&id).map(reader));
    }
}

impl ReplicaManager {
    /// Handles Fetch. Returns the response only if the request is rejected.
    pub fn fetch(
        &mut self,
        mut request: FetchRequest,
        call: &RequestContext,
        now: Millis,
    ) -> Option<FetchResponse> {
        if request.session != 0 {
            return Some(FetchResponse {
                error: ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
                ..FetchResponse::default()
            });
        }
        if call.version >= 13 {
            let topics = self.metadata.topics.iter();
            let names: BTreeMap<_, _> = topics.map(|(name, topic)| (topic.id, name)).collect();
            for topic in &mut request.topics {
                topic.name = names
                    .get(&topic.id)
                    .map_or_else(String::new, |name| (*name).clone());
            }
        }
        // Drop duplicate partitions, because each would cost a read.
        let requested = request.topics.iter().map(|topic| topic.partitions.len());
        if requested.sum::<usize>() > self.partitions.len() {
            let mut seen = BTreeSet::new();
            for FetchTopic {
                name, partitions, ..
            } in &mut request.topics
            {
                partitions.retain(|one| {
                    self.metadata
                        .partition_id(name, one.index)
                        .ok()
                        .is_none_or(|id| seen.insert(id))
                });
            }
        }
        let due = now + Millis::from(request.max_wait_ms.clamp(0, MAX_WAIT_MS));
        let call = call.clone();

        self.try_complete_fetch(DelayedFetch { call, request, due }, now);
        None
    }

    /// Sets how many more record bytes responses may use until the next call. At 0, fetches wait.
    pub fn set_fetch_budget(&mut self, bytes: usize) {
        self.fetch_budget = bytes;
    }

    /// Retries a delayed fetch, and completes it if it is satisfied or expired.
    pub(super) fn retry_delayed_fetch(&mut self, request_id: RequestId, now: Millis) {
        if let Some(waiting) = self.delayed_fetches.remove(&request_id) {
            self.deadlines.remove(&(waiting.due, request_id));
            self.watch(&waiting, false);
            self.try_complete_fetch(waiting, now);
        }
    }

    fn try_complete_fetch(&mut self, waiting: DelayedFetch, now: Millis) {
        let mut plan = self.plan_fetch(&waiting.request, now);
        if plan.is_cold() {
            return self.cold_fetches.push_back(waiting);
        }
        plan.read(|id| Some(self.log(id)?.reader()));
        self.complete_fetch(waiting, plan, now);
    }

    /// Plans the oldest cold fetch again, with the memory that is free now.
    pub(super) fn begin_consumer_read(&mut self, now: Millis) -> Option<ConsumerRead> {
        let waiting = self.cold_fetches.pop_front()?;
        let plan = self.plan_fetch(&waiting.request, now);
        let logs = plan
            .reads
            .iter()
            .filter_map(|read| Some((read.id, self.log(read.id)?.snapshot())));
        Some(ConsumerRead {
            logs: logs.collect(),
            is_throttled: false,
            waiting,
            plan,
        })
    }

    pub(super) fn end_consumer_read(&mut self, read: ConsumerRead, now: Millis) {
        let mut logs = read.logs.iter();
        match logs.all(|(id, snapshot)| self.log(*id).is_some_and(|log| log.is_current(snapshot))) {
            true => self.complete_fetch(read.waiting, read.plan, now),
            false => self.try_complete_fetch(read.waiting, now),
        }
    }

    /// Responds to a fetch or delays it.
    fn complete_fetch(&mut self, waiting: DelayedFetch, plan: FetchPlan, now: Millis) {
        let (mut response, mut totals) = (plan.response, plan.totals);
        for read in plan.reads {
            let found = &mut response.topics[read.slot.0].partitions[read.slot.1];
            let Some(partition) = self.partitions.get_mut(&read.id) else {
                continue;
            };
            match partition.check_storage(read.result) {
                Ok(fetched) => {
                    if waiting.request.isolation == READ_COMMITTED {
                        found.aborted = partition
                            .log()
                            .ok()
                            .map(|log| log.aborted(read.from, fetched.end));
                    }
                    found.records = Some(fetched.batches);
                }
                Err(error) => (found.error, totals.has_error) = (error, true),
            }
        }
        let bytes = totals.bytes;
        // Whole batches rarely add up to the size limit, so a full response may stay below `min_bytes` for ever.
        let is_full = totals.is_truncated && totals.has_records;
        let is_enough = bytes >= usize::try_from(waiting.request.min_bytes).unwrap_or(0);
        if is_enough || is_full || totals.has_error || waiting.due <= now {
            self.fetch_budget = self.fetch_budget.saturating_sub(bytes);
            if bytes > 0 {
                self.effects
                    .push_back(Effect::Progress(waiting.call.request_id));
            }
            return self.respond::<FetchRequest>(&waiting.call, &response);
        }
        self.watch(&waiting, true);
        let request_id = waiting.call.request_id;
        self.deadlines.insert((waiting.due, request_id));
        self.delayed_fetches.insert(request_id, waiting);
    }

    fn watch(&mut self, waiting: &DelayedFetch, watches: bool) {
        for topic in &waiting.request.topics {
            for requested in &topic.partitions {
                if let Ok((_, partition)) = self.partition(&topic.name, requested.index) {
                    partition.watch(waiting.call.request_id, watches);
                }
            }
        }
    }

    fn plan_fetch(&mut self, request: &FetchRequest, now: Millis) -> FetchPlan {
        let max_bytes = usize::try_from(request.max_bytes)
            .unwrap_or(0)
            .min(self.settings.max_fetch_bytes);
        let mut plan = FetchPlan {
            max_bytes: max_bytes.min(self.fetch_budget / BUDGET_DIVISOR),
            at_least_one: self.fetch_budget > 0,
            ..FetchPlan::default()
        };
        for (at, topic) in request.topics.iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for requested in &topic.partitions {
                let mut found = FetchedPartition {
                    index: requested.index,
                    records: Some(bytes::Bytes::new()),
                    ..FetchedPartition::default()
                };
                match self.plan_partition(topic, requested, request.isolation, &mut found) {
                    Ok((id, limit)) if requested.offset < limit => {
                        let is_cold = self
                            .log(id)
                            .is_some_and(|log| log.is_cold(requested.offset, now));
                        plan.reads.push(PartitionRead {
                            id,
                            slot: (at, partitions.len()),
                            from: requested.offset,
                            limit,
                            max_bytes: usize::try_from(requested.max_bytes).unwrap_or(0),
                            is_cold,
                            result: Ok(Fetched::default()),
                        });
                    }
                    Ok(_) => {}
                    Err(error) => (found.error, plan.totals.has_error) = (error, true),
                }
                partitions.push(found);
            }
            plan.response.topics.push(FetchedTopic {
                partitions,
                name: topic.name.clone(),
                id: topic.id,
            });
        }
        if plan.is_cold() {
            let min_bytes = usize::try_from(request.min_bytes).unwrap_or(0);
            plan.max_bytes = plan.max_bytes.min(MAX_COLD_BYTES.max(min_bytes));
        }
        plan
    }

    /// Fills in a partition's offsets, and returns its read limit.
    fn plan_partition(
        &mut self,
        topic: &FetchTopic,
        requested: &FetchPartition,
        isolation: i8,
        found: &mut FetchedPartition,
    ) -> Result<(PartitionId, Offset), ErrorCode> {
        // The topic may have been deleted and created again while the request waited.
        if topic.id != 0
            && self
                .metadata
                .topics
                .get(&topic.name)
                .is_none_or(|one| one.id != topic.id)
        {
            return Err(ErrorCode::UNKNOWN_TOPIC_ID);
        }
        let (id, partition) = self.partition(&topic.name, requested.index)?;
        partition.check_epoch(requested.leader_epoch)?;
        found.log_start = partition.log()?.start_offset();
        // A new leader may serve reads before it has a high watermark. It reports none, because clients may have seen a higher
        // one than it knows.
        found.high_watermark = partition.high_watermark().unwrap_or(UNKNOWN);
        let log = partition.log()?;
        found.last_stable = log.last_stable(found.high_watermark);
        let limit = partition.read_limit(requested.offset)?;
        if isolation != READ_COMMITTED {
            return Ok((id, limit));
        }
        found.aborted = Some(Vec::new());
        Ok((id, log.last_stable(limit)))
    }
}
