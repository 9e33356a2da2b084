//! State that all Raft groups share while they handle a batch of inputs: admission limits, request ids, WAL records and
//! outgoing messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_raft::{CorrelationId, Index, LogStart, MemberAddress, MemberId, Now, WriteId};

use crate::catch_up_status::CatchUpStats;
use crate::config::Config;
use crate::health::HealthMonitor;
use crate::io::Effect;
use crate::liveness::Liveness;
use crate::machine::StateMachine;
use crate::message::{PeerBody, PeerMessage};
use crate::planted::planted;
use crate::record::Record;
use crate::request::{Refused, Reply};
use crate::types::GroupId;
use crate::work::Task;

/// Maximum number of remembered sender addresses.
const MAX_SENDER_ADDRESSES: usize = 1024;

/// State shared by all groups for the lifetime of the process.
#[derive(Debug)]
pub(crate) struct Shared {
    pub config: Config,
    /// Checks commands before they are proposed.
    pub machine: Option<Arc<dyn StateMachine>>,
    /// See [`StateMachine::min_level`]; 0 until the machine is set.
    pub min_level: u32,
    pub id: MemberId,
    pub health: HealthMonitor,
    pub load: Load,
    /// The last id given to a request to the Raft core or a peer. It starts at a random value, so that a reply from
    /// before a restart matches nothing.
    last_request_id: u64,
    /// Addresses that senders report, for replying to members that are not in any local configuration yet.
    sender_addresses: BTreeMap<MemberId, MemberAddress>,
    /// The id of this batch's [`Effect::Log`], if the batch writes anything.
    pub write: WriteId,
    pub records: Vec<Record>,
    pub sends: Vec<Effect>,
    /// Describes acknowledged data that this batch found missing from the disk.
    pub data_loss: Option<String>,
    pub liveness: Liveness,
    /// The groups for the next [`crate::Groups::take_changes`].
    pub changed: BTreeSet<GroupId>,
    /// The groups that wait for the next [`Task::FlushStore`].
    pub flush_requests: BTreeSet<GroupId>,
    /// The data groups that are sending a snapshot.
    pub snapshot_senders: BTreeSet<GroupId>,
    /// The groups whose whole log is among `records`.
    pub rewritten: Vec<GroupId>,
    /// How many bytes of entries a group may offload for a follower that is merely behind.
    pub max_lag_bytes: u64,
    pub catch_up_stats: CatchUpStats,
}

/// Pending requests across all groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub requests: usize,
    pub bytes: usize,
}

impl Shared {
    pub(crate) fn new(config: Config, id: MemberId) -> Self {
        let last_request_id = if planted!(RequestIdsRestart) {
            0
        } else {
            fastrand::Rng::with_seed(config.seed ^ id.0).u64(..) >> 1
        };
        Self {
            config,
            machine: None,
            min_level: 0,
            id,
            health: HealthMonitor::default(),
            load: Load::default(),
            last_request_id,
            sender_addresses: BTreeMap::new(),
            write: 1,
            records: Vec::new(),
            sends: Vec::new(),
            data_loss: None,
            liveness: Liveness::default(),
            changed: BTreeSet::new(),
            flush_requests: BTreeSet::new(),
            snapshot_senders: BTreeSet::new(),
            rewritten: Vec::new(),
            max_lag_bytes: 0,
            catch_up_stats: CatchUpStats::default(),
        }
    }

    pub(crate) fn advance_time(&mut self, now: Now) {
        self.health.advance_time(now, &self.config);
    }

    /// Re-evaluates this member's degradation. Returns true if it changed.
    pub(crate) fn evaluate_health(&mut self) -> bool {
        self.health.evaluate(&self.config)
    }

    pub(crate) fn next_request_id(&mut self) -> u64 {
        self.last_request_id += 1;
        self.last_request_id
    }

    /// Admits a request of `bytes` bytes, or names the limit that is reached.
    pub(crate) fn admit(&mut self, bytes: usize) -> Result<(), Refused> {
        let Config {
            max_pending_requests,
            max_pending_bytes,
            ..
        } = self.config;
        if self.load.requests >= max_pending_requests {
            return Err(Refused::Busy(format!(
                "{max_pending_requests} requests are pending (max-pending-requests)"
            )));
        }
        if self.load.requests > 0 && self.load.bytes + bytes > max_pending_bytes {
            return Err(Refused::Busy(format!(
                "{} bytes are pending (max-pending-bytes)",
                self.load.bytes
            )));
        }
        self.load.requests += 1;
        self.load.bytes += bytes;
        Ok(())
    }

    /// Releases the capacity of a completed request.
    pub(crate) fn release(&mut self, bytes: usize) {
        self.load.requests = self.load.requests.saturating_sub(1);
        self.load.bytes = self.load.bytes.saturating_sub(bytes);
    }

    pub(crate) fn record_address(&mut self, from: MemberId, member_address: MemberAddress) {
        if self.sender_addresses.get(&from) == Some(&member_address) {
            return;
        }
        if self.sender_addresses.len() >= MAX_SENDER_ADDRESSES
            && !self.sender_addresses.contains_key(&from)
        {
            self.sender_addresses.pop_first();
        }
        self.sender_addresses.insert(from, member_address);
    }

    pub(crate) fn sender_address(&self, id: MemberId) -> Option<&MemberAddress> {
        self.sender_addresses.get(&id)
    }
}

/// What a group needs to handle an input: the shared state, its id, the time and the effect buffer.
pub(crate) struct StepContext<'a> {
    pub shared: &'a mut Shared,
    pub group: GroupId,
    pub now: Now,
    pub out: &'a mut Vec<Effect>,
}

impl StepContext<'_> {
    pub(crate) fn reply(&mut self, correlation_id: CorrelationId, reply: Reply) {
        self.out.push(Effect::Reply {
            correlation_id,
            reply,
        });
    }

    pub(crate) fn replica_changed(&mut self) {
        self.shared.changed.insert(self.group);
    }

    pub(crate) fn task(&mut self, task: Task) {
        self.out.push(Effect::Task {
            group: self.group,
            task,
        });
    }

    /// Sends at the end of the input batch, when `after` is durable.
    pub(crate) fn send(
        &mut self,
        to: MemberId,
        member_address: MemberAddress,
        body: PeerBody,
        after: Option<WriteId>,
    ) {
        let Shared { health, config, .. } = &mut *self.shared;
        let message = PeerMessage {
            group: self.group,
            body,
            health: health.report_if_due(to, after.is_some(), config),
        };
        self.shared.sends.push(Effect::Send {
            to,
            member_address,
            message,
            after,
        });
    }

    /// Records in the WAL that the group's log begins after `index`.
    pub(crate) fn log_start(&mut self, index: Index, term: u64) {
        let start = LogStart {
            index,
            term,
            drop_suffix: false,
        };
        self.shared.records.push(Record::Start {
            group: self.group,
            start,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_addresses_are_bounded() {
        let mut shared = Shared::new(Config::new(MemberAddress::default(), 1), MemberId(0));
        for id in 1..=MAX_SENDER_ADDRESSES as u64 + 1 {
            shared.record_address(MemberId(id), MemberAddress::default());
        }
        assert_eq!(shared.sender_addresses.len(), MAX_SENDER_ADDRESSES);
        assert!(
            shared
                .sender_address(MemberId(MAX_SENDER_ADDRESSES as u64 + 1))
                .is_some()
        );
    }
}
