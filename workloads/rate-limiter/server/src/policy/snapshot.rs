//! The tenant overrides in effect for one version of the rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use quorate_rate_limiter_core::Rules;
use quorate_rate_limiter_core::overrides::{Override, OverrideSet};
use quorate_wire::rate_limiter::{
    MAX_LISTED_OVERRIDES, Mode, OverrideStatus, OverridesStatus, Rule, validate_rules,
};

/// The wall clock, in seconds since the Unix epoch.
pub fn now() -> i64 {
    Timestamp::now().as_second()
}

/// The stored overrides, and their effect when the rules were compiled.
#[derive(Default)]
pub struct OverrideSnapshot {
    /// The version in the Raft group. 0 until the first change.
    pub version: u64,
    /// Includes expired overrides until the next change.
    pub stored: Arc<OverrideSet>,
    /// The overrides that had not expired.
    pub items: Vec<OverrideStatus>,
    /// When the first of those expires.
    pub next_expiry: Option<i64>,
}

impl OverrideSnapshot {
    /// Adds the overrides that fit `rules` to their `compiled` form.
    pub fn new(
        version: u64,
        stored: Arc<OverrideSet>,
        rules: &[Rule],
        compiled: &mut Rules,
    ) -> Self {
        let indexes: BTreeMap<_, _> = rules.iter().map(|rule| &rule.name).zip(0..).collect();
        let (now, mut items) = (now(), Vec::new());
        for item in stored.live(now) {
            let index: Option<usize> = indexes.get(&item.rule).copied();
            let index = index.filter(|index| check(&rules[*index], item).is_ok());
            if let Some(index) = index {
                compiled.set_override(index, item);
            }
            items.push(describe(item, index.is_some()));
        }
        let next_expiry = stored.live(now).filter_map(|item| item.expires_at).min();
        Self {
            version,
            stored,
            items,
            next_expiry,
        }
    }

    /// The section of the member's status.
    pub fn status(&self) -> Option<OverridesStatus> {
        (self.version > 0).then(|| OverridesStatus {
            version: self.version,
            count: self.items.len() as u64,
            items: self
                .items
                .iter()
                .take(MAX_LISTED_OVERRIDES)
                .cloned()
                .collect(),
        })
    }
}

pub(super) fn describe(item: &Override, active: bool) -> OverrideStatus {
    let expiry = item
        .expires_at
        .and_then(|it| Timestamp::from_second(it).ok());
    OverrideStatus {
        rule: item.rule.clone(),
        tenant: item.tenant.clone(),
        limit: item.limit,
        burst: item.burst,
        expires_at: expiry.map(|it| it.to_string()),
        active,
    }
}

/// Checks that an override fits its rule. An error has the field and the message.
pub(super) fn check(rule: &Rule, item: &Override) -> Result<(), (String, String)> {
    let is_grouped = rule
        .by_network
        .as_ref()
        .is_some_and(|it| it.key == item.key);
    if rule.by.first() != Some(&item.key) || is_grouped || rule.mode == Mode::Unlimited {
        let message = "must have a limit, and a first `by` key that is not grouped by network";
        return Err(("rule".into(), message.into()));
    }
    let edited = Rule {
        limit: Some(item.limit),
        burst: item.burst,
        replaces: Vec::new(),
        ..rule.clone()
    };
    match validate_rules(&[edited]).pop() {
        Some(error) => Err((error.field.replace("rules[0].", ""), error.message)),
        None => Ok(()),
    }
}
