//! Which counters a request touches. Rules are compiled to an index, so that those which do not hold cost nothing.

mod index;
#[cfg(test)]
mod tests;

use std::hash::{Hash, Hasher};
use std::net::IpAddr;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::{Act, Claim, Micros, OnPartition, Quota, Sharing};

use index::Index;

/// By words of the rules, which nobody sends us to make the map slow.
type Map<K, V> = HashMap<K, V, FixedState>;

/// Who is limited, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// No other rule has it.
    pub name: String,
    /// The only domain in which it holds; without one it holds in all, and counts them together.
    pub domain: Option<String>,
    /// What must be so for it to hold.
    pub when: Vec<Condition>,
    /// The keys whose values have a counter for each combination. Where one of them is missing the rule does not hold.
    pub by: Vec<String>,
    /// Of one of them, which addresses are one value.
    pub by_network: Option<Network>,
    /// What it does.
    pub effect: Effect,
    /// Whether charges are recorded even when the request is refused. See [`crate::Overdraft`].
    pub overdraft: bool,
    /// The limit before the rule was first edited, if that differs from the current one.
    pub original_limit: Option<OriginalLimit>,
    /// The names of rules that do not apply where this one does. A shadow rule replaces only shadow rules.
    pub replaces: Vec<String>,
    /// How members keep it together.
    pub sharing: Sharing,
    /// What is said while the owner of a counter cannot be asked.
    pub on_partition: OnPartition,
}

/// The limit from which a rule's counter keys are derived.
///
/// Stored keys and those of older members are a hash over the whole quota. Hashing the original limit instead of the current one
/// keeps the keys, and so the usage, when a limit is edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OriginalLimit {
    /// The original [`Quota::limit`].
    pub limit: u32,
    /// The original [`Quota::burst`].
    pub burst: u32,
}

/// The claims of a whole request. A counter that several descriptors match is charged once, with the largest of their costs.
#[derive(Debug, Default)]
pub struct RequestClaims {
    /// One claim per counter and act, attributed to the first descriptor that matched.
    pub claims: Vec<Claim>,
    /// The further matches, as the index of the descriptor and the index in `claims`.
    pub duplicates: Vec<(usize, usize)>,
}

/// Which addresses are counted together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The key whose values they are.
    pub key: String,
    /// Those of IPv4 that begin with so many equal bits.
    pub ipv4: u8,
    /// The same, of IPv6.
    pub ipv6: u8,
}

/// What a rule does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It refuses what is over the limit.
    Limit(Quota),
    /// It counts, and never refuses.
    Shadow(Quota),
    /// Nothing: it is there for what it replaces.
    Unlimited,
}

/// Something about the value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// Which.
    pub key: String,
    /// What must be so of one of its values.
    pub test: Test,
}

/// What must be so of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Test {
    /// It is this one.
    Is(String),
    /// It begins so.
    Begins(String),
    /// It is an address or a subnet within this network.
    Within(IpNet),
}

/// A part of a request.
#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    /// Whose rules hold.
    pub domain: &'a str,
    /// Keys and values.
    pub entries: &'a [(&'a str, &'a str)],
    /// How many requests it counts for.
    pub cost: u32,
    /// What is done with them.
    pub act: Act,
    /// A limit of its own, in place of all rules.
    pub own: Option<Quota>,
}

/// All rules.
#[derive(Debug)]
pub struct Rules {
    rules: Vec<Compiled>,
    of_domains: Map<String, Index>,
    of_all: Index,
    /// Of limits that requests bring.
    own: SipHasher13,
    roots: SipHasher13,
}

#[derive(Debug)]
struct Compiled {
    rule: Rule,
    replaces: Vec<usize>,
    /// The prefix of the counter keys: name, `by`, algorithm, window and [`OriginalLimit`].
    hasher: SipHasher13,
}

/// Counters of longer windows are kept through a restart of everything.
pub(crate) const LONG: Micros = 3_600_000_000;

/// No text has this byte, so that `ab` and `c` are not `a` and `bc`.
const END: u8 = 0xff;
/// Nor this one: no value is taken for a network.
const NETWORK: u8 = 0xfe;

