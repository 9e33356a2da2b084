//! The rate limit rules of the RateLimiter custom resource: `spec.rules`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rate limit rule. A request is allowed only if all matching rules allow it. It is then charged to all of them, otherwise to
/// none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitRule {
    /// The rule's name in headers, responses and metrics.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// The domain that the rule applies to. If absent, it applies to all domains, which share its counters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub domain: Option<String>,
    /// Conditions that must all match for the rule to apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub when: Vec<RateLimitCondition>,
    /// Descriptor keys whose values select the counter, such as `[tenant, user]`. The rule does not apply to a request that lacks
    /// one. If empty, all requests share one counter.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub by: Vec<String>,
    /// Groups the IP addresses in one of the `by` keys by network prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_network: Option<RateLimitNetwork>,
    /// Requests allowed per period; 0 refuses all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub limit: Option<i64>,
    /// The time unit of the period.
    #[serde(default)]
    pub unit: RateLimitUnit,
    /// Length of the period in units, such as 10 for ten seconds.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 1000))]
    pub every: i32,
    /// Bucket capacity. Defaults to `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 4_294_967_295_i64))]
    pub burst: Option<i64>,
    /// The rate limiting algorithm.
    #[serde(default)]
    pub algorithm: RateLimitAlgorithm,
    /// What happens to requests over the limit.
    #[serde(default)]
    pub mode: RateLimitMode,
    /// Counts every request's cost, even if it exceeds the remaining quota or belongs to a refused request. Use it for costs that
    /// are reported after the response, such as LLM tokens. Requests are then refused until the debt has expired or been
    /// refilled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overdraft: bool,
    /// The names of rules that do not apply where this one does, such as the general rule for a customer with a custom limit. A
    /// `Shadow` rule replaces only other `Shadow` rules.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)))]
    pub replaces: Vec<String>,
    /// How members share the limit, in mode `Cluster`.
    #[serde(default)]
    pub sharing: RateLimitSharing,
    /// The fallback in mode `Cluster` while a counter's owner is unreachable, and for one window after its counters were lost.
    #[serde(default)]
    pub on_partition: RateLimitOnPartition,
    /// The name of a service in `backpressure.services`. The rule's limit is scaled down while that service is overloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub scale_with: Option<String>,
}

/// Groups IP addresses by network prefix. A value that is not an address keeps its own counter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitNetwork {
    /// The key in `by`, such as `remote_address`.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// IPv4 prefix length. With 32, each address has its own counter.
    #[serde(default = "default_ipv4")]
    #[schemars(range(min = 0, max = 32))]
    pub ipv4: i32,
    /// IPv6 prefix length.
    #[serde(default = "default_ipv6")]
    #[schemars(range(min = 0, max = 128))]
    pub ipv6: i32,
}

/// A condition on a descriptor value. Set exactly one of `value`, `prefix` and `network`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitCondition {
    /// The descriptor key, such as `path`.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// Its value is exactly this. `*` is not a wildcard: use `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub value: Option<String>,
    /// Its value starts with this prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub prefix: Option<String>,
    /// Its value is an address or a subnet within this network, such as `10.0.0.0/8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub network: Option<String>,
}

/// The time unit of a limit. Only `FixedWindow` follows the calendar, in UTC; for other algorithms a month has 30 days and a year
/// 365.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitUnit {
    /// A second.
    #[default]
    Second,
    /// A minute.
    Minute,
    /// An hour.
    Hour,
    /// A day.
    Day,
    /// A week, which begins on a Monday.
    Week,
    /// A month.
    Month,
    /// A year.
    Year,
}

/// The rate limiting algorithm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitAlgorithm {
    /// Tokens refill at a steady rate, up to `burst`.
    #[default]
    TokenBucket,
    /// Like `TokenBucket`, but each response carries a delay that spaces requests evenly.
    LeakyBucket,
    /// Allows `limit` requests per calendar window. Up to twice as many can pass around a window boundary.
    FixedWindow,
    /// Approximates a sliding window with little memory, by assuming that the previous window's requests were evenly spread.
    SlidingWindow,
    /// Records every request, so no window ever exceeds the limit. For limits up to 10000.
    SlidingLog,
}

/// How the members of a cluster share a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitSharing {
    /// Exact: members forward every request to the counter's owner.
    #[default]
    Owner,
    /// The owner leases quota to busy members, which decide locally. The limit is never exceeded, but up to half of it may be
    /// refused early, for one second.
    Lease,
    /// Each member decides locally and broadcasts its usage ten times per second. The limit can be exceeded by what other members
    /// allow between broadcasts.
    Gossip,
}

/// The fallback while a counter's owner is unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitOnPartition {
    /// Each member allows its share of the limit, rounded down.
    #[default]
    Local,
    /// Refuse all requests (fail closed).
    Deny,
    /// Allow all requests (fail open).
    Allow,
}

/// What happens to requests over the limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitMode {
    /// They are refused.
    #[default]
    Enforce,
    /// They are allowed and counted, to test a rule.
    Shadow,
    /// No limit. Use it with `replaces` to exempt requests from other rules.
    Unlimited,
}

fn one() -> i32 {
    1
}

fn default_ipv4() -> i32 {
    24
}

fn default_ipv6() -> i32 {
    64
}
