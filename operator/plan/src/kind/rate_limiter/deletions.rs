//! The edits of a RateLimiter that discard counters.

use quorate_api::{
    RateLimitRule, RateLimitSharing, RateLimitUnit, RateLimiterMode, RateLimiterSpec,
};

use crate::Deletion;
use crate::deletion::restarts_members;

pub(super) fn of(old: &RateLimiterSpec, new: &RateLimiterSpec) -> Vec<Deletion> {
    let mut found = Vec::new();
    let is_discarded = |rule: &&RateLimitRule| !new.rules.iter().any(|it| same_counters(rule, it));
    let discarded = old.rules.iter().filter(is_discarded);
    let discarded: Vec<_> = discarded.map(|it| it.name.as_str()).collect();
    if !discarded.is_empty() {
        let effect = format!(
            "the counted usage of these rules is discarded: {}",
            discarded.join(", ")
        );
        found.push(Deletion::of_defaulted("spec.rules", effect));
    }
    // Shorter periods end within about the time of a rollout.
    let is_long =
        |it: &RateLimitRule| !matches!(it.unit, RateLimitUnit::Second | RateLimitUnit::Minute);
    if new.mode != RateLimiterMode::Cluster
        && old.rules.iter().any(is_long)
        && restarts_members(old, new)
    {
        let effect = "is not Cluster, so a member that restarts for this edit loses its counters";
        found.push(Deletion::new("spec.mode", effect));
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
