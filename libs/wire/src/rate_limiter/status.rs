//! The RateLimiter section of the status that a server reports to the operator, [`crate::MemberStatus`].

use serde::{Deserialize, Serialize};

/// The [`crate::MemberProblem::code`] of a member that keeps its previous rules because the new ones are invalid.
pub const BAD_RULES: &str = "BadRules";

/// A member's rule, counter and decision statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RateLimiterMemberStatus {
    /// Number of active rules.
    pub rules: u64,
    /// The `metadata.generation` that the active rules came from.
    pub rules_version: u64,
    /// Number of counters. Idle counters are reclaimed.
    pub counters: u64,
    /// How many it may hold.
    pub max_counters: u64,
    /// Requests allowed since the process started.
    pub allowed: u64,
    /// Requests refused since the process started.
    pub refused: u64,
}
