//! Matches the state machine's responses, which come in any order, to the submissions that wait for them.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_geo_store_core::api::{Error, Item, Outcome, Response, Value};
use quorate_geo_store_core::node::RequestId;
use quorate_server_base::client_memory::{ClientMemory, Exhausted, SMALL_BYTES, Use};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::inbox::Results;

/// The submissions with unanswered requests, by the ID of their first request.
pub struct Pending {
    memory: ClientMemory,
    submissions: BTreeMap<RequestId, Waiting>,
    next_id: RequestId,
}

struct Waiting {
    results: Vec<Option<Result<Response, Error>>>,
    missing: usize,
    is_read_only: bool,
    reply: oneshot::Sender<Results>,
    _permit: OwnedSemaphorePermit,
}

impl Pending {
    pub fn new(memory: ClientMemory) -> Self {
        Self {
            memory,
            submissions: BTreeMap::new(),
            next_id: 0,
        }
    }

    /// Registers a submission of `count` requests. Returns the first of their consecutive IDs.
    pub fn insert(
        &mut self,
        count: usize,
        is_read_only: bool,
        reply: oneshot::Sender<Results>,
        permit: OwnedSemaphorePermit,
    ) -> RequestId {
        let first = self.next_id;
        self.next_id += count as u64;
        let waiting = Waiting {
            results: vec![None; count],
            missing: count,
            is_read_only,
            reply,
            _permit: permit,
        };
        self.submissions.insert(first, waiting);
        first
    }

    /// Records a response, and replies to the client if it was its submission's last.
    pub fn complete(&mut self, id: RequestId, mut result: Result<Response, Error>) {
        let Some((&first, waiting)) = self.submissions.range_mut(..=id).next_back() else {
            return;
        };
        let Some(slot @ None) = waiting.results.get_mut((id - first) as usize) else {
            return;
        };
        if waiting.is_read_only
            && reply_room(&self.memory) == 0
            && reply_bytes(&result) > SMALL_BYTES
        {
            let exhausted = Exhausted(Use::Reply);
            exhausted.record();
            result = Err(Error::Unavailable(exhausted.to_string()));
        }
        *slot = Some(result);
        waiting.missing -= 1;
        if waiting.missing == 0
            && let Some(Waiting { results, reply, .. }) = self.submissions.remove(&first)
        {
            let results = Vec::from_iter(results.into_iter().flatten());
            let bytes = results.iter().map(reply_bytes).sum();
            let _charge = self.memory.charge(Use::Reply, bytes);
            // Fails only if the client has disconnected.
            let _ = reply.send(Results { results, _charge });
        }
    }
}

/// The bytes that replies may take before large reads are refused. A read that has waited for other
/// members ends whether or not there is room, so the budget can be overdrawn by half. A client that
/// reserved its reply is counted twice for a moment, but reservations take at most three quarters of
/// the budget, so such clients alone are never refused.
pub fn reply_room(memory: &ClientMemory) -> usize {
    (memory.limit(Use::Reply) / 2 * 3).saturating_sub(memory.used(Use::Reply))
}

/// The approximate memory of the values and Redis replies in a result.
pub fn reply_bytes(result: &Result<Response, Error>) -> usize {
    let outcome_bytes = |outcome: &Outcome| match outcome {
        Outcome::Redis(replies) => replies.output.len(),
        Outcome::Value(Some(item)) => item_bytes(item),
        Outcome::Keys { keys, .. } => keys.iter().map(|(key, _)| name_bytes(key)).sum(),
        _ => 0,
    };
    let outcomes = result.iter().flat_map(|response| &response.outcomes);
    outcomes.map(outcome_bytes).sum()
}

/// The approximate memory of a value.
pub fn item_bytes(item: &Item) -> usize {
    let field_bytes = |(name, item): &(Bytes, Item)| name_bytes(name) + item_bytes(item);
    size_of::<Item>()
        + match &item.value {
            Value::Counter(_) => 0,
            Value::Register(value) => value.len(),
            Value::Siblings(values, _) | Value::Set(values) => values.iter().map(name_bytes).sum(),
            Value::Map(fields) => fields.iter().map(field_bytes).sum(),
        }
}

fn name_bytes(name: &Bytes) -> usize {
    size_of::<Bytes>() + name.len()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_geo_store_core::redis::Replies;
    use quorate_server_base::client_memory::Limits;
    use tokio::sync::Semaphore;

    use super::*;

    const MIB: usize = 1 << 20;

    fn pending() -> Pending {
        Pending::new(ClientMemory::new(Limits {
            connections: 0,
            requests: 0,
            replies: 4 * MIB,
        }))
    }

    #[test]
    fn only_large_reads_are_refused_when_replies_overdraw_their_memory() {
        let (mut pending, budget) = (pending(), Arc::new(Semaphore::new(10)));
        let mut unsent = Vec::new();
        let mut is_served = |is_read_only, bytes| {
            let (reply, mut results) = oneshot::channel();
            let permit = budget.clone().try_acquire_owned().unwrap();
            let id = pending.insert(1, is_read_only, reply, permit);
            let replies = Replies {
                output: vec![0; bytes],
                ..Replies::default()
            };
            pending.complete(id, Ok(replies.into()));
            unsent.push(results.try_recv().unwrap());
            unsent.last().unwrap().results[0].is_ok()
        };
        assert!(is_served(true, 5 * MIB) && is_served(true, 2 * MIB));
        assert!(!is_served(true, MIB));
        assert!(is_served(true, 100) && is_served(false, MIB));
    }

    #[test]
    fn results_are_returned_in_request_order_and_release_the_budget() {
        let (mut pending, budget) = (pending(), Arc::new(Semaphore::new(2)));
        let [mut first, mut second] = [2, 1].map(|count| {
            let (reply, results) = oneshot::channel();
            pending.insert(
                count,
                false,
                reply,
                budget.clone().try_acquire_owned().unwrap(),
            );
            results
        });
        let result = |id: u64| Err(Error::Invalid(id.to_string()));
        for id in [1, 2] {
            pending.complete(id, result(id));
        }
        assert_eq!(second.try_recv().unwrap().results, [result(2)]);
        assert!(first.try_recv().is_err());
        pending.complete(0, result(0));
        assert_eq!(first.try_recv().unwrap().results, [result(0), result(1)]);
        assert_eq!(budget.available_permits(), 2);
    }
}
