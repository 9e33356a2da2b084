//! A decision as the protocols tell it: what each rule said.

use std::sync::Arc;
use std::time::Duration;

use quorate_rate_limiter_core::{Claim, Decision, Finding, RequestClaims};

use crate::rulebook::Page;
use crate::rules::OWN;

/// Of a request that is refused since all counters are in use nobody knows when one is free.
const UNTIL_ROOM: Duration = Duration::from_secs(1);

/// A decision, and what it was made of.
pub struct Judgement {
    page: Arc<Page>,
    request: RequestClaims,
    decision: Decision,
}

/// What a counter said, and whose it is.
#[derive(Clone, Copy)]
pub struct Said<'j> {
    /// The rule's name, or [`OWN`].
    pub name: &'j str,
    /// What was asked.
    pub claim: &'j Claim,
    /// What came of it.
    pub finding: &'j Finding,
}

impl Said<'_> {
    /// Whether it refuses the request.
    pub fn refuses(&self) -> bool {
        !self.finding.fits && !self.claim.is_shadow
    }

    /// The less, the nearer to refusing.
    pub fn tightness(&self) -> impl Ord + use<> {
        let (claim, finding) = (self.claim, self.finding);
        (!self.refuses(), claim.is_shadow, finding.remaining)
    }

    /// When to ask again; never, where more is asked for than ever goes on at once.
    pub fn retry_after(&self) -> Option<Duration> {
        match self.finding.is_crowded_out {
            true => Some(UNTIL_ROOM),
            false => self.finding.wait.map(Duration::from_micros),
        }
    }
}

impl Judgement {
    /// Of these claims by these rules.
    pub fn new(page: Arc<Page>, request: RequestClaims, decision: Decision) -> Self {
        Self {
            page,
            request,
            decision,
        }
    }

    /// Whether the request may go on.
    pub fn is_allowed(&self) -> bool {
        self.decision.is_allowed
    }

    /// What each counter said, in the order of the asks and of the rules.
    pub fn said(&self) -> impl Iterator<Item = Said<'_>> {
        (0..self.request.claims.len()).map(|index| self.said_at(index))
    }

    /// Each result with the index of its descriptor. A result that several descriptors share is repeated for each.
    pub fn by_descriptor(&self) -> impl Iterator<Item = (usize, Said<'_>)> {
        let duplicates = self.request.duplicates.iter();
        let duplicates = duplicates.map(|(descriptor, index)| (*descriptor, self.said_at(*index)));
        self.said()
            .map(|said| (said.claim.ask, said))
            .chain(duplicates)
    }

    fn said_at(&self, index: usize) -> Said<'_> {
        let claim = &self.request.claims[index];
        Said {
            name: self.name(claim),
            claim,
            finding: &self.decision.findings[index],
        }
    }

    fn name(&self, claim: &Claim) -> &str {
        let rule = claim.rule.and_then(|number| self.page.rules.get(number));
        rule.map_or(OWN, |rule| rule.name.as_str())
    }

    /// How long the request is to wait before it goes on.
    pub fn delay(&self) -> Duration {
        let enforced = self.said().filter(|said| !said.claim.is_shadow);
        let delays = enforced.map(|said| said.finding.delay);
        Duration::from_micros(delays.max().unwrap_or(0))
    }
}
