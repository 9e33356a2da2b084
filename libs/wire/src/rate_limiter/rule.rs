//! RateLimiter's rules and their validation. The operator and the servers use the same form.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A sliding log stores every request, so its limit is bounded.
const MAX_SLIDING_LOG_LIMIT: u32 = 10_000;

/// A rate limit rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Rule {
    /// The rule's name in responses and metrics.
    pub name: String,
    /// The domain that it applies to; all if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// Conditions that must all match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub when: Vec<Condition>,
    /// Descriptor keys whose values select the counter.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by: Vec<String>,
    /// Groups the addresses in one of these keys by network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_network: Option<Network>,
    /// Requests allowed per period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The time unit of the period.
    #[serde(default)]
    pub unit: Unit,
    /// Length of the period, in units.
    #[serde(default = "one")]
    pub every: u32,
    /// Bucket capacity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<u32>,
    #[serde(default)]
    pub algorithm: Algorithm,
    /// What happens to requests over the limit.
    #[serde(default)]
    pub mode: Mode,
    /// Whether a cost above the remaining quota is counted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overdraft: bool,
    /// The names of rules that do not hold where this one does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// How the members of a cluster share the limit.
    #[serde(default, skip_serializing_if = "Sharing::is_by_owner")]
    pub sharing: Sharing,
    /// The fallback while the counter's owner is unreachable.
    #[serde(default, skip_serializing_if = "OnPartition::is_local")]
    pub on_partition: OnPartition,
    /// The protected service whose overload lowers the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale_with: Option<String>,
}

/// Groups IP addresses by network prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Network {
    /// The descriptor key that holds the address.
    pub key: String,
    /// IPv4 prefix length.
    pub ipv4: u8,
    /// IPv6 prefix length.
    pub ipv6: u8,
}

/// A condition on a descriptor value. Exactly one matcher is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Condition {
    /// The descriptor key.
    pub key: String,
    /// Exact match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Prefix match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// CIDR match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
}

/// The time unit of a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unit {
    #[default]
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

/// How requests are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Algorithm {
    /// Tokens refill at a steady rate.
    #[default]
    TokenBucket,
    /// Like a token bucket, with a delay that spaces requests evenly.
    LeakyBucket,
    /// One counter per calendar window.
    FixedWindow,
    /// A sliding window approximated by two counters.
    SlidingWindow,
    /// An exact sliding window that stores every request.
    SlidingLog,
}

/// What happens to requests over the limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// They are refused.
    #[default]
    Enforce,
    /// They are counted and allowed.
    Shadow,
    /// There is no limit.
    Unlimited,
}

/// How the members of a cluster keep a limit together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sharing {
    /// Each counter's owner decides every request.
    #[default]
    Owner,
    /// The owner leases quota to busy members.
    Lease,
    /// Each member decides locally and then broadcasts its usage.
    Gossip,
}

/// The fallback while a counter's owner is unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnPartition {
    /// Each member allows an equal part of the limit.
    #[default]
    Local,
    /// Refuse all requests.
    Deny,
    /// Allow all requests.
    Allow,
}

impl Sharing {
    fn is_by_owner(&self) -> bool {
        *self == Self::Owner
    }
}

impl OnPartition {
    fn is_local(&self) -> bool {
        *self == Self::Local
    }
}

/// A validation error in a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleError {
    /// Where, such as `rules[3].limit`.
    pub field: String,
    /// What to do about it.
    pub message: String,
}

fn one() -> u32 {
    1
}

