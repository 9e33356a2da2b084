//! The RateLimiter's Prometheus metrics. The SLO compares `capacity_rejections`, requests refused only because the counter table
//! was full, with all `decisions`.

use prometheus::{IntCounter, IntCounterVec, IntGauge};
use quorate_rate_limiter_core::{CounterOp, OpResult, Rule, Source};
use quorate_server_base::metrics::{Registrar, Registry};

use crate::rules::OVERRIDE_NAME;

/// The values of the `outcome` label.
const OUTCOMES: [&str; 4] = ["allowed", "near", "over", "shadow"];
/// The outcome is `near` when less than `1 / NEAR_LIMIT_DIVISOR` of the quota remains.
const NEAR_LIMIT_DIVISOR: u32 = 5;

/// The member's metrics.
#[derive(Clone)]
pub struct Metrics {
    /// The number of entries in the counter table.
    pub counters: IntGauge,
    capacity_rejections: IntCounter,
    in_doubt: IntCounter,
    decisions: IntCounterVec,
}

/// Decision counters by rule index and outcome. The last row is for limit overrides.
pub struct RuleMetrics(Vec<[IntCounter; 4]>);

impl Metrics {
    /// Creates and registers the metrics.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        crate::errors::register_metric(registry)?;
        let add = Registrar::new(registry, "quorate_rate_limiter");
        Ok(Self {
            decisions: add.counters(
                "decisions_total",
                "Rate limit decisions by rule and outcome",
                &["rule", "outcome"],
            )?,
            counters: add.gauge(
                "counters",
                "Counters in memory, including expired ones that can be reused",
            )?,
            capacity_rejections: add.counter(
                "capacity_rejections_total",
                "Requests rejected because limits.maxCounters was reached",
            )?,
            in_doubt: add.counter(
                "in_doubt_total",
                "Decisions that used the rule's onPartition because earlier usage may have been lost",
            )?,
        })
    }

    /// The decision counters for a rule set. A rule that keeps its name keeps its series.
    pub fn for_rules(&self, rules: &[Rule]) -> RuleMetrics {
        let names = rules
            .iter()
            .map(|rule| rule.name.as_str())
            .chain([OVERRIDE_NAME]);
        let of_rule =
            |rule: &str| OUTCOMES.map(|outcome| self.decisions.with_label_values(&[rule, outcome]));
        RuleMetrics(names.map(of_rule).collect())
    }

    /// Removes the series of deleted rules.
    pub fn forget<'r>(&self, names: impl Iterator<Item = &'r str>) {
        for name in names {
            for outcome in OUTCOMES {
                // Cannot fail: all outcomes of a rule are created together.
                let _ = self.decisions.remove_label_values(&[name, outcome]);
            }
        }
    }

    /// Records one rule's result.
    pub fn count(&self, rule_metrics: &RuleMetrics, op: &CounterOp, result: &OpResult) {
        let outcome = match (result.is_within_limit, op.is_shadow) {
            (true, _) if result.remaining < op.quota.capacity().div_ceil(NEAR_LIMIT_DIVISOR) => 1,
            (true, _) => 0,
            (false, false) => 2,
            (false, true) => 3,
        };
        let last = rule_metrics.0.len() - 1;
        rule_metrics.0[op.rule.unwrap_or(last)][outcome].inc();
        if result.is_out_of_capacity {
            self.capacity_rejections.inc();
        }
        if matches!(result.source, Source::InDoubt(_)) {
            self.in_doubt.inc();
        }
    }
}
