//! Fetch: returns the available records, or parks a delayed fetch until `min_bytes` or `max_wait_ms` is reached. Fetch sessions
//! are declined, so every request is a full fetch.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{
    FetchAnswer, FetchPartition, FetchRequest, FetchTopic, FetchedPartition, FetchedTopic,
};

use super::Broker;
use super::serve::Serve;
use crate::Millis;
use crate::clients::{Call, Ticket};

/// The value of an unknown high watermark.
const UNKNOWN: i64 = -1;
/// Upper limit for `max_wait_ms`.
const MOST_PATIENCE: i32 = 5 * 60 * 1000;
/// One response uses at most 1/N of the remaining memory budget.
const SHARE_OF_ROOM: usize = 4;

/// A fetch that waits for `min_bytes`.
pub struct Waiting {
    call: Call,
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

impl Serve for FetchRequest {
    fn serve(mut self, broker: &mut Broker, call: &Call, now: Millis) -> Option<FetchAnswer> {
        if self.session != 0 {
            return Some(FetchAnswer {
                error: ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
                ..FetchAnswer::default()
            });
        }
        if call.version >= 13 {
            let topics = broker.seat.state.topics.iter();
            let names: BTreeMap<_, _> = topics.map(|(name, topic)| (topic.id, name)).collect();
            for topic in &mut self.topics {
                topic.name = names
                    .get(&topic.id)
                    .map_or_else(String::new, |name| (*name).clone());
            }
        }
        // Drop duplicate partitions, because each would cost a read.
        let asked = self.topics.iter().map(|topic| topic.partitions.len());
        if asked.sum::<usize>() > broker.partitions.len() {
            let mut seen = BTreeSet::new();
            for FetchTopic {
                name, partitions, ..
            } in &mut self.topics
            {
                partitions.retain(|one| {
                    broker
                        .id(name, one.index)
                        .ok()
                        .is_none_or(|id| seen.insert(id))
                });
            }
        }
        let due = now + Millis::from(self.max_wait_ms.clamp(0, MOST_PATIENCE));
        let call = call.clone();
        let request = self;
        broker.fetch(Waiting { call, request, due }, now);
        None
    }
}

impl Broker {
    /// Sets how many more record bytes responses may use until the next call. At 0, fetches wait.
    pub fn set_room(&mut self, bytes: usize) {
        self.room = bytes;
    }

    /// Retries a delayed fetch, and completes it if it is satisfied or expired.
    pub(super) fn look_again(&mut self, ticket: Ticket, now: Millis) {
        if let Some(waiting) = self.fetches.remove(&ticket) {
            self.deadlines.remove(&(waiting.due, ticket));
            self.watch(&waiting, false);
            self.fetch(waiting, now);
        }
    }

    /// Responds to a fetch or delays it.
    fn fetch(&mut self, waiting: Waiting, now: Millis) {
        let (answer, totals) = self.read(&waiting.request);
        let bytes = totals.bytes;
        // Whole batches rarely add up to the size limit, so a full response may stay below `min_bytes` for ever.
        let is_full = totals.is_truncated && totals.has_records;
        let is_enough = bytes >= usize::try_from(waiting.request.min_bytes).unwrap_or(0);
        if is_enough || is_full || totals.has_error || waiting.due <= now {
            self.room = self.room.saturating_sub(bytes);
            if bytes > 0 {
                self.adrift.served(waiting.call.ticket);
            }
            return self.answer::<FetchRequest>(&waiting.call, &answer);
        }
        self.watch(&waiting, true);
        let ticket = waiting.call.ticket;
        self.deadlines.insert((waiting.due, ticket));
        self.fetches.insert(ticket, waiting);
    }

    fn watch(&mut self, waiting: &Waiting, watches: bool) {
        for topic in &waiting.request.topics {
            for asked in &topic.partitions {
                if let Ok((_, partition)) = self.partition(&topic.name, asked.index) {
                    partition.watch(waiting.call.ticket, watches);
                }
            }
        }
    }

    fn read(&mut self, request: &FetchRequest) -> (FetchAnswer, Totals) {
        let most = usize::try_from(request.max_bytes).unwrap_or(0);
        let most = most.min(self.settings.max_fetch_bytes);
        let most = most.min(self.room / SHARE_OF_ROOM);
        let (mut answer, mut totals) = (FetchAnswer::default(), Totals::default());
        for topic in &request.topics {
            let partitions = topic.partitions.iter().map(|asked| {
                let left = most.saturating_sub(totals.bytes);
                self.read_partition(topic, asked, left, &mut totals)
            });
            answer.topics.push(FetchedTopic {
                partitions: partitions.collect(),
                name: topic.name.clone(),
                id: topic.id,
            });
        }
        (answer, totals)
    }

    fn read_partition(
        &mut self,
        topic: &FetchTopic,
        asked: &FetchPartition,
        most: usize,
        totals: &mut Totals,
    ) -> FetchedPartition {
        let at_least_one = !totals.has_records && self.room > 0;
        let most = most.min(usize::try_from(asked.max_bytes).unwrap_or(0));
        let mut found = FetchedPartition {
            index: asked.index,
            records: Some(bytes::Bytes::new()),
            ..FetchedPartition::default()
        };
        // The topic may have been deleted and created again while the request waited.
        let current = self.seat.state.topics.get(&topic.name);
        let partition = match current.is_some_and(|one| one.id == topic.id) || topic.id == 0 {
            true => self.partition(&topic.name, asked.index),
            false => Err(ErrorCode::UNKNOWN_TOPIC_ID),
        };
        let read = partition.and_then(|(_, partition)| {
            partition.check_epoch(asked.leader_epoch)?;
            found.log_start = partition.log()?.start();
            // A new leader may serve reads before it has a high watermark. It reports none, because clients may have seen a
            // higher one than it knows.
            found.high_watermark = partition.high_watermark().unwrap_or(UNKNOWN);
            // No transaction is ever open.
            found.last_stable = found.high_watermark;
            partition.fetch(asked.offset, most, at_least_one)
        });
        match read {
            Ok(fetched) => {
                totals.bytes += fetched.batches.len();
                totals.has_records |= fetched.has_records;
                totals.is_truncated |= fetched.is_truncated;
                found.records = Some(fetched.batches);
            }
            Err(error) => {
                totals.has_error = true;
                found.error = error;
            }
        }
        found
    }
}
