//! The protocol-independent entry point for rate limit decisions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_rate_limiter_core::{Ask, Claim, Decision, Overdraft, Purpose};
use quorate_wire::rate_limiter::RateLimiterMemberStatus;

use crate::judgement::Judgement;
use crate::ledger::Ledger;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::rulebook::Rulebook;

/// Requests of one batch or pipeline that are decided concurrently, so that their forwarded requests share a write.
pub const TOGETHER: usize = 256;

/// Matches descriptors against the rules, and decides locally or through the cluster.
pub struct Limiter {
    rulebook: Arc<Rulebook>,
    ledger: Arc<Ledger>,
    max_counters: usize,
    /// `None` in standalone mode.
    peers: Option<Arc<Peers>>,
    metrics: Metrics,
    allowed: AtomicU64,
    refused: AtomicU64,
}

impl Limiter {
    /// Creates a limiter.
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

    /// Decides all descriptors of a request atomically.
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

    /// The owner of a claim's counter. `None` in standalone mode.
    pub fn owner(&self, claim: &Claim) -> Option<String> {
        self.peers.as_ref()?.owner(claim.root)
    }

    /// Sweeps expired counters and updates the counter gauge.
    pub fn tick(&self) {
        self.ledger.tidy();
        self.metrics.counters.set(self.ledger.len() as i64);
    }

    /// The RateLimiter section of the status document.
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

    /// Why the latest rules could not be loaded, if so.
    pub fn problem(&self) -> Option<String> {
        self.rulebook.problem()
    }
}
