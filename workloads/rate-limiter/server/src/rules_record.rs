//! The RateLimiter's rules in effect, with each edited rule's original limit. Counter keys are derived from that limit, so usage
//! survives an edit. A cluster stores this record in its Raft group.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::ring::Command;
use quorate_rate_limiter_core::{self as core, OriginalLimit};
use quorate_wire::rate_limiter::{Backpressure, Rule, RuleSet, validate_rules};
use serde::{Deserialize, Serialize};

use crate::rules::compiled;

/// A [`RuleSet`] and the original limits of its edited rules. Without those, both have the same JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RulesRecord {
    /// The resource's `metadata.generation`.
    pub version: u64,
    /// All rules.
    pub rules: Vec<Rule>,
    /// The protected services.
    #[serde(default, skip_serializing_if = "Backpressure::is_empty")]
    pub backpressure: Backpressure,
    /// By rule name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    original_limits: BTreeMap<String, OriginalLimit>,
}

impl From<RuleSet> for RulesRecord {
    fn from(set: RuleSet) -> Self {
        Self {
            version: set.version,
            rules: set.rules,
            backpressure: set.backpressure,
            original_limits: BTreeMap::new(),
        }
    }
}

fn current_limit(rule: &Rule) -> Option<OriginalLimit> {
    let limit = rule.limit?;
    let burst = rule.burst.unwrap_or(limit);
    Some(OriginalLimit { limit, burst })
}

impl RulesRecord {
    /// Decodes and validates what the group stores.
    pub fn decode(version: u64, text: &[u8]) -> Result<Self, String> {
        let record: Self = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        let mut errors = validate_rules(&record.rules);
        errors.extend(record.backpressure.validate(&record.rules));
        match errors.first() {
            Some(error) => Err(format!("{} {}", error.field, error.message)),
            None => Ok(Self { version, ..record }),
        }
    }

    /// The record after an edit. A rule that keeps its name keeps its original limit.
    pub fn edited(&self, set: RuleSet) -> Self {
        let before = self.rules.iter().filter_map(|rule| {
            let original = self.original_limits.get(&rule.name).copied();
            Some((&rule.name, original.or_else(|| current_limit(rule))?))
        });
        let before: BTreeMap<_, _> = before.collect();
        let changed = set.rules.iter().filter_map(|rule| {
            let original = *before.get(&rule.name)?;
            (Some(original) != current_limit(rule)).then(|| (rule.name.clone(), original))
        });
        Self {
            original_limits: changed.collect(),
            ..set.into()
        }
    }

    /// The command that stores it in the group.
    pub fn command(&self) -> Command {
        Command::Rules {
            version: self.version,
            text: serde_json::to_string(self).expect("rules are JSON"),
        }
    }

    /// The rules in the core's form.
    pub fn compile(&self) -> Vec<core::Rule> {
        let mut rules = compiled(&self.rules);
        for rule in &mut rules {
            rule.original_limit = self.original_limits.get(&rule.name).copied();
        }
        rules
    }
}
