//! RateLimiter rule matching: maps a request's Envoy descriptors to one operation per matching counter. Rules are indexed, so
//! those that do not match cost nothing.

mod index;
mod rule;
#[cfg(test)]
mod tests;

use std::hash::Hash;

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::overrides::Override;
use crate::{Action, CounterOp, Micros, OnPartition, Quota, Sharing};

use index::{Index, Map};
use rule::{text, value};

pub use rule::{Condition, Effect, Matcher, Network, OriginalLimit, Rule};

/// The operations of a whole request. A counter that several descriptors match is counted once, with the largest of their costs.
#[derive(Debug, Default)]
pub struct RequestOps {
    /// One operation per counter and action, attributed to the first descriptor that matched.
    pub ops: Vec<CounterOp>,
    /// The further matches, as the index of the descriptor and the index in `ops`.
    pub duplicates: Vec<(usize, usize)>,
}

/// A rate limit descriptor, as in Envoy, with its domain and hits.
#[derive(Clone, Copy, Debug)]
pub struct Descriptor<'a> {
    /// Selects the rules.
    pub domain: &'a str,
    /// Keys and values.
    pub entries: &'a [(&'a str, &'a str)],
    /// The number of hits.
    pub cost: u32,
    /// Whether the hits are consumed or refunded.
    pub action: Action,
    /// A limit sent with the request. It applies instead of all rules.
    pub limit_override: Option<Quota>,
}

/// A compiled rule set.
#[derive(Debug)]
pub struct Rules {
    rules: Vec<Compiled>,
    by_domain: Map<String, Index>,
    any_domain: Index,
    /// The key prefix for limit overrides.
    override_hasher: SipHasher13,
    shard_hasher: SipHasher13,
}

#[derive(Debug)]
struct Compiled {
    rule: Rule,
    replaces: Vec<usize>,
    /// The limit and burst of single tenants, by the value of the first `by` key.
    overrides: Map<String, (u32, u32)>,
    /// The prefix of the counter keys: name, `by`, algorithm, window and [`OriginalLimit`].
    hasher: SipHasher13,
}

/// A counter with a window longer than this is a long-window counter: it is replicated to a backup member and checkpointed.
pub(crate) const LONG_WINDOW: Micros = 3_600_000_000;

impl Rules {
    /// Compiles the rules. Without `secret`, a client cannot construct colliding counter keys.
    #[must_use]
    pub fn new(rules: Vec<Rule>, secret: (u64, u64)) -> Self {
        let blank = SipHasher13::new_with_keys(secret.0, secret.1);
        let (replaced, (wildcard_index, domain_indexes)) = (replaced(&rules), indexes(&rules));
        let compiled = rules.into_iter().zip(replaced).map(|(rule, replaces)| {
            let mut hasher = blank;
            text(&mut hasher, &rule.name);
            rule.by.iter().for_each(|key| text(&mut hasher, key));
            if let Effect::Limit(quota) | Effect::Shadow(quota) = &rule.effect {
                let mut quota = *quota;
                if let Some(original) = rule.original_limit {
                    (quota.limit, quota.burst) = (original.limit, original.burst);
                }
                quota.hash(&mut hasher);
            }
            Compiled {
                rule,
                replaces,
                overrides: Map::default(),
                hasher,
            }
        });
        let mut own = blank;
        // No rule has an empty name.
        text(&mut own, "");
        Self {
            rules: compiled.collect(),
            by_domain: domain_indexes,
            any_domain: wildcard_index,
            override_hasher: own,
            shard_hasher: blank,
        }
    }

    /// Gives one tenant its own limit under the rule with this index. Its counters keep their keys,
    /// and so their usage.
    pub fn set_override(&mut self, number: usize, item: &Override) {
        let limits = (item.limit, item.burst.unwrap_or(item.limit));
        self.rules[number]
            .overrides
            .insert(item.tenant.clone(), limits);
    }

    /// The number of rules.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Whether there are no rules.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// A rule by its index in the list given to `new`.
    #[must_use]
    pub fn get(&self, number: usize) -> Option<&Rule> {
        self.rules.get(number).map(|compiled| &compiled.rule)
    }

