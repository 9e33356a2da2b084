//! Messages of RateLimiter members that are not Raft voters. They forward their proposals and their reads of the hash ring (the
//! member list) to the Raft leader, as JSON.
//!
//! A read that starts after the request renews the sender's ownership lease like a local read, and also serves as a heartbeat.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Command, ProcessId, Ring};

/// A slower voter is skipped, early enough to try others before the ownership lease expires.
pub const FORWARD_TIMEOUT: Duration = Duration::from_millis(500);

/// A non-voter's request to propose its commands and then read the ring.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForwardedRequest<C = Command> {
    pub(super) from: ProcessId,
    /// The version of the group's rules that the sender has.
    pub(super) rules: Option<u64>,
    /// The same for the overrides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) overrides: Option<u64>,
    #[serde(rename = "wishes")]
    pub(super) commands: Vec<C>,
}

impl ForwardedRequest {
    /// Decodes a request and drops the commands that this build does not know. They are above the cluster's feature level, so
    /// they must not be proposed; but the newer member that sent them still needs its answer to renew its ownership lease.
    ///
    /// # Errors
    /// The frame is not a request.
    pub fn decode(frame: &[u8]) -> serde_json::Result<Self> {
        let raw: ForwardedRequest<serde_json::Value> = serde_json::from_slice(frame)?;
        let commands = raw.commands.into_iter();
        Ok(Self {
            from: raw.from,
            rules: raw.rules,
            overrides: raw.overrides,
            commands: commands
                .filter_map(|command| serde_json::from_value(command).ok())
                .collect(),
        })
    }
}

/// The result of a voter's read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForwardedResponse {
    pub(super) ring: Ring,
    /// Present only if their version differs from the sender's.
    pub(super) rules: Option<(u64, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) overrides: Option<(u64, String)>,
    #[serde(rename = "leads")]
    pub(super) is_leader: bool,
    /// The cluster's feature level (like Kafka's `metadata.version`). A non-voter of release 0.6.0 waits for it.
    pub(super) level: u32,
}

/// A versioned text for a response, unless the non-voter has that version.
pub(super) fn if_changed(
    stored: Option<&(u64, Bytes)>,
    known: Option<u64>,
) -> Option<(u64, String)> {
    let (version, text) = stored.filter(|(version, _)| Some(*version) != known)?;
    Some((*version, String::from_utf8_lossy(text).into()))
}

/// The inverse of [`if_changed`], on the non-voter.
pub(super) fn or_known(
    sent: Option<(u64, String)>,
    known: Option<&(u64, Bytes)>,
) -> Option<(u64, Bytes)> {
    let sent = sent.map(|(version, text)| (version, text.into()));
    sent.or_else(|| known.cloned())
}

/// Splits a pod name into its StatefulSet name and ordinal.
pub(super) fn split_ordinal(name: &str) -> Option<(&str, usize)> {
    let (pool, number) = name.rsplit_once('-')?;
    Some((pool, number.parse().ok()?))
}

/// Whether a member is, or will become, a voter in the Raft group. The `voters` lowest ordinals are.
#[must_use]
pub fn is_voter(name: &str, voters: usize) -> bool {
    split_ordinal(name).is_none_or(|(_, ordinal)| ordinal < voters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undecodable_command_of_a_non_voter_is_not_proposed() {
        let frame = br#"{"from":{"name":"a-5","incarnation":1},"rules":null,"wishes":[
            {"Drain":{}},
            {"Rules":{"version":1,"text":"","dryRun":true}},
            {"Leave":{"name":"a-5","incarnation":1}}
        ]}"#;
        let request = ForwardedRequest::decode(frame).unwrap();
        assert_eq!(request.commands, [Command::Leave(request.from)]);
    }
}
