//! The feature level (like Kafka's `metadata.version`) that each CommitLog metadata command requires. Brokers of several versions
//! run side by side, and a committed command that a broker does not know stops it. So a new command is proposed only after the
//! operator has raised the group's feature level.

use quorate_kafka::ErrorCode;

use super::{Command, Outcome};
use crate::planted::planted;

/// The highest feature level that this build knows.
pub const FEATURE_LEVEL: u32 = 8;
/// The lowest feature level at which it serves.
pub const MIN_FEATURE_LEVEL: u32 = 7;
/// The level from which the metadata group records the requests that it has applied.
pub const APPLIED_REQUESTS_LEVEL: u32 = 8;

impl Command {
    /// The feature level that the command requires; 0 if [`MIN_FEATURE_LEVEL`] includes it.
    pub fn level(&self) -> u32 {
        match self {
            Self::Register(_)
            | Self::Fence(_)
            | Self::Unfence(_)
            | Self::CreateTopic(_)
            | Self::DeleteTopic(_)
            | Self::AlterIsr(_)
            | Self::ReplicaFailed(_)
            | Self::AllocateProducerIds(_)
            | Self::Bootstrap(_)
            | Self::Resize(_)
            | Self::AlterTopic(_)
            | Self::AddPartitions(_)
            | Self::ElectPreferred(_)
            | Self::ElectUnclean(_)
            | Self::EnableTransactions(_)
            | Self::CreateAcls(_)
            | Self::DeleteAcls(_)
            | Self::AlterQuota(_)
            | Self::Reassign(_)
            | Self::SetRebalance(_)
            | Self::CreateAssigned(_)
            | Self::AddAssigned(_)
            | Self::EnableMixedGroups(_)
            | Self::SetReplicationFactor(_)
            | Self::AlterScramUser(_) => 0,
            Self::BeginRequest(_) if planted!(RecordsRequestsBeforeUpgrade) => 0,
            Self::BeginRequest(_) => APPLIED_REQUESTS_LEVEL,
        }
    }
}

/// The feature level that a batch requires.
pub fn level_of(commands: &[Command]) -> u32 {
    commands.iter().map(Command::level).max().unwrap_or(0)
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
