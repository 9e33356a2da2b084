//! The state of a CommitLog simulation, and its events.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use quorate_commit_log_core::backup::BackupIndex;
use quorate_commit_log_core::cluster::{ClusterMetadata, Envelope};
use quorate_commit_log_core::{CleanJob, Flushes, Offset, PartitionId, ReadJob};
use quorate_kafka::apis::TopicIdPartitions;
use quorate_store::{LogError, MemFs};

use super::classic_consumer::ClassicConsumer;
use super::classic_group::state::ClassicGroup;
use super::client::state::Client;
use super::committed_log::CommittedLogs;
use super::oracle::Oracle;
use super::parameters::Parameters;
use super::transactions::state::Transactions;
use super::users::state::StoredUsers;
use crate::queue::Time;

pub(super) const REBALANCE: &str = "faults aimed at a rebalance";
pub(super) const TRUNCATION: &str = "faults aimed at a truncation";
pub(super) const REPLICA_COPY: &str = "faults aimed at a replica that catches up or moves";
pub(super) const ISR_CHANGE: &str = "faults aimed at an ISR change";
pub(super) const TRANSACTION_END: &str = "faults aimed at the end of a transaction";
pub(super) const RECORD_DELETION: &str = "faults aimed at DeleteRecords";
pub(super) const LEADER_CHANGE: &str = "faults aimed at a partition leader change";
pub(super) const COMPACTION: &str = "faults aimed at a compaction";
pub(super) const BACKUP: &str = "faults aimed at a backup";

/// The connection for requests that a broker answers at once.
pub(super) const QUERY_CONNECTION: usize = usize::MAX;

pub(super) type World = crate::harness::World<CommitLog>;

/// The CommitLog [`Simulation`](crate::Simulation).
pub struct CommitLog {
    pub(super) parameters: Parameters,
    pub(super) clients: Vec<Client>,
    pub(super) oracle: Oracle,
    /// The committed metadata. No process has a newer version.
    pub(super) metadata: Arc<ClusterMetadata>,
    pub(super) applied_requests: quorate_commit_log_core::cluster::AppliedRequests,
    pub(super) logs: CommittedLogs,
    pub(super) query_response: Option<Bytes>,
    pub(super) backups: Backups,
    pub(super) faults: FaultState,
    pub(super) bulk: BulkClient,
    pub(super) consumers: Consumers,
    pub(super) classic_group: ClassicGroup,
    pub(super) offset_deletion: OffsetDeletion,
    pub(super) transactions: Transactions,
    pub(super) users: StoredUsers,
    /// The declared replication factor of the clients' topic.
    pub(super) declared_factor: Option<i32>,
    /// The bytes that all leaders have appended.
    pub(super) written_bytes: u64,
    /// The nodes whose process has exited in the current event.
    pub(super) exited: Vec<usize>,
    /// The brokers with logins that have sent a heartbeat in it, with their metadata versions.
    pub(super) heartbeats: Vec<(usize, i64)>,
    pub(super) maintenance: Option<Maintenance>,
    /// How far all brokers' clocks were moved forward, in milliseconds.
    pub(super) skipped_ms: i64,
}

