//! Who decides, whatever protocol the question came by.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_rate_limiter_core::{Ask, Claim, Decision, Overdraft, Purpose};
use quorate_wire::rate_limiter::RateLimiterMemberStatus;

use crate::judgement::Judgement;
use crate::ledger::Ledger;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::rulebook::Rulebook;

/// So many requests of one client are decided on together: their questions to another member leave at once.
pub const TOGETHER: usize = 256;

/// The rules, and whoever has the counters.
pub struct Limiter {
    rulebook: Arc<Rulebook>,
    ledger: Arc<Ledger>,
    max_counters: usize,
    /// None of a member that keeps limits by itself.
    peers: Option<Arc<Peers>>,
    metrics: Metrics,
    allowed: AtomicU64,
    refused: AtomicU64,
}

impl Limiter {
    /// With nothing decided.
    pub fn new(
        rulebook: Arc<Rulebook>,
        (ledger, max_counters): (Arc<Ledger>, usize),
        peers: Option<Arc<Peers>>,
        metrics: Metrics,
    ) -> Self {
        Self {
            rulebook,
            ledger,
            max_counters,
            peers,
            metrics,
            allowed: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        }
    }

    /// Decides on all parts of a request at once.
    pub async fn judge(&self, asks: &[Ask<'_>], purpose: Purpose) -> Judgement {
        let page = self.rulebook.page();
        let request = page.rules.claims(asks);
        let claims = &request.claims;
        let mut decision = self.decide(claims, purpose).await;
        if purpose == Purpose::Decide {
            if let Some(overdraft) = Overdraft::of(&page.rules, claims, &decision) {
                let charged = self.decide(overdraft.charges(), purpose).await;
                overdraft.update(&mut decision, &charged);
            }
            let counter = match decision.is_allowed {
                true => &self.allowed,
                false => &self.refused,
            };
            counter.fetch_add(1, Ordering::Relaxed);
            let said = claims.iter().zip(&decision.findings);
            said.for_each(|(claim, finding)| self.metrics.count(&page.tally, claim, finding));
        }
        Judgement::new(page, request, decision)
    }

    async fn decide(&self, claims: &[Claim], purpose: Purpose) -> Decision {
        match &self.peers {
            Some(peers) => peers.decide(claims, purpose).await,
            None => self.ledger.decide(claims, purpose),
        }
    }

    /// Whose a claim's counter is, of several members that keep one limit.
    pub fn owner(&self, claim: &Claim) -> Option<String> {
        self.peers.as_ref()?.owner(claim.root)
    }

    /// Tidies up a little, and tells how many counters there are.
    pub fn tick(&self) {
        self.ledger.tidy();
        self.metrics.counters.set(self.ledger.len() as i64);
    }

    /// As the status document has it.
    pub fn status(&self) -> RateLimiterMemberStatus {
        let page = self.rulebook.page();
        RateLimiterMemberStatus {
            rules: page.rules.len() as u64,
            rules_version: page.version,
            counters: self.ledger.len() as u64,
            max_counters: self.max_counters as u64,
            allowed: self.allowed.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
        }
    }

    /// Why the member goes by earlier rules than it should.
    pub fn problem(&self) -> Option<String> {
        self.rulebook.problem()
    }
}
