//! A request's verdict with the result of each rule, from which the protocols build their responses.

use std::sync::Arc;
use std::time::Duration;

use quorate_rate_limiter_core::{Claim, Decision, Finding, RequestClaims};

use crate::rulebook::Page;
use crate::rules::OWN;

/// The retry time reported when the counter table is full. It is a guess.
const UNTIL_ROOM: Duration = Duration::from_secs(1);

/// A decision, with the rules and claims that it was made from.
pub struct Judgement {
    page: Arc<Page>,
    request: RequestClaims,
    decision: Decision,
}

/// The result of one rule for one counter.
#[derive(Clone, Copy)]
pub struct Said<'j> {
    /// The rule's name, or [`OVERRIDE_NAME`].
    pub name: &'j str,
    /// The claim.
    pub claim: &'j Claim,
    /// The claim's result.
    pub finding: &'j Finding,
}

impl Said<'_> {
    /// Whether this rule refuses the request. A rule in shadow mode never does.
    pub fn refuses(&self) -> bool {
        !self.finding.fits && !self.claim.is_shadow
    }

    /// A sort key: the result closest to refusing sorts first.
    pub fn tightness(&self) -> impl Ord + use<> {
        let (claim, finding) = (self.claim, self.finding);
        (!self.refuses(), claim.is_shadow, finding.remaining)
    }

    /// Time until a retry can succeed. `None` if the cost exceeds the counter's capacity.
    pub fn retry_after(&self) -> Option<Duration> {
        match self.finding.is_crowded_out {
            true => Some(UNTIL_ROOM),
            false => self.finding.wait.map(Duration::from_micros),
        }
    }
}

impl Judgement {
    /// Combines a decision with its rules and claims.
    pub fn new(page: Arc<Page>, request: RequestClaims, decision: Decision) -> Self {
        Self {
            page,
            request,
            decision,
        }
    }

    /// Whether the request is allowed.
    pub fn is_allowed(&self) -> bool {
        self.decision.is_allowed
    }

    /// The result for each counter, ordered by descriptor and then by rule.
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

    /// The longest leaky bucket delay among the enforcing rules.
    pub fn delay(&self) -> Duration {
        let enforced = self.said().filter(|said| !said.claim.is_shadow);
        let delays = enforced.map(|said| said.finding.delay);
        Duration::from_micros(delays.max().unwrap_or(0))
    }
}
