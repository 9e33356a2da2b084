//! Two-phase commit for a RateLimiter request whose counters are owned by several members. Every owner first reserves the cost,
//! and consumes it only when all have reserved. A request that one owner refuses consumes nothing at the others.
//!
//! A reservation that is neither committed nor released, after a crash or a lost message, expires after
//! [`crate::RESERVATION_TTL`]. A later commit is decided again, so a request may be refused early but never exceeds a limit.

use crate::planted::planted;
use crate::{CounterOp, Decision, DecisionMode, OpResult};

/// Collects a request's results from the owners. It runs two rounds for [`DecisionMode::Reserve`], and one otherwise.
#[derive(Clone, Debug)]
pub struct TwoPhaseReservation {
    mode: DecisionMode,
    /// The result of each operation in this round. `None` while it is pending.
    results: Vec<Option<OpResult>>,
}

impl TwoPhaseReservation {
    /// Starts with all operations pending. [`DecisionMode::Reserve`] becomes [`DecisionMode::Commit`] once all are reserved.
    #[must_use]
    pub fn new(ops: usize, mode: DecisionMode) -> Self {
        Self {
            mode,
            results: vec![None; ops],
        }
    }

    /// The mode of the current round.
    #[must_use]
    pub fn mode(&self) -> DecisionMode {
        self.mode
    }

    /// Whether the operation at `index` still needs a result.
    #[must_use]
    pub fn is_pending(&self, index: usize) -> bool {
        self.results.get(index).is_some_and(Option::is_none)
    }

    /// Records the results of the operations at `indexes`.
    pub fn record(&mut self, indexes: &[usize], results: impl IntoIterator<Item = OpResult>) {
        for (index, result) in indexes.iter().zip(results) {
            self.results[*index] = Some(result);
        }
    }

    /// The final decision, or `None` while operations are pending. Starting the commit round makes all of them pending again.
    pub fn decision(&mut self, ops: &[CounterOp]) -> Option<Decision> {
        let results = self.results.iter().copied();
        let results = results.collect::<Option<Vec<_>>>()?;
        let mut pairs = ops.iter().zip(&results);
        let is_allowed = pairs.all(|(op, result)| result.is_within_limit || op.is_shadow);
        if planted!(SkipsCommitPhase) {
            return Some(Decision {
                is_allowed,
                results,
            });
        }
        if let DecisionMode::Reserve(request) = self.mode
            && is_allowed
        {
            self.mode = DecisionMode::Commit(request);
            self.results.fill(None);
            return None;
        }
        Some(Decision {
            is_allowed,
            results,
        })
    }

    /// The reservation number of a refused request. The caller must release it at every owner.
    #[must_use]
    pub fn to_release(&self, decision: &Decision) -> Option<u64> {
        match self.mode {
            DecisionMode::Reserve(request) | DecisionMode::Commit(request)
                if !decision.is_allowed =>
            {
                Some(request)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_network::op;
    use crate::{Algorithm, Counters, Micros, RESERVATION_TTL};

    const NOW: Micros = 20_000 * 86_400 * 1_000_000;

    /// An operation on each of two owners' counters.
    fn ops(limits: [u32; 2]) -> [CounterOp; 2] {
        limits.map(|limit| op(Algorithm::SlidingLog, limit, 60, 1))
    }

    fn run_round(
        owners: &mut [Counters; 2],
        reservation: &mut TwoPhaseReservation,
        ops: &[CounterOp],
        now: Micros,
    ) {
        let mode = reservation.mode();
        for (at, owner) in owners.iter_mut().enumerate() {
            let outcome = owner.decide(&ops[at..=at], mode, now);
            reservation.record(&[at], outcome.results);
        }
    }

    fn remaining(owner: &mut Counters, op: &CounterOp, now: Micros) -> u32 {
        let seen = owner.decide(std::slice::from_ref(op), DecisionMode::Explain, now);
        seen.results[0].remaining
    }

    #[test]
    fn consumes_from_all_owners_or_none() {
        let mut owners = [Counters::new(9), Counters::new(9)];
        let ops = ops([5, 1]);
        let mut decide = |request| {
            let mut reservation = TwoPhaseReservation::new(2, DecisionMode::Reserve(request));
            run_round(&mut owners, &mut reservation, &ops, NOW);
            if let Some(refused) = reservation.decision(&ops) {
                let released = reservation.to_release(&refused);
                assert_eq!((refused.is_allowed, released), (false, Some(request)));
                owners.iter_mut().for_each(|it| it.release(request, NOW));
                return false;
            }
            assert_eq!(remaining(&mut owners[0], &ops[0], NOW), 4, "it is reserved");
            run_round(&mut owners, &mut reservation, &ops, NOW);
            let decision = reservation.decision(&ops).unwrap();
            assert_eq!(reservation.to_release(&decision), None);
            decision.is_allowed
        };
        assert_eq!([decide(1), decide(2), decide(3)], [true, false, false]);
        assert_eq!(remaining(&mut owners[0], &ops[0], NOW), 4);
    }

    #[test]
    fn reservation_expires_and_late_commit_is_decided_again() {
        let (mut owner, [op, _]) = (Counters::new(9), ops([1, 1]));
        let ops = [op];
        let mut outcome = |mode, now| owner.decide(&ops, mode, now).is_allowed;
        assert!(outcome(DecisionMode::Reserve(1), NOW));
        assert!(!outcome(
            DecisionMode::Reserve(2),
            NOW + RESERVATION_TTL - 1
        ));
        assert!(outcome(DecisionMode::Reserve(3), NOW + RESERVATION_TTL));
        assert!(
            !outcome(DecisionMode::Commit(1), NOW + RESERVATION_TTL),
            "another has it"
        );
        assert!(outcome(DecisionMode::Commit(3), NOW + RESERVATION_TTL));
        assert!(!outcome(DecisionMode::Decide, NOW + 3 * RESERVATION_TTL));
    }
}
