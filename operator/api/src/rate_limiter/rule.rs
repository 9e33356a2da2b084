//! Who is limited, and how.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Who is limited, and how. All rules that hold for a request must allow it; then it counts for each of them, else for none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitRule {
    /// What headers, answers and metrics call it.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// The only domain in which it holds. Without one it holds in all, and counts them together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub domain: Option<String>,
    /// What must be so of a request for the rule to hold: all of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub when: Vec<RateLimitCondition>,
    /// The keys by whose values requests are counted apart, as `[tenant, user]`. Where a request lacks one of them the rule
    /// does not hold. Without any, all requests are counted together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub by: Vec<String>,
    /// One of these keys has addresses, and those of one network are counted together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_network: Option<RateLimitNetwork>,
    /// So many requests may go on in a `unit`; 0 refuses all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub limit: Option<i64>,
    /// The time that the limit is for.
    #[serde(default)]
    pub unit: RateLimitUnit,
    /// So many units, as 10 for every ten seconds.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 1000))]
    pub every: i32,
    /// So many at once, of a bucket; as many as `limit` when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 4_294_967_295_i64))]
    pub burst: Option<i64>,
    /// How requests are counted.
    #[serde(default)]
    pub algorithm: RateLimitAlgorithm,
    /// What becomes of requests that are too many.
    #[serde(default)]
    pub mode: RateLimitMode,
    /// Records every charge, even one that exceeds the remaining quota or belongs to a refused request. Use it for costs that are
    /// reported after the response, such as LLM tokens. Requests are then refused until the debt has expired or been refilled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overdraft: bool,
    /// The names of rules that do not apply where this one does, such as the general rule for a customer with a custom limit. A
    /// `Shadow` rule replaces only other `Shadow` rules.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)))]
    pub replaces: Vec<String>,
    /// How the members keep the limit together, in mode `Cluster`.
    #[serde(default)]
    pub sharing: RateLimitSharing,
    /// What is said, in mode `Cluster`, while the member that keeps the limit cannot be asked; and for one window after what
    /// it had counted was lost.
    #[serde(default)]
    pub on_partition: RateLimitOnPartition,
}

/// Which addresses are counted together. A value that is no address is counted as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitNetwork {
    /// Which key of `by`, as `remote_address`.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// The length of the prefix, of an address of IPv4; with 32 each is counted by itself.
    #[serde(default = "default_ipv4")]
    #[schemars(range(min = 0, max = 32))]
    pub ipv4: i32,
    /// The same, of IPv6.
    #[serde(default = "default_ipv6")]
    #[schemars(range(min = 0, max = 128))]
    pub ipv6: i32,
}

/// Something about the value of a key: either `value`, `prefix` or `network`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimitCondition {
    /// Which key, as `path`.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// Its value is exactly this. `*` is not a wildcard: use `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub value: Option<String>,
    /// Its value begins so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub prefix: Option<String>,
    /// Its value is an address or a subnet within this network, such as `10.0.0.0/8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub network: Option<String>,
}

/// The time that a limit is for. Only a `FixedWindow` goes by the calendar, in UTC; for all others a month has 30 days and a
/// year 365.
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

/// How requests are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitAlgorithm {
    /// What was taken comes back evenly, up to `burst`.
    #[default]
    TokenBucket,
    /// The same, and each request is told how long to wait so that all go on evenly.
    LeakyBucket,
    /// As many as the limit in each window of the calendar; around the end of one there may be twice as many.
    FixedWindow,
    /// A window that moves on, with little memory: what was in the one before counts as if it had come evenly.
    SlidingWindow,
    /// Never more than the limit in any window, for limits up to 10000: each request is remembered.
    SlidingLog,
}

/// How the members of a cluster keep a limit together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitSharing {
    /// Each counter has an owner, whom the others ask about every request: exact.
    #[default]
    Owner,
    /// The owner lends some ahead to members that are asked often, and these decide alone: never more than the limit, and up to
    /// half of it may be refused early, for a second.
    Lease,
    /// Each member decides alone, and tells the others ten times a second: more than the limit goes on by what the others let
    /// through meanwhile.
    Gossip,
}

/// What is said while the member that keeps a limit cannot be asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitOnPartition {
    /// Each member lets its share of the limit through, rounded down.
    #[default]
    Local,
    /// Nothing goes on.
    Deny,
    /// Everything does.
    Allow,
}

/// What becomes of requests that are too many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimitMode {
    /// They are refused.
    #[default]
    Enforce,
    /// They go on, and are counted: to try a rule out.
    Shadow,
    /// There is no limit: such a rule is there for what it replaces.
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
