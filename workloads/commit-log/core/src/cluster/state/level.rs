//! The feature level (like Kafka's `metadata.version`) that each CommitLog metadata command requires. Brokers of several versions
//! run side by side, and a committed command that a broker does not know stops it. So a new command is proposed only after the
//! operator has raised the group's feature level.

use quorate_kafka::ErrorCode;

use super::{AlterTopic, ClusterMetadata, Command, CreateTopic, Outcome};
use crate::document::{FORMAT, LATEST_FORMAT, LEVEL_5_FORMAT, LEVEL_6_FORMAT};
use crate::planted::planted;
use crate::topic_configs::{APPEND_TIME, UNFLUSHED, needs_level_4};

/// The highest feature level that this build knows.
pub const FEATURE_LEVEL: u32 = 8;
/// The level from which the metadata group records the requests that it has applied.
pub const APPLIED_REQUESTS_LEVEL: u32 = 8;

impl Command {
    /// The feature level that the command requires; 0 if every build supports it.
    pub fn level(&self) -> u32 {
        match self {
            Self::CreateTopic(CreateTopic { settings, .. })
            | Self::AlterTopic(AlterTopic { settings, .. })
                if settings.iter().any(needs_level_4) =>
            {
                4
            }
            // An older build would ignore these configs and use the defaults.
            Self::CreateTopic(CreateTopic { settings, .. })
            | Self::AlterTopic(AlterTopic { settings, .. })
                if UNFLUSHED.is_on(settings) || APPEND_TIME.is_on(settings) =>
            {
                3
            }
            Self::Register(_)
            | Self::Fence(_)
            | Self::Unfence(_)
            | Self::CreateTopic(_)
            | Self::DeleteTopic(_)
            | Self::AlterIsr(_)
            | Self::ReplicaFailed(_)
            | Self::AllocateProducerIds(_)
            | Self::Bootstrap(_)
            | Self::Resize(_) => 0,
            Self::AlterTopic(_) | Self::AddPartitions(_) | Self::ElectPreferred(_) => 2,
            Self::ElectUnclean(_) => 4,
            Self::EnableTransactions(_)
            | Self::CreateAcls(_)
            | Self::DeleteAcls(_)
            | Self::AlterQuota(_)
            | Self::Reassign(_)
            | Self::SetRebalance(_)
            | Self::CreateAssigned(_)
            | Self::AddAssigned(_) => 5,
            Self::EnableMixedGroups(_) => 6,
            Self::AlterScramUser(_) if planted!(StoresUsersBeforeUpgrade) => 6,
            Self::SetReplicationFactor(_) | Self::AlterScramUser(_) => 7,
            Self::BeginRequest(_) => APPLIED_REQUESTS_LEVEL,
        }
    }
}

/// The feature level that a batch requires.
pub fn level_of(commands: &[Command]) -> u32 {
    commands.iter().map(Command::level).max().unwrap_or(0)
}

impl ClusterMetadata {
    /// The oldest format that holds all of this metadata.
    pub(crate) fn format(&self) -> u32 {
        if !self.scram_users.is_empty() {
            return LATEST_FORMAT;
        }
        if self.allows_mixed_groups || self.topics.values().any(|it| it.restored_at > 0) {
            return LEVEL_6_FORMAT;
        }
        let uses_level_5 = self.has_transactions
            || !self.acls.by_name.is_empty()
            || !self.quotas.is_empty()
            || self.has_level_5()
            || self.moving_partitions() > 0;
        if uses_level_5 { LEVEL_5_FORMAT } else { FORMAT }
    }
}

/// The oldest format that holds a batch.
pub fn format_of(commands: &[Command]) -> u32 {
    let formats = commands.iter().map(|command| match command {
        Command::Bootstrap(state) => state.format(),
        _ => FORMAT,
    });
    formats.max().unwrap_or(FORMAT)
}

impl Outcome {
    /// The outcome of a command above the cluster's feature level.
    pub fn too_new(needed: u32, level: u32) -> Self {
        let reason = format!(
            "this operation needs feature level {needed}, and the cluster is at {level}: finish upgrading all brokers first"
        );
        Self {
            error: ErrorCode::UNSUPPORTED_VERSION,
            message: Some(reason),
            number: 0,
        }
    }
}