/// Returns all semantic errors in rules that have already been parsed.
#[must_use]
pub fn validate_rules(rules: &[Rule]) -> Vec<RuleError> {
    let (mut names, mut errors) = (BTreeSet::new(), Vec::new());
    let all: BTreeSet<_> = rules.iter().map(|rule| rule.name.as_str()).collect();
    for (at, rule) in rules.iter().enumerate() {
        let mut add = |field: &str, message: &str| {
            errors.push(RuleError {
                field: format!("rules[{at}].{field}"),
                message: message.to_owned(),
            });
        };
        if !is_name(&rule.name) {
            add("name", NAME_FORMAT);
        }
        if !names.insert(rule.name.as_str()) {
            add(
                "name",
                "must be unique: responses and metrics identify rules by name",
            );
        }
        rule.validate_limit(&mut add);
        rule.validate_network(&mut add);
        rule.validate_overdraft(&mut add);
        for (number, condition) in rule.when.iter().enumerate() {
            if let Some(message) = condition.validate() {
                add(&format!("when[{number}]"), message);
            }
        }
        let is_other_rule = |name: &String| *name != rule.name && all.contains(name.as_str());
        if !rule.replaces.iter().all(is_other_rule) {
            add("replaces", "must be names of other rules");
        }
    }
    errors
}

pub(super) const NAME_FORMAT: &str =
    "must be letters, digits and '-', as per-address: headers and metrics carry it";

pub(super) fn is_name(text: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    !text.is_empty() && text.bytes().all(is_inner) && !text.starts_with('-') && !text.ends_with('-')
}

impl Rule {
    fn validate_overdraft(&self, add: &mut impl FnMut(&str, &str)) {
        if self.overdraft && self.mode == Mode::Unlimited {
            add("overdraft", "must be left out where mode is Unlimited");
        }
        if self.overdraft && self.sharing == Sharing::Lease {
            add(
                "sharing",
                "must be Owner or Gossip with overdraft: a member that holds a lease would not see the debt",
            );
        }
    }

    fn validate_network(&self, add: &mut impl FnMut(&str, &str)) {
        let Some(network) = &self.by_network else {
            return;
        };
        if !self.by.contains(&network.key) {
            add("byNetwork.key", "must be one of by: add it there");
        }
        if network.ipv4 > 32 {
            add("byNetwork.ipv4", "must be 0 to 32");
        }
        if network.ipv6 > 128 {
            add("byNetwork.ipv6", "must be 0 to 128");
        }
    }

    fn validate_limit(&self, add: &mut impl FnMut(&str, &str)) {
        match (self.mode, self.limit) {
            (Mode::Unlimited, Some(_)) => {
                add("limit", "must be left out where mode is Unlimited");
            }
            (Mode::Enforce | Mode::Shadow, None) => add(
                "limit",
                "must be set to the number of allowed requests, unless mode is Unlimited",
            ),
            _ => {}
        }
        if self.every == 0 {
            add("every", "must be at least 1");
        }
        let is_bucket = matches!(
            self.algorithm,
            Algorithm::TokenBucket | Algorithm::LeakyBucket
        );
        match self.burst {
            Some(_) if !is_bucket => add(
                "burst",
                "must be left out: only a TokenBucket and a LeakyBucket have one",
            ),
            Some(0) => add(
                "burst",
                "must be at least 1, or every request would be refused",
            ),
            _ => {}
        }
        if self.sharing == Sharing::Lease && self.algorithm == Algorithm::LeakyBucket {
            add(
                "sharing",
                "must be Owner or Gossip for a LeakyBucket: a lease holder does not know the delays that other members assign",
            );
        }
        let is_log = self.algorithm == Algorithm::SlidingLog;
        if is_log
            && self
                .limit
                .is_some_and(|limit| limit > MAX_SLIDING_LOG_LIMIT)
        {
            add(
                "limit",
                "must be at most 10000 for a SlidingLog, which stores each request; use SlidingWindow for higher limits",
            );
        }
    }
}

impl Condition {
    pub(super) fn validate(&self) -> Option<&'static str> {
        match (&self.value, &self.prefix, &self.network) {
            (Some(_), None, None) | (None, Some(_), None) => None,
            (None, None, Some(network)) if is_network(network) => None,
            (None, None, Some(_)) => Some("network must be an address and a length, as 10.0.0.0/8"),
            _ => Some("must have either value, prefix or network"),
        }
    }
}

