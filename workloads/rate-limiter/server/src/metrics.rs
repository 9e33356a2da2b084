//! What a member counts. Objectives are made of `decisions` and `crowded_out`: all, and those that were refused for want of
//! memory though nobody had too much.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};
use quorate_rate_limiter_core::{Claim, Finding, Rule, Source};

use crate::rules::OWN;

/// What became of a claim, as the metrics call it.
const OUTCOMES: [&str; 4] = ["allowed", "near", "over", "shadow"];
/// So many parts of a limit are left where it is nearly reached.
const NEAR: u32 = 5;

/// What is counted.
#[derive(Clone)]
pub struct Metrics {
    /// Counters that are held.
    pub counters: IntGauge,
    crowded_out: IntCounter,
    capacity_rejections: IntCounter,
    in_doubt: IntCounter,
    decisions: IntCounterVec,
}

/// What each of some rules said: by its number, and then by outcome. The last are of requests' own limits.
pub struct Tally(Vec<[IntCounter; 4]>);

impl Metrics {
    /// Registers them.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let decisions = IntCounterVec::new(
            Opts::new(
                "quorate_rate_limiter_decisions_total",
                "Requests that a rule decided on",
            ),
            &["rule", "outcome"],
        )?;
        let counters = IntGauge::new(
            "quorate_rate_limiter_counters",
            "Counters that are held; those that count nothing any more make room",
        )?;
        let crowded_out = IntCounter::new(
            "quorate_rate_limiter_crowded_out_total",
            "Requests that were refused since all counters were in use",
        )?;
        let capacity_rejections = IntCounter::new(
            "quorate_rate_limiter_capacity_rejections_total",
            "Requests rejected because limits.maxCounters was reached",
        )?;
        registry.register(Box::new(capacity_rejections.clone()))?;
        let in_doubt = IntCounter::new(
            "quorate_rate_limiter_in_doubt_total",
            "Requests that a rule decided on by its onPartition, since what was counted is lost",
        )?;
        registry.register(Box::new(in_doubt.clone()))?;
        registry.register(Box::new(decisions.clone()))?;
        registry.register(Box::new(counters.clone()))?;
        registry.register(Box::new(crowded_out.clone()))?;
        Ok(Self {
            counters,
            crowded_out,
            capacity_rejections,
            in_doubt,
            decisions,
        })
    }

    /// For these rules. One that was there before is counted on.
    pub fn tally(&self, rules: &[Rule]) -> Tally {
        let names = rules.iter().map(|rule| rule.name.as_str()).chain([OWN]);
        let of_rule =
            |rule: &str| OUTCOMES.map(|outcome| self.decisions.with_label_values(&[rule, outcome]));
        Tally(names.map(of_rule).collect())
    }

    /// Tells no more of rules that are gone.
    pub fn forget<'r>(&self, names: impl Iterator<Item = &'r str>) {
        for name in names {
            for outcome in OUTCOMES {
                // Each was made with the others.
                let _ = self.decisions.remove_label_values(&[name, outcome]);
            }
        }
    }

    /// Counts what one rule said.
    pub fn count(&self, tally: &Tally, claim: &Claim, finding: &Finding) {
        let outcome = match (finding.fits, claim.is_shadow) {
            (true, _) if finding.remaining < claim.quota.most().div_ceil(NEAR) => 1,
            (true, _) => 0,
            (false, false) => 2,
            (false, true) => 3,
        };
        let last = tally.0.len() - 1;
        tally.0[claim.rule.unwrap_or(last)][outcome].inc();
        if finding.is_crowded_out {
            self.crowded_out.inc();
            self.capacity_rejections.inc();
        }
        if matches!(finding.source, Source::Doubt(_)) {
            self.in_doubt.inc();
        }
    }
}
