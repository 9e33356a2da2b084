//! RateLimiter rules with `overdraft`, which count a request's cost even if the request is refused. They suit costs that are
//! known only after the response, such as LLM tokens.
//!
//! The request is first decided as usual, and a refusal consumes nothing. A second round then consumes the cost on the counters
//! of those rules, with [`Action::ForceConsume`]. An allowed request needs no second round.

use crate::{Action, CounterOp, Decision, Rules};

/// The costs that a refused request must still consume, because their rules have `overdraft`.
#[derive(Debug)]
pub struct Overdraft {
    /// For each forced operation, the index of the original one in the request.
    indexes: Vec<usize>,
    forced_ops: Vec<CounterOp>,
}

impl Overdraft {
    /// Collects the operations of rules with `overdraft` that the decision did not apply. Returns `None` if there are none.
    #[must_use]
    pub fn of(rules: &Rules, ops: &[CounterOp], decision: &Decision) -> Option<Self> {
        let (mut indexes, mut forced_ops) = (Vec::new(), Vec::new());
        for (index, (op, op_result)) in ops.iter().zip(&decision.results).enumerate() {
            let is_taken = decision.is_allowed && op_result.is_within_limit;
            if is_taken || op.action != Action::Consume || op.cost == 0 {
                continue;
            }
            let rule = op.rule.and_then(|number| rules.get(number));
            if rule.is_some_and(|rule| rule.overdraft) {
                indexes.push(index);
                forced_ops.push(CounterOp {
                    action: Action::ForceConsume,
                    // If the counter table has no room for one operation, the others must still apply.
                    is_shadow: true,
                    ..op.clone()
                });
            }
        }
        (!forced_ops.is_empty()).then_some(Self {
            indexes,
            forced_ops,
        })
    }

    /// The operations for the second round.
    #[must_use]
    pub fn forced_ops(&self) -> &[CounterOp] {
        &self.forced_ops
    }