/// An event of the CommitLog simulation.
pub(crate) enum Event {
    /// A broker joins the cluster late.
    Join { at: usize },
    /// A flush round starts.
    Flush { at: usize },
    /// A flush round completes.
    Flushed { at: usize, flushes: Flushes },
    /// A read of cold data completes.
    Read { at: usize, job: ReadJob },
    /// A client sends its next request.
    Client { client: usize },
    /// A transactional client sends its next request, if it still waits on this connection.
    Transaction { client: usize, after: usize },
    /// Its request arrives at a broker.
    TransactionRequest {
        connection: usize,
        at: usize,
        frame: Bytes,
        may_be_late: bool,
    },
    /// A request arrives at a broker.
    Request {
        client: usize,
        number: u64,
        at: usize,
        frame: Bytes,
    },
    /// A response arrives at a client.
    Response {
        client: usize,
        frame: Bytes,
        /// Whether the sender led the group's offsets partition according to the committed metadata.
        is_leader: bool,
    },
    /// A client's request times out.
    Timeout { client: usize, number: u64 },
    /// The process of this generation crashes, if it is running.
    Crash { at: usize, generation: u64 },
    /// A node loses power.
    PowerLoss { at: usize },
    /// A node loses power, and the synced tail of one of its logs.
    DamageTail { at: usize },
    /// All nodes lose power, and one restarts much later than the others.
    TotalOutage { last: usize },
    /// All nodes but one lose power.
    PartialOutage { spared: usize },
    /// A leader's delayed ISR expansion reaches the controller.
    IsrExpansion { at: usize, envelope: Envelope },
    /// A broker scrubs at full speed until this time.
    Scrub { at: usize, until: Time },
    /// A corrupted file is repaired.
    Restore(Damaged),
    /// The bulk client sends its next request.
    Bulk,
    /// A client of the group coordinator sends its next request.
    GroupClients,
    /// The offsets of a group without members are committed or deleted.
    OffsetDeletion,
    /// A leader is asked for something that the committed log determines.
    Queries,
    /// A stored user is changed or logs in.
    Users,
    /// The administrator sends a request to this broker at once.
    AdminRequest { at: usize },
    /// A broker restarts, and then gets such a request.
    RestartForRequest { at: usize },
    /// A broker compares the declarations with its metadata.
    Declarations,
    /// A backup begins.
    Backup,
    /// A compaction step runs, or its result is applied.
    Clean {
        at: usize,
        id: PartitionId,
        job: Box<CleanJob>,
        result: Option<Result<(), LogError>>,
    },
    /// A broker closes its logs and exits.
    Close { at: usize },
    /// A full volume has space again.
    FreeSpace { at: usize },
}

/// What decides which faults may be injected next.
#[derive(Default)]
pub struct FaultState {
    /// When a process last exited.
    pub last_exit_at: Time,
    /// When the metadata last gained a partition.
    pub partition_added_at: Time,
    /// The broker whose new or stale disk is not registered yet, and its old session.
    pub(super) replaced: Option<(i32, i64)>,
    /// A node, and an earlier copy of its files.
    pub(super) snapshot: Option<(usize, MemFs)>,
    /// No new fault is injected before this time.
    pub repaired_at: Time,
    /// The nodes whose volume has lost even its reserve.
    pub lost_reserves: BTreeSet<usize>,
    /// The replicas that a fault may have cost committed records.
    pub damaged: BTreeSet<(usize, PartitionId)>,
    /// By node, how many power losses need no report any more.
    pub known_power_losses: BTreeMap<usize, u64>,
    /// Set while an ISR expansion is delayed.
    pub blocked_replication: Option<BlockedReplication>,
}

/// What has reached a controller, and what has held it up.
#[derive(Default)]
pub struct ControllerHistory {
    /// The time of each broker session's last heartbeat or registration.
    pub heartbeats: BTreeMap<i64, Time>,
    /// The sessions that have asked to be fenced, or that a registration replaces.
    pub ended_sessions: BTreeSet<i64>,
    /// When it was last seen inactive.
    pub inactive_at: Time,
    pub ticked_at: Time,
    /// When it was last paused, or its group did not commit promptly.
    pub delayed_at: Time,
    /// The id and the start of the proposal in flight.
    pub proposal: Option<(u64, Time)>,
    pub first_slow_proposal_at: Option<Time>,
}

impl ControllerHistory {
    pub fn silent_since(&self, session: i64) -> Time {
        let heard_at = self.heartbeats.get(&session).copied().unwrap_or(0);
        heard_at.max(self.inactive_at)
    }
}

/// A file with a corrupted tail, and its contents up to the corrupt byte.
pub struct Damaged {
    pub(super) at: usize,
    pub(super) file: PathBuf,
    pub(super) byte: u64,
    pub(super) content: Vec<u8>,
}

