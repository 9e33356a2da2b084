//! The RateLimiter server's status and readiness, for `/status` and `/readyz`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_member_runtime::Member;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_multi_raft::GroupStatusSource;
use quorate_rate_limiter_core::ring::Machine;
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_server_base::refusals;
use quorate_wire::rate_limiter::{BAD_RULES, CLIENTS_DENIED, RateLimiterMemberStatus};
use quorate_wire::{MemberProblem, MemberState, MemberStatus, SummaryPair};
use tokio_util::sync::CancellationToken;

use crate::limiter::Limiter;
use crate::peers::{Peers, is_voter};

/// Envoy and many other clients allow a request when their call fails, and report nothing.
const DENIED_CLIENTS: &str = "clients keep calling without the right password, without TLS, or with gRPC \
    over HTTP/1.1, so their requests may not be limited at all. Give them the password and the CA of \
    the binding, and use HTTP/2; for Envoy, run `quorate envoy` again";

/// The member as the health listener sees it.
pub struct StatusReporter {
    info: MemberInfo,
    /// Random at each start, since a restart loses the counters in memory.
    incarnation: String,
    /// Set on a standalone member with a volume.
    data_id: Option<String>,
    limiter: Arc<Limiter>,
    cluster: Option<ClusterStatus>,
    is_open: AtomicBool,
    stop: CancellationToken,
}

/// The sources of status in cluster mode.
struct ClusterStatus {
    /// The status of the Raft group.
    group: GroupStatusSource,
    /// Whether this member is a voter. A non-voter's group stays empty.
    is_voter: bool,
    /// The state of counter ownership.
    peers: Arc<Peers>,
}

impl StatusReporter {
    /// Creates the reporter of a member that is not serving yet.
    pub fn new(
        member: &Member,
        limiter: Arc<Limiter>,
        data_id: Option<String>,
        cluster: Option<(&Arc<Peers>, &MetadataGroup<Machine>)>,
    ) -> Self {
        let cluster = cluster.map(|(peers, group)| ClusterStatus {
            group: group.status_source(member.stop.clone()),
            is_voter: is_voter(&member.info.name),
            peers: Arc::clone(peers),
        });
        Self {
            info: member.info.clone(),
            incarnation: format!("{:016x}", fastrand::u64(1..)),
            data_id,
            limiter,
            cluster,
            is_open: AtomicBool::new(false),
            stop: member.stop.clone(),
        }
    }

    /// Records that the client listeners are open.
    pub fn opened(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }
}

impl StatusSource for StatusReporter {
    fn status(&self) -> MemberStatus {
        // The operator needs to know whether the Raft group can count on this member; the kubelet, whether it can serve.
        let is_counted_on = self.cluster.iter().all(|it| it.group_readiness().is_ok());
        let ready = is_counted_on && self.readiness().is_ok();
        let own = RateLimiterMemberStatus {
            data_id: self.data_id.clone(),
            ..self.limiter.status()
        };
        let mut status = match &self.cluster {
            Some(cluster) => cluster.group.status(),
            None => self.info.status(self.incarnation.clone(), ready),
        };
        let problem = self.limiter.problem().map(|message| MemberProblem {
            code: BAD_RULES.to_owned(),
            message,
        });
        let denied = refusals::denials_last().then(|| MemberProblem {
            code: CLIENTS_DENIED.to_owned(),
            message: DENIED_CLIENTS.to_owned(),
        });
        status.problems.extend(problem.into_iter().chain(denied));
        let handover = self
            .cluster
            .as_ref()
            .and_then(|it| it.peers.handover_progress());
        status.recovery.extend(handover);
        MemberStatus {
            ready,
            summary: vec![
                SummaryPair::steady("rules", own.rules),
                SummaryPair::volatile("allowed", own.allowed),
                SummaryPair::volatile("refused", own.refused),
                SummaryPair::volatile("counters", own.counters),
            ],
            kind_status: serde_json::to_value(&own).ok(),
            ..status
        }
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        self.cluster
            .as_ref()
            .map_or(Ok(()), ClusterStatus::readiness)?;
        match self.is_open.load(Ordering::Relaxed) {
            true => Ok(()),
            false => Err("the member does not accept clients yet".into()),
        }
    }
}

impl ClusterStatus {
    fn group_readiness(&self) -> Result<(), String> {
        match self.is_voter {
            true => self.group.readiness(),
            false => Ok(()),
        }
    }

    fn readiness(&self) -> Result<(), String> {
        // Stay ready without a Raft leader. Otherwise the Service would have no endpoints left to apply `onPartition`.
        let is_leaderless = {
            let groups = self.group.groups.borrow();
            let group = groups.group(self.group.group);
            groups.state == MemberState::Running && group.is_some_and(|it| it.leader.is_none())
        };
        if is_leaderless && self.peers.has_joined() {
            return Ok(());
        }
        self.group_readiness()?;
        match self.peers.has_joined() {
            true => Ok(()),
            false => Err("the member has not taken over its counters yet".into()),
        }
    }
}