fn text(hasher: &mut SipHasher13, text: &str) {
    hasher.write(text.as_bytes());
    hasher.write_u8(END);
}

impl Rules {
    /// Compiles them. Who does not know the secret finds no two requests that share a counter.
    #[must_use]
    pub fn new(rules: Vec<Rule>, secret: (u64, u64)) -> Self {
        let blank = SipHasher13::new_with_keys(secret.0, secret.1);
        let (replaced, (of_all, of_domains)) = (replaced(&rules), indexes(&rules));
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
                hasher,
            }
        });
        let mut own = blank;
        // The name of no rule.
        text(&mut own, "");
        Self {
            rules: compiled.collect(),
            of_domains,
            of_all,
            own,
            roots: blank,
        }
    }

    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// A rule by its number, which is its place in what was given.
    #[must_use]
    pub fn get(&self, number: usize) -> Option<&Rule> {
        self.rules.get(number).map(|compiled| &compiled.rule)
    }

    /// What they are called, in their order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.rules
            .iter()
            .map(|compiled| compiled.rule.name.as_str())
    }

    /// The claims of a request with these descriptors.
    #[must_use]
    pub fn claims(&self, asks: &[Ask<'_>]) -> RequestClaims {
        let mut request = RequestClaims::default();
        let claims = &mut request.claims;
        for (at, ask) in asks.iter().enumerate() {
            let earlier = claims.len();
            self.claim(at, ask, claims);
            let mut next = earlier;
            while let Some(&Claim { key, act, cost, .. }) = claims.get(next) {
                let is_same = |other: &Claim| (other.key, other.act) == (key, act);
                match claims[..earlier].iter().position(is_same) {
                    Some(first) => {
                        claims[first].cost = claims[first].cost.max(cost);
                        request.duplicates.push((at, first));
                        claims.remove(next);
                    }
                    None => next += 1,
                }
            }
        }
        request
    }

    /// Adds what this part of a request, the one of number `at`, would have of each counter that it touches.
    pub fn claim(&self, at: usize, ask: &Ask<'_>, claims: &mut Vec<Claim>) {
        if let Some(quota) = ask.own {
            let mut hasher = self.own;
            quota.hash(&mut hasher);
            text(&mut hasher, ask.domain);
            for (key, value) in ask.entries {
                text(&mut hasher, key);
                text(&mut hasher, value);
            }
            let root = hasher.finish128().as_u128() as u64;
            return claims.push(claim(at, ask, None, quota, (&hasher, root)));
        }
        let holding = self.holding(ask.domain, ask.entries);
        claims.extend(holding.into_iter().filter_map(|number| {
            let Compiled { rule, hasher, .. } = &self.rules[number];
            let (quota, is_shadow) = match rule.effect {
                Effect::Limit(quota) => (quota, false),
                Effect::Shadow(quota) => (quota, true),
                Effect::Unlimited => return None,
            };
            let mut hasher = *hasher;
            for key in &rule.by {
                rule.count_by(key, value(ask.entries, key)?, &mut hasher);
            }
            let root = self.root(rule, ask.entries);
            let claim = claim(at, ask, Some(number), quota, (&hasher, root));
            Some(Claim {
                key: claim.key | u128::from(rule.sharing == Sharing::Gossip),
                is_shadow,
                sharing: rule.sharing,
                on_partition: rule.on_partition,
                ..claim
            })
        }));
    }

    /// Of its first key and that one's value: so a tenant, his users and what these ask for have one owner.
    fn root(&self, rule: &Rule, entries: &[(&str, &str)]) -> u64 {
        let mut hasher = self.roots;
        if let Some(key) = rule.by.first() {
            text(&mut hasher, key);
            rule.count_by(key, value(entries, key).unwrap_or_default(), &mut hasher);
        }
        hasher.finish128().as_u128() as u64
    }

    /// The rules that hold, in their order.
    fn holding(&self, domain: &str, entries: &[(&str, &str)]) -> Vec<usize> {
        let mut found = Vec::new();
        self.of_all.find(entries, &mut found);
        if let Some(index) = self.of_domains.get(domain) {
            index.find(entries, &mut found);
        }
        found.retain(|at| self.rules[*at].rule.holds(entries));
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

/// Of each rule the numbers of those that it replaces.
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

/// Where to find the rules of all domains, and those of each.
fn indexes(rules: &[Rule]) -> (Index, Map<String, Index>) {
    let mut domains = Map::<Option<&str>, Vec<(usize, &Rule)>>::default();
    for (at, rule) in rules.iter().enumerate() {
        let of_domain = domains.entry(rule.domain.as_deref()).or_default();
        of_domain.push((at, rule));
    }
    let of_all = domains.remove(&None::<&str>).unwrap_or_default();
    let others = domains
        .into_iter()
        .filter_map(|(domain, rules)| Some((domain?.to_owned(), Index::new(&rules))));
    (Index::new(&of_all), others.collect())
}

fn claim(
    at: usize,
    ask: &Ask<'_>,
    rule: Option<usize>,
    quota: Quota,
    (hasher, root): (&SipHasher13, u64),
) -> Claim {
    let is_long = quota.length() > LONG;
    Claim {
        ask: at,
        rule,
        // The last bit says whether all members have the counter, and the one before whether its window is long.
        key: (hasher.finish128().as_u128() & !3) | (u128::from(is_long) << 1),
        root,
        quota,
        cost: ask.cost,
        act: ask.act,
        is_shadow: false,
        sharing: Sharing::Owner,
        reserved: 0,
        on_partition: OnPartition::Local,
    }
}

/// The value of a key; the first, where it has several.
fn value<'a>(entries: &[(&str, &'a str)], key: &str) -> Option<&'a str> {
    let found = entries.iter().find(|(name, _)| *name == key);
    found.map(|(_, value)| *value)
}

