//! Two-phase reservation for a request whose counters have several owners. Every owner first reserves the cost, and consumes
//! it only when all have reserved. A request that one owner refuses consumes nothing at the others.
//!
//! A reservation that is neither committed nor released, after a crash or a lost message, expires after
//! [`crate::RESERVATION_TTL`]. A later commit is decided again, so a request may be refused early but never exceeds a limit.

use crate::planted::planted;
use crate::{Claim, ClaimResult, Decision, DecisionMode};

/// Collects a request's results from the owners. It runs two rounds for [`DecisionMode::Reserve`], and one otherwise.
#[derive(Clone, Debug)]
pub struct TwoPhaseReservation {
    mode: DecisionMode,
    /// The result of each claim in this round. `None` while it is pending.
    results: Vec<Option<ClaimResult>>,
}

impl TwoPhaseReservation {
    /// Starts with all claims pending. [`DecisionMode::Reserve`] becomes [`DecisionMode::Commit`] once all are reserved.
    #[must_use]
    pub fn new(claims: usize, mode: DecisionMode) -> Self {
        Self {
            mode,
            results: vec![None; claims],
        }
    }

    /// The mode of the current round.
    #[must_use]
    pub fn mode(&self) -> DecisionMode {
        self.mode
    }

    /// Whether the claim at `index` still needs a result.
    #[must_use]
    pub fn is_pending(&self, index: usize) -> bool {
        self.results.get(index).is_some_and(Option::is_none)
    }

    /// Records the results of the claims at `indexes`.
    pub fn record(&mut self, indexes: &[usize], results: impl IntoIterator<Item = ClaimResult>) {
        for (index, result) in indexes.iter().zip(results) {
            self.results[*index] = Some(result);
        }
    }

    /// The final decision, or `None` while claims are pending. Starting the commit round makes all of them pending again.
    pub fn decision(&mut self, claims: &[Claim]) -> Option<Decision> {
        let results = self.results.iter().copied();
        let results = results.collect::<Option<Vec<_>>>()?;
        let mut pairs = claims.iter().zip(&results);
        let is_allowed = pairs.all(|(claim, result)| result.is_within_limit || claim.is_shadow);
        if let DecisionMode::Reserve(request) = self.mode
            && is_allowed
            && !planted!(SkipsCommitPhase)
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
    use crate::test_network::claim;
    use crate::{Algorithm, Counters, Micros, RESERVATION_TTL};

    const NOW: Micros = 20_000 * 86_400 * 1_000_000;

    /// A claim on each of two owners' counters.
    fn claims(limits: [u32; 2]) -> [Claim; 2] {
        limits.map(|limit| claim(Algorithm::SlidingLog, limit, 60, 1))
    }

    fn run_round(
        owners: &mut [Counters; 2],
        reservation: &mut TwoPhaseReservation,
        claims: &[Claim],
        now: Micros,
    ) {
        let mode = reservation.mode();
        for (at, owner) in owners.iter_mut().enumerate() {
            let outcome = owner.decide(&claims[at..=at], mode, now);
            reservation.record(&[at], outcome.results);
        }
    }

    fn remaining(owner: &mut Counters, claim: &Claim, now: Micros) -> u32 {
        let seen = owner.decide(std::slice::from_ref(claim), DecisionMode::Explain, now);
        seen.results[0].remaining
    }

    #[test]
    fn consumes_from_all_owners_or_none() {
        let mut owners = [Counters::new(9), Counters::new(9)];
        let claims = claims([5, 1]);
        let mut decide = |request| {
            let mut reservation = TwoPhaseReservation::new(2, DecisionMode::Reserve(request));
            run_round(&mut owners, &mut reservation, &claims, NOW);
            if let Some(refused) = reservation.decision(&claims) {
                let released = reservation.to_release(&refused);
                assert_eq!((refused.is_allowed, released), (false, Some(request)));
                owners.iter_mut().for_each(|it| it.release(request, NOW));
                return false;
            }
            assert_eq!(
                remaining(&mut owners[0], &claims[0], NOW),
                4,
                "it is reserved"
            );
            run_round(&mut owners, &mut reservation, &claims, NOW);
            let decision = reservation.decision(&claims).unwrap();
            assert_eq!(reservation.to_release(&decision), None);
            decision.is_allowed
        };
        assert_eq!([decide(1), decide(2), decide(3)], [true, false, false]);
        assert_eq!(remaining(&mut owners[0], &claims[0], NOW), 4);
    }

    #[test]
    fn reservation_expires_and_late_commit_is_decided_again() {
        let (mut owner, [claim, _]) = (Counters::new(9), claims([1, 1]));
        let claims = [claim];
        let mut outcome = |mode, now| owner.decide(&claims, mode, now).is_allowed;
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
