//! What the member tells of itself at `/status` and `/readyz`.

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
    /// Drawn per process: with it goes all that it counted.
    incarnation: String,
    limiter: Arc<Limiter>,
    seated: Option<Seated>,
    is_open: AtomicBool,
    stop: CancellationToken,
}

/// What there is to tell of a member that keeps limits with others.
pub struct Seated {
    /// As one who votes on whose a counter is.
    pub group: GroupVitals,
    /// Whether it does: the group of any other stays empty.
    pub votes: bool,
    /// As one who has some.
    pub peers: Arc<Peers>,
}

impl MemberVitals {
    /// Of a process that just began.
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

    /// Clients are listened to from now on.
    pub fn opened(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }
}

impl Vitals for MemberVitals {
    fn status(&self) -> MemberStatus {
        // The operator asks whom the group can count on, and the kubelet who has an answer for clients.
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
        // Were those without a leader taken out of the Service, nobody would be left to answer as `onPartition` says.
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
            false => Err("the other members do not leave it its part of the limits yet".into()),
        }
    }
}
