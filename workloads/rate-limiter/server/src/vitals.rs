//! The member's status and readiness, for `/status` and `/readyz`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_group::GroupVitals;
use quorate_node::about::About;
use quorate_node::health::Vitals;
use quorate_wire::rate_limiter::BAD_RULES;
use quorate_wire::{MemberProblem, MemberState, MemberStatus, SummaryPair};
use tokio_util::sync::CancellationToken;

use crate::limiter::Limiter;
use crate::peers::Peers;

/// The member as the health listener sees it.
pub struct MemberVitals {
    about: About,
    /// Random per process, since the counters in memory end with the process.
    incarnation: String,
    limiter: Arc<Limiter>,
    seated: Option<Seated>,
    is_open: AtomicBool,
    stop: CancellationToken,
}

/// The sources of status in cluster mode.
pub struct Seated {
    /// The status of the metadata group.
    pub group: GroupVitals,
    /// Whether this member is a voter. A non-voter's group stays empty.
    pub votes: bool,
    /// The state of counter ownership.
    pub peers: Arc<Peers>,
}

impl MemberVitals {
    /// Creates the reporter of a member that is not serving yet.
    pub fn new(
        about: About,
        limiter: Arc<Limiter>,
        seated: Option<Seated>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            about,
            incarnation: format!("{:016x}", fastrand::u64(1..)),
            limiter,
            seated,
            is_open: AtomicBool::new(false),
            stop,
        }
    }

    /// Records that the client listeners are open.
    pub fn opened(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }
}

impl Vitals for MemberVitals {
    fn status(&self) -> MemberStatus {
        // The operator needs to know whether the Raft group can count on this member; the kubelet, whether it can serve.
        let is_counted_on = self.seated.iter().all(|it| it.of_group().is_ok());
        let ready = is_counted_on && self.readiness().is_ok();
        let own = self.limiter.status();
        let mut status = match &self.seated {
            Some(seated) => seated.group.status(),
            None => self.about.status(self.incarnation.clone(), ready),
        };
        let problem = self.limiter.problem().map(|message| MemberProblem {
            code: BAD_RULES.to_owned(),
            message,
        });
        status.problems.extend(problem);
        MemberStatus {
            ready,
            summary: vec![
                SummaryPair::steady("rules", own.rules),
                SummaryPair::moving("allowed", own.allowed),
                SummaryPair::moving("refused", own.refused),
                SummaryPair::moving("counters", own.counters),
            ],
            own: serde_json::to_value(&own).ok(),
            ..status
        }
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        self.seated.as_ref().map_or(Ok(()), Seated::readiness)?;
        match self.is_open.load(Ordering::Relaxed) {
            true => Ok(()),
            false => Err("the member does not listen to clients yet".into()),
        }
    }
}

impl Seated {
    fn of_group(&self) -> Result<(), String> {
        match self.votes {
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
        if is_leaderless && self.peers.has_begun() {
            return Ok(());
        }
        self.of_group()?;
        match self.peers.has_begun() {
            true => Ok(()),
            false => Err("the member has not taken over its counters yet".into()),
        }
    }
}