/// A leader whose fetch responses do not reach a follower.
pub struct BlockedReplication {
    pub(super) leader: usize,
    pub(super) follower: usize,
    pub(super) until: Time,
}

#[derive(Default)]
pub struct BulkClient {
    pub(super) broker: usize,
    /// When the request in flight times out.
    pub(super) busy_until: Time,

    /// The value at each offset that any replica has held as committed.
    pub(super) committed: BTreeMap<i64, u64>,
    pub(super) allows_unclean_election: bool,
    /// Whether a follower was stopped until the end of the faults.
    pub(super) has_stopped_follower: bool,
}

/// The administrator who deletes a group's offsets.
#[derive(Default)]
pub struct OffsetDeletion {
    /// The correlation id of the latest request. A commit also uses it as its offset.
    pub(super) number: i32,
    pub(super) latest: Option<DeletionRequest>,
    /// The latest acknowledged offset of partition 0, unless its deletion was requested since.
    pub(super) acknowledged: Option<i64>,
}

/// `stored` is the committed offset of partition 0 when the request was sent.
#[derive(Clone, Copy)]
pub enum DeletionRequest {
    Commit,
    Group { stored: i64 },
    Offset { stored: i64 },
    OtherOffset,
}

pub(super) const CONSUMERS: usize = 3;

pub type Consumers = [Consumer; CONSUMERS];

#[derive(Default)]
pub struct Consumer {
    /// 0 to join, -1 to leave, and -2 to leave for a restart.
    pub(super) epoch: i32,
    /// Each restart of the static member has a new member id.
    pub(super) restarts: u32,
    /// The partitions that wait for the static member's return.
    pub(super) reserved: Vec<TopicIdPartitions>,
    pub(super) owned: Vec<TopicIdPartitions>,
    pub(super) correlation_id: i32,
    pub(super) busy_until: Time,
    /// The heartbeats since the last successful one.
    pub(super) attempts: u32,
    /// The epoch in which it was last told to revoke partitions.
    pub(super) revoked_in: Option<i32>,
    /// Set while it uses the classic protocol.
    pub(super) classic: Option<ClassicConsumer>,
}

impl Consumer {
    /// The partitions that no other consumer may have.
    pub(super) fn partitions(&self, now: Time) -> Vec<i32> {
        let classic = self.classic.as_ref().and_then(|it| it.partitions(now));
        let topics = self.owned.iter().chain(&self.reserved);
        topics
            .flat_map(|it| &it.partitions)
            .chain(classic.into_iter().flatten())
            .copied()
            .collect()
    }
}

/// The offsets of a replica after a step of its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaView {
    pub id: PartitionId,
    pub start: Offset,
    pub committed: Offset,
    pub flushed: Offset,
    pub end: Offset,
    pub bytes: u64,
    /// The epoch and the high watermark of a leader that has established one.
    pub led: Option<(i32, Offset)>,
}

/// The backup store.
#[derive(Default)]
pub struct Backups {
    pub(super) chunks: BTreeMap<String, Vec<u8>>,
    pub(super) last: BackupIndex,
    /// Whether a backup has succeeded after the faults.
    pub(super) is_done: bool,
}

/// The current step after the cluster has converged.
pub struct Maintenance {
    pub(super) step: MaintenanceStep,
    /// When the step's goal was last unmet.
    pub(super) unmet_at: Time,
}

#[derive(Clone, Debug)]
pub enum MaintenanceStep {
    /// The clients' topic moves to these brokers, which are fewer than before.
    Shrink(Vec<i32>),
    /// It moves to more brokers.
    Grow(Vec<i32>),
    /// These transactional IDs have been idle for six days, and must remain.
    KeepIds(BTreeSet<String>),
    /// They have been idle for over seven days, and must expire.
    ExpireIds,
    /// The coordinators have crashed, and must not load them again.
    ReloadIds,
}