    /// Updates the remaining quota and the retry time in `decision` from the second round. The verdict does not change.
    pub fn update(&self, decision: &mut Decision, forced: &Decision) {
        for (index, forced) in self.indexes.iter().zip(&forced.results) {
            let op_result = &mut decision.results[*index];
            op_result.remaining = op_result.remaining.min(forced.remaining);
            op_result.reset_after = op_result.reset_after.max(forced.reset_after);
            if !op_result.is_within_limit {
                op_result.retry_after = op_result.retry_after.max(forced.retry_after);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::ALGORITHMS;
    use crate::gossip::Gossip;
    use crate::ring::{ProcessId, Ring};
    use crate::{
        Algorithm, Counters, DecisionMode, Descriptor, Effect, Micros, OnPartition, Quota, Rule,
        Sharing, Unit,
    };

    const HOUR: Micros = 3_600_000_000;
    const NOW: Micros = 480_000 * HOUR;

    fn rule(name: &str, algorithm: Algorithm, limit: u32, overdraft: bool) -> Rule {
        Rule {
            name: name.into(),
            domain: None,
            when: vec![],
            by: vec![],
            by_network: None,
            effect: Effect::Limit(Quota::new(algorithm, limit, Unit::Hour)),
            overdraft,
            original_limit: None,
            replaces: vec![],
            sharing: Sharing::Owner,
            on_partition: OnPartition::Local,
        }
    }

    fn ops(rules: &Rules, cost: u32) -> Vec<CounterOp> {
        let descriptor = Descriptor {
            domain: "d",
            entries: &[],
            cost,
            action: Action::Consume,
            limit_override: None,
        };
        rules.counter_ops(&[descriptor]).ops
    }

    fn request(counters: &mut Counters, rules: &Rules, cost: u32, now: Micros) -> Decision {
        let ops = ops(rules, cost);
        let mut decision = counters.decide(&ops, DecisionMode::Decide, now);
        if let Some(overdraft) = Overdraft::of(rules, &ops, &decision) {
            let forced = counters.decide(overdraft.forced_ops(), DecisionMode::Decide, now);
            overdraft.update(&mut decision, &forced);
        }
        decision
    }

    #[test]
    fn a_budget_that_is_charged_after_each_response_is_enforced() {
        for algorithm in ALGORITHMS {
            for (overdraft, expected) in [(true, [true, true, false]), (false, [true; 3])] {
                let rules = Rules::new(vec![rule("tokens", algorithm, 1000, overdraft)], (1, 2));
                let mut counters = Counters::new(9);
                let allowed = [(); 3].map(|()| {
                    let is_allowed = request(&mut counters, &rules, 0, NOW).is_allowed;
                    if is_allowed {
                        request(&mut counters, &rules, 600, NOW);
                    }
                    is_allowed
                });
                assert_eq!(allowed, expected, "{algorithm:?}");
            }
        }
    }

    #[test]
    fn the_retry_time_includes_the_debt() {
        for algorithm in ALGORITHMS {
            let rules = Rules::new(vec![rule("tokens", algorithm, 1000, true)], (1, 2));
            let mut counters = Counters::new(9);
            let op_result = request(&mut counters, &rules, 2500, NOW).results[0];
            assert_eq!((op_result.is_within_limit, op_result.remaining), (false, 0));
            let retry_at = NOW + op_result.retry_after.unwrap();
            let full = ops(&rules, 1000);
            let mut fits = |now| {
                counters
                    .decide(&full, DecisionMode::Explain, now)
                    .is_allowed
            };
            assert!(!fits(retry_at - 1) && fits(retry_at), "{algorithm:?}");
        }
    }

    #[test]
    fn a_charge_is_recorded_when_another_rule_refuses_the_request() {
        let rules = vec![
            rule("requests", Algorithm::FixedWindow, 10, false),
            rule("tokens", Algorithm::FixedWindow, 1000, true),
        ];
        let (rules, mut counters) = (Rules::new(rules, (1, 2)), Counters::new(9));
        for (cost, is_allowed) in [(600, false), (0, true)] {
            let decision = request(&mut counters, &rules, cost, NOW);
            let remaining: Vec<_> = decision.results.iter().map(|it| it.remaining).collect();
            assert_eq!(
                (decision.is_allowed, remaining),
                (is_allowed, vec![10, 400])
            );
        }
    }

    #[test]
    fn gossip_reports_a_charge_to_the_other_members() {
        let rules = vec![rule("tokens", Algorithm::TokenBucket, 1000, true)];
        let (rules, mut counters) = (Rules::new(rules, (1, 2)), Counters::new(9));
        let mut gossip = Gossip::new(ProcessId {
            name: "a-0".into(),
            incarnation: 1,
        });
        gossip.set_ring(&Ring {
            version: 2,
            members: [("a-0".to_owned(), 1), ("a-1".to_owned(), 1)].into(),
        });
        let ops = ops(&rules, 1200);
        let refused = counters.decide(&ops, DecisionMode::Decide, NOW);
        let overdraft = Overdraft::of(&rules, &ops, &refused).unwrap();
        gossip.decide(
            overdraft.forced_ops(),
            DecisionMode::Decide,
            2,
            NOW,
            |forced_ops| counters.decide(forced_ops, DecisionMode::Decide, NOW),
        );
        assert_eq!(gossip.next_messages(NOW)[0].1.batches[0].1[0].count, 1200);
    }

    #[test]
    fn a_rule_that_allowed_the_request_reports_its_reset_but_no_retry_time() {
        let rules = vec![
            rule("requests", Algorithm::FixedWindow, 10, false),
            rule("tokens", Algorithm::FixedWindow, 1000, true),
        ];
        let decision = request(&mut Counters::new(9), &Rules::new(rules, (1, 2)), 600, NOW);
        let tokens = decision.results[1];
        assert_eq!((tokens.retry_after, tokens.reset_after), (Some(0), HOUR));
    }

    #[test]
    fn only_a_cost_that_was_not_consumed_needs_a_second_round() {
        let rules = Rules::new(
            vec![rule("tokens", Algorithm::FixedWindow, 9, true)],
            (1, 2),
        );
        for (action, cost, is_allowed, fits, expected) in [
            (Action::Consume, 1, true, true, false),
            (Action::Consume, 1, true, false, true),
            (Action::Consume, 0, false, false, false),
            (Action::Refund, 1, false, true, false),
        ] {
            let mut ops = ops(&rules, cost);
            ops[0].action = action;
            let results = vec![crate::OpResult::without_counter(fits, 0, 0)];
            let overdraft = Overdraft::of(
                &rules,
                &ops,
                &Decision {
                    is_allowed,
                    results,
                },
            );
            assert_eq!(overdraft.is_some(), expected);
        }
    }
}
