//! The edits of a RateLimiter that discard counters.

use quorate_api::{RateLimitRule, RateLimitSharing, RateLimitUnit, RateLimiterSpec};

use crate::Impact;
use crate::impact::restarts_members;

pub(super) fn of(old: &RateLimiterSpec, new: &RateLimiterSpec) -> Vec<Impact> {
    let mut found = Vec::new();
    let is_discarded = |rule: &&RateLimitRule| !new.rules.iter().any(|it| same_counters(rule, it));
    let discarded = old.rules.iter().filter(is_discarded);
    let discarded: Vec<_> = discarded.map(|it| it.name.as_str()).collect();
    if !discarded.is_empty() {
        let effect = format!(
            "the counted usage of these rules is discarded: {}",
            discarded.join(", ")
        );
        found.push(Impact::of_defaulted("spec.rules", effect));
    }
    // Shorter periods end within about the time of a rollout.
    let is_long =
        |it: &RateLimitRule| !matches!(it.unit, RateLimitUnit::Second | RateLimitUnit::Minute);
    let has_long_rule = old.rules.iter().any(is_long);
    match (old.is_persistent(), new.is_persistent()) {
        (false, true) if has_long_rule || old.replicas > 1 => {
            let effect =
                "all members restart at once to get their volumes, and lose their counters";
            let impact = Impact::new("spec.persistence.enabled", effect);
            let impact = impact.with_values(false, true);
            found.push(impact.unless_stated("/spec/persistence".into()));
        }
        (false, false) if has_long_rule && restarts_members(old, new) => {
            let effect = "is off, so a member that restarts for this edit loses its counters";
            found.push(Impact::new("spec.persistence", effect));
        }
        _ => {}
    }
    found
}

fn same_counters(old: &RateLimitRule, new: &RateLimitRule) -> bool {
    old.name == new.name
        && old.by == new.by
        && old.by_network == new.by_network
        && (old.algorithm, old.unit, old.every) == (new.algorithm, new.unit, new.every)
        && (old.sharing == RateLimitSharing::Gossip) == (new.sharing == RateLimitSharing::Gossip)
}
