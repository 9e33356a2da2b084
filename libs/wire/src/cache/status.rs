//! The Cache section of the status that a server reports to the operator, [`crate::MemberStatus`].

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::CacheLayout;
use crate::ShardLossReport;

/// The [`crate::MemberProblem::code`] of a member whose latest snapshot failed.
pub const SNAPSHOT_FAILED: &str = "SnapshotFailed";

/// The [`crate::MemberProblem::code`] of a member whose shard has no in-sync member left, while a
/// member that may have its keys is silent.
pub const RECOVERY_BLOCKED: &str = "RecoveryBlocked";

/// The [`crate::MemberProblem::code`] of a member that cannot load its damaged log or snapshot.
pub const KEYS_DAMAGED: &str = "KeysDamaged";

/// Annotation of a Cache: the ids of the damaged logs that may be cut, separated by commas. A
/// member names its id in its [`KEYS_DAMAGED`] problem.
pub const TRUNCATE_LOG: &str = "quorate.dev/truncate-log";

/// The file with the value of [`TRUNCATE_LOG`], beside the members' configuration file.
pub const TRUNCATE_LOG_FILE: &str = "truncate-log";

/// The shard that a member holds. The default is that of an idle member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ShardAssignment {
    /// Absent if the member is idle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
    /// Whether it accepts the shard's writes.
    pub is_primary: bool,
}

impl ShardAssignment {
    /// The primary of a shard.
    #[must_use]
    pub fn primary(shard: u32) -> Self {
        Self {
            shard: Some(shard),
            is_primary: true,
        }
    }

    /// A replica of a shard.
    #[must_use]
    pub fn replica(shard: u32) -> Self {
        Self {
            shard: Some(shard),
            is_primary: false,
        }
    }

    /// Reads the `role` of a member of 0.6.0, which reports no assignment.
    fn from_released_role(role: &str) -> Option<Self> {
        match role.split_once(" of ") {
            Some(("Primary", shard)) => shard.parse().ok().map(Self::primary),
            Some(("Replica", shard)) => shard.parse().ok().map(Self::replica),
            _ => (role == "Idle").then(Self::default),
        }
    }
}

impl fmt::Display for ShardAssignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shard {
            Some(shard) if self.is_primary => write!(f, "Primary of {shard}"),
            Some(shard) => write!(f, "Replica of {shard}"),
            None => f.write_str("Idle"),
        }
    }
}

/// Memory use and hit statistics of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CacheMemberStatus {
    /// Its shard, in cluster mode. Read it with [`Self::shard_assignment`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignment: Option<ShardAssignment>,
    /// `assignment` as text, for display.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Resharding progress, in cluster mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout: Option<CacheLayout>,
    /// The identity of its snapshot folder, with persistence. Release 4 reports none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_id: Option<String>,
    /// The latest loss of each shard that has had one. Releases before 0.6.0 report none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shard_losses: Vec<ShardLossReport>,
    /// The latest unplanned failover of each shard that this member's controller has decided with `acknowledge: Primary`.
    /// `members` is the failed primary, and `source` its successor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lossy_failovers: Vec<ShardLossReport>,
    /// How many keys it holds.
    pub keys: u64,
    /// Memory used, including overhead, in bytes.
    pub used_bytes: u64,
    /// The memory limit, in bytes.
    pub budget_bytes: u64,
    /// Reads that found their key, since the process began.
    pub hits: u64,
    /// Reads that did not find their key.
    pub misses: u64,
    /// Evicted keys.
    pub evicted: u64,
    /// Connected clients.
    pub clients: u64,
}

impl CacheMemberStatus {
    /// The shard that it holds. `None` if that is unknown, or the member is standalone.
    #[must_use]
    pub fn shard_assignment(&self) -> Option<ShardAssignment> {
        self.assignment
            .or_else(|| ShardAssignment::from_released_role(self.role.as_deref()?))
    }

    /// The hit ratio in percent; `None` before the first read.
    #[must_use]
    pub fn hit_percent(&self) -> Option<u64> {
        (self.hits * 100).checked_div(self.hits + self.misses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_counts_only_without_an_assignment() {
        let of = |assignment, role: &str| {
            let status = CacheMemberStatus {
                assignment,
                role: Some(role.into()),
                ..CacheMemberStatus::default()
            };
            status.shard_assignment()
        };
        let replica = Some(ShardAssignment::replica(2));
        assert_eq!(of(replica, "Primary of 0"), replica);
        assert_eq!(of(None, "Replica of 2"), replica);
        assert_eq!(of(None, "Primary of 0"), Some(ShardAssignment::primary(0)));
        assert_eq!(of(None, "Idle"), Some(ShardAssignment::default()));
        assert_eq!(of(None, "Replica of shard 2"), None);
    }

    #[test]
    fn hit_ratio_is_absent_before_the_first_read() {
        let of = |hits, misses| {
            let status = CacheMemberStatus {
                hits,
                misses,
                ..CacheMemberStatus::default()
            };
            status.hit_percent()
        };
        assert_eq!(of(0, 0), None);
        assert_eq!(of(3, 1), Some(75));
    }
}
