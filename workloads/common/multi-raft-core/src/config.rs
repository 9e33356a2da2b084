//! Timeouts and limits shared by all Raft groups of a process.

use std::time::Duration;

use quorate_raft::MemberAddress;
use quorate_wire::{Limit, group_limits as limits};

/// Timeouts and limits of the groups. Timeouts should be equal on all members of a group. Limits may differ, because
/// any limit that affects a command's result is stored in the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// This member's name and peer address, as other members should know it.
    pub member_address: MemberAddress,
    /// The highest feature level that this build supports. It cannot run a group at a higher level.
    pub feature_level: u32,
    /// Seeds election timeouts and request ids. Must differ between members and between restarts of a member, so that a
    /// reply to a request from before the restart cannot match a new request.
    pub seed: u64,
    /// See [`quorate_raft::Config::election_timeout`].
    pub election_timeout: Duration,
    /// See [`quorate_raft::Config::heartbeat_interval`].
    pub heartbeat_interval: Duration,
    /// Whether a group may be bootstrapped on a disk that knows another group.
    pub many_groups: bool,
    /// If set, only this group determines the member's state and readiness. All others are data
    /// groups: commands create them, they quiesce when idle, and their replicas move between members.
    pub metadata_group: Option<crate::GroupId>,
    /// With data groups, all logs are compacted when together they hold more bytes in memory.
    pub max_log_bytes: u64,
    /// Maximum number of data groups that send a snapshot at the same time.
    pub max_snapshot_sends: usize,
    /// See [`quorate_raft::Config::max_append_bytes`].
    pub max_append_bytes: usize,
    /// See [`quorate_raft::Config::max_inflight_appends`].
    pub max_inflight_appends: usize,
    /// Maximum number of entries per apply task.
    pub max_apply_entries: usize,
    /// How many entries a member may be behind and still count as caught up.
    pub lag_bound_entries: u64,
    /// Maximum number of pending client requests across all groups.
    pub max_pending_requests: usize,
    /// Maximum bytes of pending commands across all groups. A follower also stops accepting a group's entries when it
    /// has this many committed but unapplied bytes.
    pub max_pending_bytes: usize,
    /// How long a request may wait for its reply.
    pub request_timeout: Duration,
    /// Maximum number of client sessions per group. Stored in each open command, so that all members agree.
    pub max_sessions: u64,
    /// The log is compacted after this many applied entries.
    pub compact_after_entries: u64,
    /// The log is compacted after this many bytes of applied entries.
    pub compact_after_bytes: u64,
    /// Number of applied entries retained for slow followers. Their size is limited too.
    pub keep_entries: u64,
    /// See [`quorate_raft::Config::max_unapplied_bytes`].
    pub max_unapplied_bytes: usize,
    /// A leader gives up a follower's snapshot, and the entries that it holds for it, after this long
    /// without progress.
    pub catch_up_timeout: Duration,
    /// From this size of the state store on, a leader holds entries for followers that are merely
    /// behind. The snapshot of a smaller store takes no longer than a restart.
    pub min_store_bytes_to_hold: u64,
    /// Snapshot chunk size in bytes. Receivers accept at most 4 MiB.
    pub chunk_bytes: usize,
    /// Maximum number of chunks in flight to one member.
    pub chunk_window: usize,
    /// WAL segment size in bytes.
    pub segment_bytes: u64,
    /// Above this many WAL segments, the groups that pin the oldest one are compacted early.
    pub max_segments: usize,
    /// A member is stalled when pending WAL or state I/O makes no progress for this long.
    pub stall_threshold: Duration,
    /// A member is slow when its write latency has been ten times that of its peers for this long.
    pub slow_threshold: Duration,
    /// How long a latency sample counts. A slow member that gets no more writes stays slow for this long.
    pub max_sample_age: Duration,
    /// Minimum time between two leadership transfers started by a degraded leader.
    pub min_transfer_interval: Duration,
}

/// The largest snapshot chunk that a receiver accepts, in bytes.
pub(crate) const MAX_CHUNK_BYTES: usize = 4 << 20;

impl Config {
    /// The defaults.
    pub fn new(member_address: MemberAddress, seed: u64) -> Self {
        let ms = |limit: Limit| Duration::from_millis(limit.default.unsigned_abs());
        Self {
            member_address,
            feature_level: 1,
            seed,
            election_timeout: ms(limits::ELECTION_TIMEOUT_MS),
            heartbeat_interval: ms(limits::HEARTBEAT_INTERVAL_MS),
            many_groups: false,
            metadata_group: None,
            max_log_bytes: 48 << 20,
            max_snapshot_sends: 2,
            max_append_bytes: 1 << 20,
            max_inflight_appends: 256,
            max_apply_entries: 4096,
            lag_bound_entries: limits::LAG_BOUND_ENTRIES.default as u64,
            max_pending_requests: limits::MAX_PENDING_REQUESTS.default as usize,
            max_pending_bytes: limits::MAX_PENDING_BYTES.default as usize,
            request_timeout: ms(limits::REQUEST_TIMEOUT_MS),
            max_sessions: limits::MAX_SESSIONS.default as u64,
            compact_after_entries: limits::COMPACT_AFTER_ENTRIES.default as u64,
            compact_after_bytes: limits::COMPACT_AFTER_BYTES.default as u64,
            keep_entries: limits::KEEP_ENTRIES.default as u64,
            max_unapplied_bytes: usize::MAX,
            catch_up_timeout: Duration::from_secs(600),
            min_store_bytes_to_hold: 64 << 20,
            chunk_bytes: 256 << 10,
            chunk_window: 4,
            segment_bytes: 64 << 20,
            max_segments: 8,
            stall_threshold: Duration::from_secs(2),
            slow_threshold: Duration::from_secs(10),
            max_sample_age: Duration::from_secs(10),
            min_transfer_interval: Duration::from_secs(30),
        }
    }

    /// The limit on the applied entries that a compaction retains. They stay in memory beside the entries that follow.
    pub(crate) fn max_kept_bytes(&self) -> u64 {
        let log = self.compact_after_bytes;
        log.min(16 << 20).max(log / 4)
    }

    pub(crate) fn is_data_group(&self, group: crate::GroupId) -> bool {
        self.metadata_group
            .is_some_and(|metadata| metadata != group)
    }

    /// The Raft configuration of one group.
    pub(crate) fn raft(
        &self,
        id: quorate_raft::MemberId,
        group: crate::GroupId,
    ) -> quorate_raft::Config {
        quorate_raft::Config {
            election_timeout: self.election_timeout,
            heartbeat_interval: self.heartbeat_interval,
            max_append_bytes: self.max_append_bytes,
            max_inflight_appends: self.max_inflight_appends,
            max_uncommitted_bytes: self.max_pending_bytes,
            max_unapplied_bytes: self.max_unapplied_bytes,
            lag_bound: self.lag_bound_entries,
            members_may_rejoin: self.is_data_group(group),
            ..quorate_raft::Config::new(id, self.seed ^ group.wrapping_mul(0x9e37_79b9_7f4a_7c15))
        }
    }
}