    /// The rule names, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.rules
            .iter()
            .map(|compiled| compiled.rule.name.as_str())
    }

    /// The operations of a request with these descriptors.
    #[must_use]
    pub fn counter_ops(&self, descriptors: &[Descriptor<'_>]) -> RequestOps {
        let mut request = RequestOps::default();
        let ops = &mut request.ops;
        for (at, descriptor) in descriptors.iter().enumerate() {
            let earlier = ops.len();
            self.append_ops(at, descriptor, ops);
            let mut next = earlier;
            while let Some(&CounterOp {
                key,
                action: act,
                cost,
                ..
            }) = ops.get(next)
            {
                let is_same = |other: &CounterOp| (other.key, other.action) == (key, act);
                match ops[..earlier].iter().position(is_same) {
                    Some(first) => {
                        ops[first].cost = ops[first].cost.max(cost);
                        request.duplicates.push((at, first));
                        ops.remove(next);
                    }
                    None => next += 1,
                }
            }
        }
        request
    }

    /// Appends an operation for each counter that a descriptor matches. `at` is the descriptor's index in the request.
    pub fn append_ops(&self, at: usize, descriptor: &Descriptor<'_>, ops: &mut Vec<CounterOp>) {
        if let Some(quota) = descriptor.limit_override {
            let mut hasher = self.override_hasher;
            quota.hash(&mut hasher);
            text(&mut hasher, descriptor.domain);
            for (key, value) in descriptor.entries {
                text(&mut hasher, key);
                text(&mut hasher, value);
            }
            let shard_key = hasher.finish128().as_u128() as u64;
            return ops.push(op(at, descriptor, None, quota, (&hasher, shard_key)));
        }
        let matching = self.matching(descriptor.domain, descriptor.entries);
        ops.extend(matching.into_iter().filter_map(|number| {
            let Compiled {
                rule,
                hasher,
                overrides,
                ..
            } = &self.rules[number];
            let (mut quota, is_shadow) = match rule.effect {
                Effect::Limit(quota) => (quota, false),
                Effect::Shadow(quota) => (quota, true),
                Effect::Unlimited => return None,
            };
            if !overrides.is_empty()
                && let Some(limits) = overrides.get(value(descriptor.entries, rule.by.first()?)?)
            {
                (quota.limit, quota.burst) = *limits;
            }
            let mut hasher = *hasher;
            for key in &rule.by {
                rule.hash_value(key, value(descriptor.entries, key)?, &mut hasher);
            }
            let shard_key = self.shard_key(rule, descriptor.entries);
            let op = op(at, descriptor, Some(number), quota, (&hasher, shard_key));
            Some(CounterOp {
                key: op.key | u128::from(rule.sharing == Sharing::Gossip),
                is_shadow,
                sharing: rule.sharing,
                on_partition: rule.on_partition,
                ..op
            })
        }));
    }

    /// Hashes the rule's first `by` key and its value, so that a tenant's counters and those of its users share an owner.
    fn shard_key(&self, rule: &Rule, entries: &[(&str, &str)]) -> u64 {
        let mut hasher = self.shard_hasher;
        if let Some(key) = rule.by.first() {
            text(&mut hasher, key);
            rule.hash_value(key, value(entries, key).unwrap_or_default(), &mut hasher);
        }
        hasher.finish128().as_u128() as u64
    }

    /// The indexes of the matching rules that are not replaced, in order.
    fn matching(&self, domain: &str, entries: &[(&str, &str)]) -> Vec<usize> {
        let mut found = Vec::new();
        self.any_domain.find(entries, &mut found);
        if let Some(index) = self.by_domain.get(domain) {
            index.find(entries, &mut found);
        }
        found.retain(|at| self.rules[*at].rule.matches(entries));
        // A key may be there more than once, and lead to the same rule each time.
        found.sort_unstable();
        found.dedup();
        let replaces = found.iter().flat_map(|at| &self.rules[*at].replaces);
        let replaced: Vec<usize> = replaces.copied().collect();
        if !replaced.is_empty() {
            found.retain(|at| !replaced.contains(at));
        }
        found
    }
}

/// For each rule, the indexes of the rules that it replaces.
fn replaced(rules: &[Rule]) -> Vec<Vec<usize>> {
    let names = rules.iter().map(|rule| rule.name.as_str());
    let numbers: Map<&str, usize> = names.zip(0..).collect();
    let is_shadow = |rule: &Rule| matches!(rule.effect, Effect::Shadow(_));
    let of_rule = |rule: &Rule| {
        let names = rule.replaces.iter();
        let known = names.filter_map(|name| numbers.get(name.as_str()).copied());
        // A shadow rule must not change any verdict.
        let replaced = known.filter(|other| !is_shadow(rule) || is_shadow(&rules[*other]));
        replaced.collect()
    };
    rules.iter().map(of_rule).collect()
}

/// Builds the index of rules without a domain, and one index per domain.
fn indexes(rules: &[Rule]) -> (Index, Map<String, Index>) {
    let mut domains = Map::<Option<&str>, Vec<(usize, &Rule)>>::default();
    for (at, rule) in rules.iter().enumerate() {
        let of_domain = domains.entry(rule.domain.as_deref()).or_default();
        of_domain.push((at, rule));
    }
    let wildcard_index = domains.remove(&None::<&str>).unwrap_or_default();
    let others = domains
        .into_iter()
        .filter_map(|(domain, rules)| Some((domain?.to_owned(), Index::new(&rules))));
    (Index::new(&wildcard_index), others.collect())
}

fn op(
    at: usize,
    descriptor: &Descriptor<'_>,
    rule: Option<usize>,
    quota: Quota,
    (hasher, shard_key): (&SipHasher13, u64),
) -> CounterOp {
    let is_long = quota.length() > LONG_WINDOW;
    CounterOp {
        descriptor: at,
        rule,
        // The lowest bit marks a gossip counter, and the next one a window over an hour.
        key: (hasher.finish128().as_u128() & !3) | (u128::from(is_long) << 1),
        shard_key,
        quota,
        cost: descriptor.cost,
        action: descriptor.action,
        is_shadow: false,
        sharing: Sharing::Owner,
        reserved: 0,
        on_partition: OnPartition::Local,
    }
}
