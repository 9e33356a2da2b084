//! Tenant overrides in the RateLimiter simulation. Members propose changes that race with each other,
//! and every read is compared with a model of the committed versions.

use quorate_rate_limiter_core::CounterOp;
use quorate_rate_limiter_core::overrides::{Change, Override};
use quorate_rate_limiter_core::ring::{Command, Metadata};

use super::state::World;
use crate::harness::Phase;
use crate::queue::ms;

/// The name and the index of the rule whose limit is overridden.
const RULE: &str = "user";
const RULE_INDEX: usize = 1;

impl World {
    /// Sometimes returns a change that is based on a member's read.
    pub(super) fn draw_override(&mut self, read: &Metadata) -> Option<Command> {
        if !self.kind.parameters.overrides || self.phase != Phase::Faults || self.rng.u8(..4) > 0 {
            return None;
        }
        let now = (self.now() / ms(1000)) as i64;
        let rule = RULE.to_owned();
        let tenant = self.rng.u8(..3).to_string();
        let change = if self.rng.u8(..3) == 0 {
            Change::Delete { rule, tenant }
        } else {
            Change::Put(Override {
                rule,
                key: "tenant".into(),
                tenant,
                limit: self.rng.u32(1..20),
                burst: None,
                expires_at: self.rng.bool().then_some(now + 1),
            })
        };
        Some(Command::Overrides {
            base: read.overrides.as_ref().map_or(0, |it| it.0),
            changes: vec![change],
            now,
        })
    }

    /// Applies a committed command to the model, and to the clients' rules.
    pub(super) fn commit_overrides(&mut self, base: u64, changes: &[Change], now: i64) {
        let versions = &mut self.kind.overrides;
        if base as usize + 1 != versions.len() {
            return self.counters.add("outdated changes of overrides");
        }
        let mut items = versions[base as usize].clone();
        items.retain(|_, it| it.expires_at.is_none_or(|expiry| now < expiry));
        for change in changes {
            match change {
                Change::Put(item) => items.insert(item.tenant.clone(), item.clone()),
                Change::Delete { tenant, .. } => items.remove(tenant),
            };
        }
        versions.push(items);
        self.counters.add("overrides changed");
        self.compile_rules();
    }

    /// Gives the clients the current limits and overrides.
    pub(super) fn compile_rules(&mut self) {
        let mut rules = self.kind.parameters.rules();
        for item in self
            .kind
            .overrides
            .last()
            .expect("version 0 is empty")
            .values()
        {
            rules.set_override(RULE_INDEX, item);
        }
        self.kind.rules = rules;
    }

    /// Checks that a read returns a committed version, and at least `min_version`.
    pub(super) fn check_read_overrides(&self, read: &Metadata, min_version: usize) {
        let (version, items) =
            read.overrides
                .as_ref()
                .map_or((0, Vec::new()), |(version, json)| {
                    let items = serde_json::from_slice::<Vec<Override>>(json);
                    (*version as usize, items.expect("the overrides decode"))
                });
        let committed = self.kind.overrides.get(version);
        assert!(
            version >= min_version && committed.is_some_and(|it| it.values().eq(&items)),
            "overrides: a read after version {min_version} returns {items:?} for version {version}, which has {committed:?}"
        );
    }

    /// Checks that a tenant's request gets its own limit, or else the rule's.
    pub(super) fn check_overridden_limit(&mut self, tenant: &str, ops: &[CounterOp]) {
        if let Some(op) = ops.iter().find(|op| op.rule == Some(RULE_INDEX)) {
            let own = self.kind.overrides.last().and_then(|it| it.get(tenant));
            let limit = own.map_or(self.kind.parameters.limits[RULE_INDEX], |it| it.limit);
            assert_eq!(op.quota.limit, limit, "overrides: the limit of {tenant}");
            self.counters
                .add_if("requests under a tenant's override", own.is_some());
        }
    }
}
