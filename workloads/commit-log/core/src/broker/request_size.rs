//! Bounds the metadata commands that clients cause. Every broker applies each entry and holds the
//! whole metadata in several copies, and a large entry delays heartbeats until brokers are fenced.

use quorate_kafka::ErrorCode;

use super::Broker;
use crate::cluster::{Command, Outcome, wire};

/// Limit on the encoded commands of one request, and on those of all requests in progress.
const MAX_REQUEST_BYTES: usize = 1 << 20;
/// Requests up to this size, such as for producer ids, have as much room again.
const SMALL_REQUEST_BYTES: usize = 4 << 10;
/// The size of the metadata from which it takes no further long configs, ACLs and quotas.
const MAX_METADATA_BYTES: usize = 4 << 20;
/// Shorter commands are bounded by the limits on the numbers of topics, ACLs and quotas.
const LONG_COMMAND_BYTES: usize = 512;
/// Each partition raises both limits by this much, so that a request can name all of them.
const BYTES_PER_PARTITION: usize = 128;

impl Broker {
    /// The size of a client's commands, or the outcome with which all of them are refused.
    pub(super) fn admit_commands(&self, commands: &[Command]) -> Result<usize, Outcome> {
        let refuse = |error, reason: &str| {
            Err(Outcome {
                error,
                message: Some(reason.into()),
                number: 0,
            })
        };
        let (mut bytes, mut adds_long_text) = (0, false);
        for command in commands {
            let own = wire::encode(command).len();
            bytes += own;
            adds_long_text |= own > LONG_COMMAND_BYTES && stores_text(command);
        }
        let metadata = self.cluster_metadata();
        let partitions: usize = metadata.topics.values().map(|it| it.partitions.len()).sum();
        let allowance = partitions * BYTES_PER_PARTITION;
        let max_bytes = MAX_REQUEST_BYTES + allowance;
        if bytes > max_bytes {
            let reason = "the request changes over 1 MiB of metadata: split it";
            return refuse(ErrorCode::POLICY_VIOLATION, reason);
        }
        let rooms = if bytes <= SMALL_REQUEST_BYTES { 2 } else { 1 };
        if self.forwarded_bytes + bytes > rooms * max_bytes {
            let reason = "too many changes of the metadata are in progress: try again";
            return refuse(ErrorCode::REQUEST_TIMED_OUT, reason);
        }
        if adds_long_text && wire::encode(&**metadata).len() > MAX_METADATA_BYTES + allowance {
            let reason =
                "the metadata has reached 4 MiB: remove long topic configs, ACLs or quotas";
            return refuse(ErrorCode::POLICY_VIOLATION, reason);
        }
        Ok(bytes)
    }
}

fn stores_text(command: &Command) -> bool {
    matches!(
        command,
        Command::CreateTopic(_)
            | Command::CreateAssigned(_)
            | Command::AlterTopic(_)
            | Command::CreateAcls(_)
            | Command::AlterQuota(_)
    )
}
