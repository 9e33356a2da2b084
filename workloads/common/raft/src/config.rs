//! Configuration of one Raft node: its identity, timeouts and limits.

use std::time::Duration;

use crate::types::MemberId;

/// Timeouts and limits of one Raft node. All members of a group should use the same timeouts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This member.
    pub id: MemberId,
    /// The base election timeout. Each timeout is drawn uniformly from `[base, 2 * base)`, so that members rarely campaign
    /// at the same moment (paper, section 5.2). The base also bounds the leader lease that voters honour, check quorum,
    /// a leadership transfer and a forwarded read. A value too short for the network and disk causes needless elections,
    /// and a longer one lengthens failover.
    pub election_timeout: Duration,
    /// How often an idle leader sends heartbeats. At most a third of `election_timeout`, so that one lost message does
    /// not start an election.
    pub heartbeat_interval: Duration,
    /// Maximum bytes of entries per append, which always holds at least one entry. Larger appends need fewer messages
    /// during catch-up, but block the connection for longer.
    pub max_append_bytes: usize,
    /// Maximum number of unacknowledged appends per follower.
    pub max_inflight_appends: usize,
    /// Maximum bytes of unacknowledged entries per follower. Bounds the transport's buffer for a follower that does not read.
    pub max_inflight_bytes: usize,
    /// Maximum bytes of unapplied entries before the leader returns [`crate::Refusal::Busy`]. Both uncommitted and committed
    /// entries count, so a slow quorum and a slow state machine both cause backpressure. One proposal is always accepted
    /// when nothing is pending. A follower stops accepting entries above this many committed but unapplied bytes.
    pub max_uncommitted_bytes: usize,
    /// A further limit on a follower's committed but unapplied bytes. A follower that catches up reaches it.
    pub max_unapplied_bytes: usize,
    /// How many entries a member may lag behind the leader and still count as caught up. Checked for learner promotion,
    /// leadership transfer and the voters that remain after a membership change.
    pub lag_bound: u64,
    /// Maximum bytes of entries per [`crate::Effect::Apply`], which always holds at least one entry. Bounds a state store batch.
    pub max_apply_bytes: usize,
    /// Seeds election timeouts and the request ids of forwarded reads. Must differ between members and between restarts
    /// of a member, so that a reply to a read from before the restart cannot match a new read.
    pub seed: u64,
    /// Whether a removed member may discard its log and return under the same id. A learner may then
    /// lose what it acknowledged, and is promoted only once it holds the current configuration.
    pub members_may_rejoin: bool,
}

impl Config {
    /// The defaults for a member: 1 s election timeout, 100 ms heartbeats.
    pub fn new(id: MemberId, seed: u64) -> Self {
        Self {
            id,
            election_timeout: Duration::from_millis(1000),
            heartbeat_interval: Duration::from_millis(100),
            max_append_bytes: 1 << 20,
            max_inflight_appends: 256,
            max_inflight_bytes: 16 << 20,
            max_uncommitted_bytes: 64 << 20,
            max_unapplied_bytes: usize::MAX,
            lag_bound: 1024,
            max_apply_bytes: 1 << 20,
            seed,
            members_may_rejoin: false,
        }
    }

    /// Returns the first invalid field as an error.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.heartbeat_interval.is_zero() {
            return Err(ConfigError::Zero("heartbeat_interval"));
        }
        if self.election_timeout < self.heartbeat_interval * 3 {
            return Err(ConfigError::ElectionTooShort {
                election: self.election_timeout,
                heartbeat: self.heartbeat_interval,
            });
        }
        let limits = [
            ("max_append_bytes", self.max_append_bytes),
            ("max_inflight_appends", self.max_inflight_appends),
            ("max_inflight_bytes", self.max_inflight_bytes),
            ("max_uncommitted_bytes", self.max_uncommitted_bytes),
            ("max_apply_bytes", self.max_apply_bytes),
        ];
        match limits.iter().find(|(_, limit)| *limit == 0) {
            Some((field, _)) => Err(ConfigError::Zero(field)),
            None => Ok(()),
        }
    }
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The named field is zero.
    #[error("{0} must be more than zero")]
    Zero(&'static str),
    /// One lost heartbeat would start an election.
    #[error(
        "election_timeout ({election:?}) must be at least three times heartbeat_interval ({heartbeat:?})"
    )]
    ElectionTooShort {
        /// The configured election timeout.
        election: Duration,
        /// The configured heartbeat interval.
        heartbeat: Duration,
    },
}
