//! The edits of a Cache that delete keys, or make it refuse writes.

use quorate_api::{Acknowledge, CacheMode, CacheSpec, Eviction, quantity};
use serde_json::json;

use crate::Impact;
use crate::impact::restarts_members;

pub(super) fn of(old: &CacheSpec, new: &CacheSpec) -> Vec<Impact> {
    let mut found = Vec::new();
    let overflow = match new.eviction {
        Eviction::NoEviction => {
            "a member whose keys no longer fit does not start, or refuses writes"
        }
        _ => "keys that no longer fit are evicted",
    };
    if quantity::whole(&new.memory) < quantity::whole(&old.memory) {
        let impact = Impact::of_defaulted("spec.memory", overflow);
        found.push(impact.with_values(&old.memory.0, &new.memory.0));
    }
    let effect = match new.mode {
        CacheMode::Standalone => "the keys of the removed shards are dropped",
        _ => "the keys must fit in the memory of the remaining shards",
    };
    found.extend(Impact::of_limit(
        "spec.shards",
        old.shards,
        new.shards,
        effect,
    ));
    found.extend(of_eviction(old.eviction, new.eviction));
    found.extend(of_acknowledge(old, new));
    found.extend(of_tier(old, new));
    found.extend(of_persistence(old, new));
    if old.acl.is_some() && new.acl.is_none() && new.auth.anonymous {
        let effect = "every client would have full access (it can go while `auth` has a password)";
        found.push(Impact::of_defaulted("spec.acl", effect));
    }
    found
}

fn of_eviction(old: Eviction, new: Eviction) -> Option<Impact> {
    let effect = if new.protection() < old.protection() {
        "keys are evicted at the memory limit"
    } else if new == Eviction::NoEviction && old != new {
        "writes are refused at the memory limit"
    } else {
        return None;
    };
    let impact = Impact::of_defaulted("spec.eviction", effect);
    Some(impact.with_values(format!("{old:?}"), format!("{new:?}")))
}

fn of_acknowledge(old: &CacheSpec, new: &CacheSpec) -> Option<Impact> {
    let refuses_writes = old.mode.has_controller()
        && old.acknowledge() == Acknowledge::Primary
        && new.acknowledge() == Acknowledge::Replica
        && old.replicas().min(new.replicas()) <= 1;
    let effect = "a shard refuses writes while it has no replica in sync";
    let impact = Impact::of_defaulted("spec.replication.acknowledge", effect);
    refuses_writes.then(|| impact.with_values("Primary", "Replica"))
}

/// Only a standalone member with persistence keeps its tier, and only at the same size.
fn of_tier(old: &CacheSpec, new: &CacheSpec) -> Option<Impact> {
    let size = |spec: &CacheSpec| spec.tier_size().map(quantity::whole);
    let survives_restart =
        |it: &CacheSpec| it.mode == CacheMode::Standalone && it.persistence().is_some();
    if size(new) != Some(size(old)?) {
        let [old, new] = [old, new].map(|it| match it.tier_size() {
            Some(size) => json!({ "size": size }),
            None => json!({ "enabled": false }),
        });
        let effect = "the values in the tier are dropped";
        return Some(Impact::of_block("spec.tier", &old, &new, effect));
    }
    let is_lost = restarts_members(old, new) && !(survives_restart(old) && survives_restart(new));
    let effect = "loses its values when a member restarts for this edit";
    is_lost.then(|| Impact::new("spec.tier", effect))
}

fn of_persistence(old: &CacheSpec, new: &CacheSpec) -> Option<Impact> {
    // Members restart before replicas are added.
    let has_no_copy = new.mode == CacheMode::Cluster && old.replicas().min(new.replicas()) == 0;
    let effect = match (old.persistence(), new.persistence()) {
        (Some(_), Some(_)) => return None,
        (Some(_), None) => "is turned off, so every member restarts without its keys",
        (None, Some(_)) => return Some(of_new_persistence(old, has_no_copy)),
        (None, None) => {
            // A standalone member's keys are staged while it gets its first volume.
            let is_staged = old.tier_size().is_none() && new.tier_size().is_some();
            let restarts_empty = has_no_copy || new.mode == CacheMode::Standalone && !is_staged;
            if !restarts_empty || !restarts_members(old, new) {
                return None;
            }
            "is off and there is no replica, so a member that restarts for this edit loses its keys"
        }
    };
    Some(Impact::new("spec.persistence", effect))
}

/// The members of a volatile cache restart to get persistence. A replica or the staging pod keeps the keys in memory meanwhile.
fn of_new_persistence(old: &CacheSpec, has_no_copy: bool) -> Impact {
    let effect = if has_no_copy {
        "the members must restart for that, which loses their keys unless an earlier edit adds replicas"
    } else if old.tier_size().is_some() {
        "the members must restart for that, which drops the values in the tier"
    } else {
        "a log limits the writes of one request to a sixteenth of memory, and its buffers take up to 31Mi from the keys"
    };
    let impact = Impact::new("spec.persistence.enabled", effect).with_values(false, true);
    impact.unless_stated("/spec/persistence".into())
}