fn is_network(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else {
        return false;
    };
    let max_prefix = match address.parse() {
        Ok(IpAddr::V4(_)) => 32,
        Ok(IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    // Only the canonical form is accepted, so that all parsers agree.
    length
        .parse::<u8>()
        .is_ok_and(|number| number <= max_prefix && number.to_string() == length)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn invalid_fields(rules: Value) -> Vec<String> {
        let rules: Vec<Rule> = serde_json::from_value(rules).unwrap();
        let errors = validate_rules(&rules).into_iter();
        errors.map(|error| error.field).collect()
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let network = |network: &str| json!({ "key": "a", "network": network });
        let table: [(Value, &[&str]); 22] = [
            (
                json!({ "name": "a", "limit": 1, "overdraft": true, "sharing": "Gossip" }),
                &[],
            ),
            (
                json!({ "name": "a", "limit": 1, "overdraft": true, "sharing": "Lease" }),
                &["sharing"],
            ),
            (
                json!({ "name": "a", "mode": "Unlimited", "overdraft": true }),
                &["overdraft"],
            ),
            (
                json!({ "name": "a", "limit": 1, "by": ["a"], "byNetwork": { "key": "a", "ipv4": 32, "ipv6": 128 } }),
                &[],
            ),
            (
                json!({ "name": "a", "limit": 1, "byNetwork": { "key": "a", "ipv4": 33, "ipv6": 129 } }),
                &["byNetwork.key", "byNetwork.ipv4", "byNetwork.ipv6"],
            ),
            (json!({ "name": "a", "limit": 0 }), &[]),
            (json!({ "name": "a", "mode": "Unlimited" }), &[]),
            (
                json!({ "name": "a", "limit": 1, "when": [network("::1/128")] }),
                &[],
            ),
            (
                json!({ "name": "a", "limit": 10_001, "algorithm": "SlidingWindow" }),
                &[],
            ),
            (json!({ "name": "" , "limit": 1 }), &["name"]),
            (json!({ "name": "a b" , "limit": 1 }), &["name"]),
            (json!({ "name": "a" }), &["limit"]),
            (
                json!({ "name": "a", "limit": 1, "mode": "Unlimited" }),
                &["limit"],
            ),
            (
                json!({ "name": "a", "limit": 10_001, "algorithm": "SlidingLog" }),
                &["limit"],
            ),
            (
                json!({ "name": "a", "limit": 1, "every": 0, "burst": 0 }),
                &["every", "burst"],
            ),
            (
                json!({ "name": "a", "limit": 1, "burst": 1, "algorithm": "FixedWindow" }),
                &["burst"],
            ),
            (
                json!({ "name": "a", "limit": 1, "sharing": "Lease", "algorithm": "LeakyBucket" }),
                &["sharing"],
            ),
            (
                json!({ "name": "a", "limit": 1, "when": [{ "key": "a" }] }),
                &["when[0]"],
            ),
            (
                json!({ "name": "a", "limit": 1, "when": [network("10.0.0.0/33")] }),
                &["when[0]"],
            ),
            (
                json!({ "name": "a", "limit": 1, "when": [network("10.0.0.0")] }),
                &["when[0]"],
            ),
            (
                json!({ "name": "a", "limit": 1, "replaces": ["a"] }),
                &["replaces"],
            ),
            (
                json!({ "name": "a", "limit": 1, "replaces": ["b"] }),
                &["replaces"],
            ),
        ];
        for (rule, fields) in table {
            let fields: Vec<_> = fields
                .iter()
                .map(|field| format!("rules[0].{field}"))
                .collect();
            assert_eq!(invalid_fields(json!([rule])), fields, "{rule}");
        }
        let (one, other) = (
            json!({ "name": "a", "limit": 1 }),
            json!({ "name": "b", "limit": 1, "replaces": ["a"] }),
        );
        assert_eq!(invalid_fields(json!([one, other, one])), ["rules[2].name"]);
    }
}
