//! The controller's most recent responses, with which it answers a repeated request.
//!
//! A broker repeats a request at every heartbeat until it has the response. The cache spares such a
//! copy a commit. It is not replicated: a later controller relies on [`super::AppliedRequests`].

use std::collections::{BTreeMap, VecDeque};

use super::state::Outcome;
use crate::planted::planted;

/// Limit on the outcomes of all cached responses: about 1 MiB.
const MAX_OUTCOMES: usize = 8192;

/// Identifies a request: broker id, session and request number.
pub type Requester = (i32, i64, i64);

/// The outcomes of applied requests. The oldest are evicted first.
#[derive(Debug, Default)]
pub struct ResponseCache {
    responses: BTreeMap<Requester, Vec<Outcome>>,
    order: VecDeque<Requester>,
    outcomes: usize,
}

impl ResponseCache {
    pub fn get(&self, requester: &Requester) -> Option<&Vec<Outcome>> {
        if planted!(RetriedRequestAppliedAgain) {
            return None;
        }
        self.responses.get(requester)
    }

    pub fn insert(&mut self, requester: Requester, outcomes: &[Outcome]) {
        if outcomes.is_empty() || self.responses.contains_key(&requester) {
            return;
        }
        self.outcomes += outcomes.len();
        self.responses.insert(requester, outcomes.to_vec());
        self.order.push_back(requester);
        while self.outcomes > MAX_OUTCOMES {
            let oldest = self.order.pop_front().expect("it has outcomes");
            self.outcomes -= self.responses.remove(&oldest).expect("it is listed").len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_responses_are_evicted_at_the_limit() {
        let mut cache = ResponseCache::default();
        let outcomes = vec![Outcome::default(); MAX_OUTCOMES / 2];
        // Request numbers do not tell the age, because each process has its own base.
        for number in [3, 1, 2] {
            cache.insert((0, 0, number), &outcomes);
        }
        let is_cached = [3, 1, 2].map(|number| cache.get(&(0, 0, number)).is_some());
        assert_eq!(is_cached, [false, true, true]);
    }
}
