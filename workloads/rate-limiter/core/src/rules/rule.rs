//! One rate limit rule: which descriptors it matches, and how their values enter a counter key.

use std::hash::{Hash, Hasher};
use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

use crate::{OnPartition, Quota, Sharing};

/// A rate limit rule: which descriptors it matches, and the limit that applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rule's unique name.
    pub name: String,
    /// The domain that the rule applies to. Without one, it applies to all domains with shared counters.
    pub domain: Option<String>,
    /// The conditions, all of which must match.
    pub when: Vec<Condition>,
    /// Descriptor keys. Each combination of their values has its own counter. The rule matches only if all are present.
    pub by: Vec<String>,
    /// Groups the addresses of one `by` key by network.
    pub by_network: Option<Network>,
    /// The limit and whether it is enforced.
    pub effect: Effect,
    /// Whether the cost is counted even when the request is refused. See [`crate::Overdraft`].
    pub overdraft: bool,
    /// The limit before the rule was first edited, if that differs from the current one.
    pub original_limit: Option<OriginalLimit>,
    /// The names of rules that do not apply where this one does. A shadow rule replaces only shadow rules.
    pub replaces: Vec<String>,
    /// How the members enforce the limit together.
    pub sharing: Sharing,
    /// The behaviour while a counter's owner is unreachable.
    pub on_partition: OnPartition,
}

/// The limit from which a rule's counter keys are derived.
///
/// Counter keys are a hash over the whole quota. Hashing the original limit instead of the current one
/// keeps the keys, and so the usage, when a limit is edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OriginalLimit {
    /// The original [`Quota::limit`].
    pub limit: u32,
    /// The original [`Quota::burst`].
    pub burst: u32,
}

/// Groups addresses by network prefix, so that a network shares one counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The descriptor key whose values are addresses.
    pub key: String,
    /// The IPv4 prefix length.
    pub ipv4: u8,
    /// The IPv6 prefix length.
    pub ipv6: u8,
}

/// What a rule does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Refuses requests that are over limit.
    Limit(Quota),
    /// Shadow mode: counts but never refuses.
    Shadow(Quota),
    /// Sets no limit. The rule exists to replace others.
    Unlimited,
}

/// A condition on a descriptor entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The entry's key.
    pub key: String,
    /// Must match at least one value of the key.
    pub matcher: Matcher,
}

/// Matches a descriptor value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Matcher {
    /// The value equals this string.
    Exact(String),
    /// The value starts with this string.
    Prefix(String),
    /// The value is an address or a subnet within this network.
    Network(IpNet),
}

/// Terminates a hashed string. It never occurs in UTF-8, so `ab`, `c` differs from `a`, `bc`.
const END: u8 = 0xff;
/// Precedes a hashed network. It never occurs in UTF-8, so no string collides with a network.
const NETWORK: u8 = 0xfe;

pub(super) fn text(hasher: &mut SipHasher13, text: &str) {
    hasher.write(text.as_bytes());
    hasher.write_u8(END);
}

/// The value of a key; the first, where it has several.
pub(super) fn value<'a>(entries: &[(&str, &'a str)], key: &str) -> Option<&'a str> {
    let found = entries.iter().find(|(name, _)| *name == key);
    found.map(|(_, value)| *value)
}

impl Rule {
    /// Hashes a value, or its network if `by_network` applies.
    pub(super) fn hash_value(&self, key: &str, value: &str, hasher: &mut SipHasher13) {
        let by_network = self.by_network.as_ref().filter(|it| it.key == key);
        match by_network.and_then(|it| it.of(value)) {
            Some(network) => {
                hasher.write_u8(NETWORK);
                network.hash(hasher);
            }
            None => text(hasher, value),
        }
    }

    pub(super) fn matches(&self, entries: &[(&str, &str)]) -> bool {
        let has = |key: &String| value(entries, key).is_some();
        self.by.iter().all(has) && self.when.iter().all(|it| it.is_met(entries))
    }
}

impl Condition {
    /// Converts a condition of the resource. Never returns `None` for a validated one.
    #[must_use]
    pub fn from_spec(spec: &quorate_wire::rate_limiter::Condition) -> Option<Self> {
        let matcher = match (&spec.value, &spec.prefix) {
            (Some(value), _) => Matcher::Exact(value.clone()),
            (_, Some(prefix)) => Matcher::Prefix(prefix.clone()),
            _ => Matcher::Network(spec.network.as_ref()?.parse().ok()?),
        };
        let key = spec.key.clone();
        Some(Self { key, matcher })
    }

    pub(crate) fn is_met(&self, entries: &[(&str, &str)]) -> bool {
        let mut values = entries.iter().filter(|(key, _)| *key == self.key);
        values.any(|(_, value)| self.matcher.matches(value))
    }
}

impl Network {
    /// The network that a value is counted in. A subnet of at least that size already names its group, and has none.
    #[must_use]
    pub fn of(&self, value: &str) -> Option<IpNet> {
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

impl Matcher {
    fn matches(&self, value: &str) -> bool {
        match self {
            Self::Exact(text) => value == text,
            Self::Prefix(text) => value.starts_with(text.as_str()),
            Self::Network(network) => subnet(value).is_some_and(|it| network.contains(&it)),
        }
    }
}

/// Parses an address, or a subnet such as Envoy's `masked_remote_address`. Dual-stack sockets write IPv4 as `::ffff:10.0.0.1`,
/// which is converted to IPv4.
pub(super) fn subnet(value: &str) -> Option<IpNet> {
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
