//! Two-phase reservation for a request whose counters have several owners. Every owner first reserves the cost, and consumes
//! it only when all have reserved. A request that one owner refuses consumes nothing at the others.
//!
//! A reservation that is neither committed nor released, after a crash or a lost message, expires after
//! [`crate::RESERVATION_TTL`]. A later commit is decided again, so a request may be refused early but never exceeds a limit.

use crate::planted::planted;
use crate::{Claim, Decision, Finding, Purpose};

/// Collects a request's results from the owners. It runs two rounds for [`DecisionMode::Reserve`], and one otherwise.
#[derive(Clone, Debug)]
pub struct Accord {
    purpose: Purpose,
    /// The result of each claim in this round. `None` while it is pending.
    findings: Vec<Option<Finding>>,
}

impl Accord {
    /// Starts with all claims pending. [`DecisionMode::Reserve`] becomes [`DecisionMode::Commit`] once all are reserved.
    #[must_use]
    pub fn new(claims: usize, purpose: Purpose) -> Self {
        Self {
            purpose,
            findings: vec![None; claims],
        }
    }

    /// The mode of the current round.
    #[must_use]
    pub fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Whether the claim at `index` still needs a result.
    #[must_use]
    pub fn is_open(&self, place: usize) -> bool {
        self.findings.get(place).is_some_and(Option::is_none)
    }

    /// Records the results of the claims at `indexes`.
    pub fn found(&mut self, places: &[usize], findings: impl IntoIterator<Item = Finding>) {
        for (place, finding) in places.iter().zip(findings) {
            self.findings[*place] = Some(finding);
        }
    }

    /// The final decision, or `None` while claims are pending. Starting the commit round makes all of them pending again.
    pub fn decision(&mut self, claims: &[Claim]) -> Option<Decision> {
        let findings = self.findings.iter().copied();
        let findings = findings.collect::<Option<Vec<_>>>()?;
        let mut judged = claims.iter().zip(&findings);
        let is_allowed = judged.all(|(claim, finding)| finding.fits || claim.is_shadow);
        if let Purpose::Reserve(request) = self.purpose
            && is_allowed
            && !planted!(GoesOnTooEarly)
        {
            self.purpose = Purpose::Commit(request);
            self.findings.fill(None);
            return None;
        }
        Some(Decision {
            is_allowed,
            findings,
        })
    }

    /// The reservation number of a refused request. The caller must release it at every owner.
    #[must_use]
    pub fn released(&self, decision: &Decision) -> Option<u64> {
        match self.purpose {
            Purpose::Reserve(request) | Purpose::Commit(request) if !decision.is_allowed => {
                Some(request)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::claim;
    use crate::{Algorithm, Counters, HOLD, Micros};

    const NOW: Micros = 20_000 * 86_400 * 1_000_000;

    /// A claim on each of two owners' counters.
    fn claims(limits: [u32; 2]) -> [Claim; 2] {
        limits.map(|limit| claim(Algorithm::SlidingLog, limit, 60, 1))
    }

    fn ask(owners: &mut [Counters; 2], accord: &mut Accord, claims: &[Claim], now: Micros) {
        let purpose = accord.purpose();
        for (at, owner) in owners.iter_mut().enumerate() {
            let said = owner.decide(&claims[at..=at], purpose, now);
            accord.found(&[at], said.findings);
        }
    }

    fn left(owner: &mut Counters, claim: &Claim, now: Micros) -> u32 {
        let seen = owner.decide(std::slice::from_ref(claim), Purpose::Explain, now);
        seen.findings[0].remaining
    }

    #[test]
    fn it_takes_of_all_or_of_none() {
        let mut owners = [Counters::new(9), Counters::new(9)];
        let claims = claims([5, 1]);
        let mut decide = |request| {
            let mut accord = Accord::new(2, Purpose::Reserve(request));
            ask(&mut owners, &mut accord, &claims, NOW);
            if let Some(refused) = accord.decision(&claims) {
                let released = accord.released(&refused);
                assert_eq!((refused.is_allowed, released), (false, Some(request)));
                owners.iter_mut().for_each(|it| it.release(request, NOW));
                return false;
            }
            assert_eq!(left(&mut owners[0], &claims[0], NOW), 4, "it is reserved");
            ask(&mut owners, &mut accord, &claims, NOW);
            let decision = accord.decision(&claims).unwrap();
            assert_eq!(accord.released(&decision), None);
            decision.is_allowed
        };
        assert_eq!([decide(1), decide(2), decide(3)], [true, false, false]);
        assert_eq!(left(&mut owners[0], &claims[0], NOW), 4);
    }

    #[test]
    fn what_nobody_takes_is_free_again_and_what_is_taken_late_is_decided_on_anew() {
        let (mut owner, [claim, _]) = (Counters::new(9), claims([1, 1]));
        let claims = [claim];
        let mut said = |purpose, now| owner.decide(&claims, purpose, now).is_allowed;
        assert!(said(Purpose::Reserve(1), NOW));
        assert!(!said(Purpose::Reserve(2), NOW + HOLD - 1));
        assert!(said(Purpose::Reserve(3), NOW + HOLD));
        assert!(!said(Purpose::Commit(1), NOW + HOLD), "another has it");
        assert!(said(Purpose::Commit(3), NOW + HOLD));
        assert!(!said(Purpose::Decide, NOW + 3 * HOLD));
    }
}