impl Rule {
    /// Takes in what a value is counted as.
    fn count_by(&self, key: &str, value: &str, hasher: &mut SipHasher13) {
        let by_network = self.by_network.as_ref().filter(|it| it.key == key);
        match by_network.and_then(|it| it.of(value)) {
            Some(network) => {
                hasher.write_u8(NETWORK);
                network.hash(hasher);
            }
            None => text(hasher, value),
        }
    }

    fn holds(&self, entries: &[(&str, &str)]) -> bool {
        let has = |key: &String| value(entries, key).is_some();
        let is_so = |condition: &Condition| {
            let mut values = entries.iter().filter(|(key, _)| *key == condition.key);
            values.any(|(_, value)| condition.test.is_so(value))
        };
        self.by.iter().all(has) && self.when.iter().all(is_so)
    }
}

impl Network {
    /// The network that a value is counted in. A subnet of at least that size already names its group, and has none.
    fn of(&self, value: &str) -> Option<IpNet> {
        let subnet = subnet(value)?;
        let length = match subnet {
            IpNet::V4(_) => self.ipv4,
            IpNet::V6(_) => self.ipv6,
        };
        if value.contains('/') && subnet.prefix_len() <= length {
            return None;
        }
        Some(IpNet::new(subnet.addr(), length).ok()?.trunc())
    }
}

impl Test {
    fn is_so(&self, value: &str) -> bool {
        match self {
            Self::Is(text) => value == text,
            Self::Begins(text) => value.starts_with(text.as_str()),
            Self::Within(network) => subnet(value).is_some_and(|it| network.contains(&it)),
        }
    }
}

/// Parses an address, or a subnet such as Envoy's `masked_remote_address`. Dual-stack sockets write IPv4 as `::ffff:10.0.0.1`,
/// which is converted to IPv4.
fn subnet(value: &str) -> Option<IpNet> {
    if !value.contains('/') {
        return Some(value.parse::<IpAddr>().ok()?.to_canonical().into());
    }
    let subnet: IpNet = value.parse().ok()?;
    let host_bits = subnet.max_prefix_len() - subnet.prefix_len();
    match subnet.addr().to_canonical() {
        address @ IpAddr::V4(_) if host_bits <= 32 => IpNet::new(address, 32 - host_bits).ok(),
        _ => Some(subnet),
    }
}
