//! The replicated record of the broker requests that the metadata group has applied.
//!
//! A broker repeats a request until it has the response, and a delayed copy can reach a later
//! controller. Applying it again could undo a later change, and so bring back a revoked password.
//! The record is not part of the metadata, so brokers do not receive it.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;

use super::state::{BeginRequest, ClusterMetadata, Command, Outcome};
use crate::planted::planted;

/// Limit on the stored outcomes of one broker.
const MAX_OUTCOMES: usize = 256;

quorate_kafka::message! {
    /// The requests of each broker's registered session.
    struct AppliedRequests {
        /// By broker id.
        brokers: BTreeMap<i32, SessionRequests>,
    }

    /// The requests of one broker process. They can arrive in any order.
    struct SessionRequests {
        /// The process.
        session: i64,
        /// No request up to this number is applied any more, because its outcomes may be evicted.
        evicted: i64,
        /// The outcomes of the later requests, by number.
        outcomes: BTreeMap<i64, Vec<Outcome>>,
    }
}

impl AppliedRequests {
    /// Passes a batch's commands to `apply`, except for those of a request that was applied before.
    /// Returns an outcome for each command but [`Command::BeginRequest`].
    pub fn apply_batch(
        &mut self,
        state: &mut ClusterMetadata,
        commands: Vec<Command>,
        mut apply: impl FnMut(&mut ClusterMetadata, Command) -> Outcome,
    ) -> Vec<Outcome> {
        let (mut commands, mut all) = (commands.into_iter(), Vec::new());
        while let Some(command) = commands.next() {
            let Command::BeginRequest(request) = command else {
                all.push(apply(state, command));
                continue;
            };
            let own: Vec<_> = commands.by_ref().take(request.commands as usize).collect();
            all.extend(self.known_outcomes(state, &request).unwrap_or_else(|| {
                let outcomes: Vec<_> = own.into_iter().map(|it| apply(state, it)).collect();
                self.record(&request, outcomes.clone());
                outcomes
            }));
        }
        all
    }

    /// The outcomes of a request that must not be applied.
    fn known_outcomes(
        &self,
        state: &ClusterMetadata,
        request: &BeginRequest,
    ) -> Option<Vec<Outcome>> {
        if planted!(RetriedRequestAppliedAgain) {
            return None;
        }
        let unknown = || {
            let outcome = Outcome {
                error: ErrorCode::REQUEST_TIMED_OUT,
                message: Some("the request reached the controller too late; retry it".into()),
                number: 0,
            };
            vec![outcome; request.commands as usize]
        };
        // The record of a process ends with its registration.
        if state.version > 0 && !state.is_registered(request.broker, request.session) {
            return Some(unknown());
        }
        let known = self.brokers.get(&request.broker);
        let known = known.filter(|it| it.session == request.session)?;
        let outcomes = known.outcomes.get(&request.number).cloned();
        outcomes.or_else(|| (request.number <= known.evicted).then(unknown))
    }

    fn record(&mut self, request: &BeginRequest, outcomes: Vec<Outcome>) {
        let known = self.brokers.entry(request.broker).or_default();
        if known.session != request.session {
            *known = SessionRequests {
                session: request.session,
                ..SessionRequests::default()
            };
        }
        known.outcomes.insert(request.number, outcomes);
        let mut count: usize = known.outcomes.values().map(Vec::len).sum();
        while count > MAX_OUTCOMES {
            let (number, evicted) = known.outcomes.pop_first().expect("it has outcomes");
            known.evicted = number;
            count -= evicted.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::{AllocateProducerIds, BrokerRegistration};
    use super::*;

    #[derive(Default)]
    struct Group {
        state: ClusterMetadata,
        requests: AppliedRequests,
    }

    impl Group {
        fn register(&mut self, session: i64) {
            let registration = BrokerRegistration {
                session,
                ..BrokerRegistration::default()
            };
            self.state.version += 1;
            self.state.brokers.insert(0, registration);
        }

        /// The first id of the block that the request gets.
        fn allocate(&mut self, session: i64, number: i64) -> Option<i64> {
            let request = BeginRequest {
                broker: 0,
                session,
                number,
                commands: 1,
            };
            let commands = vec![
                Command::BeginRequest(request),
                Command::AllocateProducerIds(AllocateProducerIds {}),
            ];
            let outcomes =
                (self.requests).apply_batch(&mut self.state, commands, ClusterMetadata::apply);
            assert_eq!(outcomes.len(), 1);
            Some(outcomes[0].producer_ids()?.start)
        }
    }

    #[test]
    fn requests_are_applied_once_in_any_order() {
        let mut group = Group::default();
        group.register(1);
        let blocks = [2, 1, 2, 1].map(|number| group.allocate(1, number));
        assert_eq!(blocks, [0, 1000, 0, 1000].map(Some));
    }

    #[test]
    fn a_request_whose_outcomes_are_gone_is_refused() {
        let mut group = Group::default();
        group.register(1);
        for number in 1..=MAX_OUTCOMES as i64 + 1 {
            assert!(group.allocate(1, number).is_some());
        }
        assert_eq!(
            (group.allocate(1, 1), group.allocate(1, 2)),
            (None, Some(1000))
        );
        group.register(2);
        assert!(group.allocate(2, 1).is_some());
        assert_eq!(group.allocate(1, 2), None);
    }
}
