//! The member's `/status` and `/readyz` responses.

use quorate_cache_core::cluster::Role;
use quorate_group::GroupVitals;
use quorate_node::about::About;
use quorate_node::health::Vitals;
use quorate_wire::cache::CacheMemberStatus;
use quorate_wire::{LackingShare, MemberStatus, RestartBlocker, SummaryPair};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::{GROUP, Government, Standing, told};
use crate::data::Report;

/// Supplies the health listener with the member's status.
pub struct MemberVitals {
    about: About,
    /// Random per process. A new value means that the keys were lost.
    incarnation: String,
    reports: watch::Receiver<Report>,
    seat: Option<Seated>,
    stop: CancellationToken,
}

/// The status sources of a cluster member.
struct Seated {
    group: GroupVitals,
    standing: watch::Receiver<Standing>,
    /// Whether it is a Raft voter.
    votes: bool,
}

impl MemberVitals {
    /// Creates the status source, with a new incarnation.
    pub fn new(
        about: About,
        reports: watch::Receiver<Report>,
        government: Option<&Government>,
        stop: CancellationToken,
    ) -> Self {
        let seat = government.map(|government| Seated {
            group: GroupVitals {
                about: about.clone(),
                group: GROUP,
                groups: government.handle.status(),
                stop: stop.clone(),
            },
            standing: government.standing.clone(),
            votes: government.votes,
        });
        Self {
            about,
            incarnation: format!("{:016x}", fastrand::u64(1..)),
            reports,
            seat,
            stop,
        }
    }
}

impl Vitals for MemberVitals {
    fn status(&self) -> MemberStatus {
        let ready = self.readiness().is_ok();
        let mut own = self.reports.borrow().status();
        let mut status = match &self.seat {
            Some(seat) => {
                own.role = Some(seat.role());
                own.layout = Some(told(&seat.standing.borrow().map));
                let mut status = seat.group.status();
                status.restart_blockers.extend(seat.blocker());
                status.lacking_share = seat.lacking_share();
                status
            }
            None => self.about.status(self.incarnation.clone(), ready),
        };
        status.ready = ready;
        status.summary = summary(&own);
        status.own = serde_json::to_value(&own).ok();
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        self.seat.as_ref().map_or(Ok(()), Seated::readiness)
    }
}

impl Seated {
    fn readiness(&self) -> Result<(), String> {
        if self.votes {
            self.group.readiness()?;
        }
        match self.standing.borrow().serves {
            true => Ok(()),
            false => Err(format!(
                "it is not ready to serve its shard: {}",
                self.role()
            )),
        }
    }

    fn role(&self) -> String {
        match self.standing.borrow().role {
            Role::Idle => "Idle".to_owned(),
            Role::Primary { shard, .. } => format!("Primary of {shard}"),
            Role::Replica { shard, .. } => format!("Replica of {shard}"),
        }
    }

    /// Why this member gets no representative traffic: clients use primaries, and errors just after a failover say nothing about
    /// its revision.
    fn lacking_share(&self) -> Option<LackingShare> {
        let standing = self.standing.borrow();
        match standing.role {
            Role::Replica { shard, .. } => {
                let primary = standing.map.shard(shard)?.primary.as_ref();
                Some(LackingShare {
                    message: format!("it is not the primary of shard {shard}"),
                    held_by: primary.map(|id| id.name.to_string()),
                })
            }
            Role::Primary { shard, .. } if !standing.serves || standing.is_alone => {
                Some(LackingShare {
                    message: format!("it is still taking over shard {shard}"),
                    held_by: None,
                })
            }
            Role::Primary { .. } | Role::Idle => None,
        }
    }

    /// A restart would lose the shard's keys.
    fn blocker(&self) -> Option<RestartBlocker> {
        self.standing.borrow().is_alone.then(|| RestartBlocker {
            code: "OnlyCopy".into(),
            message: "no replica that responds has all of its keys".into(),
            is_needed: true,
        })
    }
}

fn summary(own: &CacheMemberStatus) -> Vec<SummaryPair> {
    let percent = |percent: Option<u64>| percent.map_or_else(String::new, |p| format!("{p} %"));
    let used = (own.used_bytes * 100).checked_div(own.budget_bytes);
    let role = own
        .role
        .iter()
        .map(|role| SummaryPair::steady("role", role));
    let figures = [
        SummaryPair::moving("keys", own.keys),
        SummaryPair::moving("used", percent(used)),
        SummaryPair::moving("hits", percent(own.hit_percent())),
        SummaryPair::moving("clients", own.clients),
    ];
    role.chain(figures).collect()
}
