//! What the member tells of itself at `/status` and `/readyz`.

use quorate_group::GroupVitals;
use quorate_node::about::About;
use quorate_node::health::Vitals;
use quorate_wire::commit_log::{CommitLogMemberStatus, DATA_OFFLINE, PARTITIONS_UNREAD};
use quorate_wire::{
    LackingShare, MemberProblem, MemberState, MemberStatus, RestartBlocker, SummaryPair,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::data::Report;

/// The member as the health listener sees it.
pub struct MemberVitals {
    /// Who it is.
    pub about: About,
    /// The number of its disk.
    pub incarnation: String,
    /// The group, if there are several brokers.
    pub group: Option<GroupVitals>,
    /// The latest of the data thread.
    pub reports: watch::Receiver<Report>,
    /// Cancelled when the member is to stop.
    pub stop: CancellationToken,
}

impl Vitals for MemberVitals {
    fn status(&self) -> MemberStatus {
        let report = self.reports.borrow().clone();
        let own = CommitLogMemberStatus {
            topics: report.topics as u64,
            partitions: report.partitions as u64,
            offline_partitions: report.faults.len() as u64,
            lagging_partitions: report.lags_in as u64,
            clients: report.clients as u64,
            size: self.group.as_ref().map(|_| report.size),
        };
        let ready = self.readiness().is_ok();
        let mut status = match &self.group {
            Some(group) => group.status(),
            None => self.about.status(self.incarnation.clone(), ready),
        };
        status.ready = ready;
        status.problems.extend(offline(&report.faults));
        status.problems.extend(unread(&report));
        status.restart_blockers.extend(blocker(report.needed_by));
        status.lacking_share = lacking_share(report.displaced_in);
        status.summary = vec![
            SummaryPair::moving("topics", own.topics),
            SummaryPair::moving("partitions", own.partitions),
            SummaryPair::moving("clients", own.clients),
        ];
        status.own = serde_json::to_value(&own).ok();
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        if let Some(group) = &self.group {
            let groups = group.groups.borrow();
            if matches!(groups.state, MemberState::Damaged | MemberState::Removed) {
                let why = groups.reason.clone();
                return Err(why.unwrap_or_else(|| "the group has let it go".into()));
            }
        }
        let report = self.reports.borrow();
        if !report.is_member {
            return Err("the cluster does not know this broker yet".into());
        }
        if report.is_estranged {
            return Err(
                "what the brokers had agreed on is lost: the topics on this disk are kept, and nobody knows them".into(),
            );
        }
        // Who is Ready may be missed by nobody else: a budget for disruptions counts on it.
        match report.lags_in {
            0 => Ok(()),
            lag => Err(format!("{lag} partitions do not have all records here yet")),
        }
    }
}

/// Whoever restarts it now would keep producers waiting.
fn blocker(needed_by: usize) -> Option<RestartBlocker> {
    (needed_by > 0).then(|| RestartBlocker {
        code: "FewInSync".into(),
        message: format!(
            "{needed_by} partitions could take no records without it: too few others have all of theirs yet"
        ),
        is_needed: true,
    })
}

/// The controller gives them back by itself.
fn lacking_share(displaced_in: usize) -> Option<LackingShare> {
    (displaced_in > 0).then(|| LackingShare {
        message: format!("others lead {displaced_in} partitions whose preferred leader it is"),
        held_by: None,
    })
}

/// The first partition that nobody reads, and how many there are.
fn unread(report: &Report) -> Option<MemberProblem> {
    let first = report.first_unread.as_ref()?;
    let more = match report.unread {
        ..=1 => String::new(),
        all => format!(", nor {} others", all - 1),
    };
    Some(MemberProblem {
        code: PARTITIONS_UNREAD.into(),
        message: format!("{first}{more}: `quorate kafka groups` tells what such groups are at"),
    })
}

/// The first fault, and how many there are: a broken disk has a thousand.
fn offline(faults: &[String]) -> Option<MemberProblem> {
    let first = faults.first()?;
    let message = match faults.len() {
        1 => first.clone(),
        all => format!("{first}; and {} partitions more", all - 1),
    };
    Some(MemberProblem {
        code: DATA_OFFLINE.into(),
        message,
    })
}
