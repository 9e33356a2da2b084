//! Matches the state machine's responses, which come in any order, to the submissions that wait for them.

use std::collections::BTreeMap;

use quorate_geo_store_core::api::{Error, Response};
use quorate_geo_store_core::node::RequestId;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::inbox::Results;

/// The submissions with unanswered requests, by the ID of their first request.
#[derive(Default)]
pub struct Pending {
    submissions: BTreeMap<RequestId, Waiting>,
    next_id: RequestId,
}

struct Waiting {
    results: Vec<Option<Result<Response, Error>>>,
    missing: usize,
    reply: oneshot::Sender<Results>,
    _permit: OwnedSemaphorePermit,
}

impl Pending {
    /// Registers a submission of `count` requests. Returns the first of their consecutive IDs.
    pub fn insert(
        &mut self,
        count: usize,
        reply: oneshot::Sender<Results>,
        permit: OwnedSemaphorePermit,
    ) -> RequestId {
        let first = self.next_id;
        self.next_id += count as u64;
        let waiting = Waiting {
            results: vec![None; count],
            missing: count,
            reply,
            _permit: permit,
        };
        self.submissions.insert(first, waiting);
        first
    }

    /// Records a response, and replies to the client if it was its submission's last.
    pub fn complete(&mut self, id: RequestId, result: Result<Response, Error>) {
        let Some((&first, waiting)) = self.submissions.range_mut(..=id).next_back() else {
            return;
        };
        let Some(slot @ None) = waiting.results.get_mut((id - first) as usize) else {
            return;
        };
        *slot = Some(result);
        waiting.missing -= 1;
        if waiting.missing == 0
            && let Some(Waiting { results, reply, .. }) = self.submissions.remove(&first)
        {
            // Fails only if the client has disconnected.
            let _ = reply.send(results.into_iter().flatten().collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Semaphore;

    use super::*;

    #[test]
    fn results_are_returned_in_request_order_and_release_the_budget() {
        let (mut pending, budget) = (Pending::default(), Arc::new(Semaphore::new(2)));
        let [mut first, mut second] = [2, 1].map(|count| {
            let (reply, results) = oneshot::channel();
            pending.insert(count, reply, budget.clone().try_acquire_owned().unwrap());
            results
        });
        let result = |id: u64| Err(Error::Invalid(id.to_string()));
        for id in [1, 2] {
            pending.complete(id, result(id));
        }
        assert_eq!(second.try_recv().unwrap(), [result(2)]);
        assert!(first.try_recv().is_err());
        pending.complete(0, result(0));
        assert_eq!(first.try_recv().unwrap(), [result(0), result(1)]);
        assert_eq!(budget.available_permits(), 2);
    }
}
