//! Converts rules from the RateLimiter custom resource to the types of `quorate-rate-limiter-core`.

use std::num::NonZeroU32;

use quorate_rate_limiter_core as core;
use quorate_wire::rate_limiter::{Algorithm, Mode, OnPartition, Rule, Sharing, Unit};

/// The rule name reported for limit overrides in responses and metrics. It is not a valid name for a rule.
pub const OVERRIDE_NAME: &str = "(own)";

/// Converts validated rules.
pub fn compiled(rules: &[Rule]) -> Vec<core::Rule> {
    rules.iter().map(rule).collect()
}

fn rule(rule: &Rule) -> core::Rule {
    let quota = quota(rule);
    core::Rule {
        name: rule.name.clone(),
        domain: rule.domain.clone(),
        when: rule
            .when
            .iter()
            .filter_map(core::Condition::from_spec)
            .collect(),
        by: rule.by.clone(),
        by_network: rule.by_network.as_ref().map(|network| core::Network {
            key: network.key.clone(),
            ipv4: network.ipv4,
            ipv6: network.ipv6,
        }),
        effect: match rule.mode {
            Mode::Enforce => core::Effect::Limit(quota),
            Mode::Shadow => core::Effect::Shadow(quota),
            Mode::Unlimited => core::Effect::Unlimited,
        },
        overdraft: rule.overdraft,
        original_limit: None,
        replaces: rule.replaces.clone(),
        sharing: match rule.sharing {
            Sharing::Owner => core::Sharing::Owner,
            Sharing::Lease => core::Sharing::Lease,
            Sharing::Gossip => core::Sharing::Gossip,
        },
        on_partition: match rule.on_partition {
            OnPartition::Local => core::OnPartition::Local,
            OnPartition::Deny => core::OnPartition::Deny,
            OnPartition::Allow => core::OnPartition::Allow,
        },
    }
}

fn quota(rule: &Rule) -> core::Quota {
    let limit = rule.limit.unwrap_or(0);
    core::Quota {
        algorithm: match rule.algorithm {
            Algorithm::TokenBucket => core::Algorithm::TokenBucket,
            Algorithm::LeakyBucket => core::Algorithm::LeakyBucket,
            Algorithm::FixedWindow => core::Algorithm::FixedWindow,
            Algorithm::SlidingWindow => core::Algorithm::SlidingWindow,
            Algorithm::SlidingLog => core::Algorithm::SlidingLog,
        },
        limit,
        burst: rule.burst.unwrap_or(limit),
        window: core::Window {
            count: NonZeroU32::new(rule.every).unwrap_or(NonZeroU32::MIN),
            unit: match rule.unit {
                Unit::Second => core::Unit::Second,
                Unit::Minute => core::Unit::Minute,
                Unit::Hour => core::Unit::Hour,
                Unit::Day => core::Unit::Day,
                Unit::Week => core::Unit::Week,
                Unit::Month => core::Unit::Month,
                Unit::Year => core::Unit::Year,
            },
        },
    }
}

#[cfg(test)]
mod tests {
    use quorate_wire::rate_limiter::RuleSet;

    use super::*;

    #[test]
    fn rule_converts_to_the_core_form() {
        let rules = r#"{"version":1,"rules":[{"name":"a","when":[{"key":"k","network":"10.0.0.0/8"}],"by":["u"],"limit":5,"unit":"Hour","every":2,"algorithm":"LeakyBucket","mode":"Shadow"}]}"#;
        let rules = RuleSet::read(rules).unwrap().rules;
        let window = core::Window {
            count: NonZeroU32::new(2).unwrap(),
            unit: core::Unit::Hour,
        };
        let quota = core::Quota::new(core::Algorithm::LeakyBucket, 5, window);
        let rule = compiled(&rules).remove(0);
        assert_eq!(rule.effect, core::Effect::Shadow(quota));
        let network = core::Matcher::Network("10.0.0.0/8".parse().unwrap());
        assert_eq!(rule.when[0].matcher, network);
    }
}
