//! A Raft group member's `/status` and `/readyz` endpoints.

use std::sync::Arc;

use quorate_multi_raft_core::{Degradation, GroupId};
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::{MAX_LISTED_GROUPS, MemberProblem, MemberState, MemberStatus, Role};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::degradation::{code, describe};
use crate::status::GroupsStatus;

/// Status and readiness of a member that serves a single group.
pub struct GroupStatusSource {
    /// Static information about the member.
    pub info: MemberInfo,
    pub group: GroupId,
    /// The latest status of the groups.
    pub groups: watch::Receiver<Arc<GroupsStatus>>,
    /// The members that the group's controller considers dead, if the group has one.
    pub failed_members: Option<watch::Receiver<Vec<String>>>,
    /// Cancelled when the member stops.
    pub stop: CancellationToken,
}

impl StatusSource for GroupStatusSource {
    fn status(&self) -> MemberStatus {
        let groups = self.groups.borrow().clone();
        let ready = self.readiness().is_ok();
        let mut status = self.info.status(groups.id.to_string(), ready);
        status.state = groups.state;
        status.reason.clone_from(&groups.reason);
        status.can_quarantine = groups.can_quarantine;
        status.is_log_damaged = groups.is_log_damaged;
        status.problems.splice(..0, problem(&groups));
        status.restart_blockers.clone_from(&groups.restart_blockers);
        status.recovery.clone_from(&groups.recovery);
        if let Some(failed) = &self.failed_members {
            status.failed_peers.clone_from(&failed.borrow());
        }
        if let Some(group) = groups.group(self.group) {
            status.summary = group.summary();
        }
        status.groups = groups
            .groups
            .iter()
            .take(MAX_LISTED_GROUPS)
            .cloned()
            .collect();
        status
    }

    fn readiness(&self) -> Result<(), String> {
        if self.stop.is_cancelled() {
            return Err("the member is stopping".into());
        }
        readiness(&self.groups.borrow(), self.group)
    }
}

/// The member's degradation as a status problem. A full or slow member still serves reads, so it stays ready.
fn problem(groups: &GroupsStatus) -> Option<MemberProblem> {
    groups.degradation.map(|degradation| MemberProblem {
        code: code(degradation).into(),
        message: describe(degradation).into(),
    })
}

/// A member is ready if it is a voter within the lag bound and knows a leader. Ready pods then count towards the quorum,
/// which makes the PodDisruptionBudget meaningful.
fn readiness(groups: &GroupsStatus, id: GroupId) -> Result<(), String> {
    match groups.state {
        MemberState::Running => {}
        MemberState::Empty => {
            return Err(
                "the member belongs to no group yet: it waits to be bootstrapped or added".into(),
            );
        }
        MemberState::Damaged | MemberState::Removed => {
            return Err(groups
                .reason
                .clone()
                .unwrap_or_else(|| format!("the member is {:?}", groups.state)));
        }
    }
    if groups.left_behind {
        return Err(describe(Degradation::Stalled).into());
    }
    let Some(group) = groups.group(id) else {
        return Err(format!("the member does not belong to group {id} yet"));
    };
    if group.role == Role::Learner {
        return Err("the member is a learner: it serves, but does not count for the quorum until it is promoted".into());
    }
    if group.leader.is_none() {
        return Err("no leader is known".into());
    }
    if !group.caught_up {
        return Err(format!(
            "the member is further behind than lag-bound-entries: it has applied entry {}",
            group.applied
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_raft::MemberId;
    use quorate_wire::{DISK_FULL, DISK_SLOW, DISK_STALLED, GroupStatus};

    use super::*;

    fn groups(state: MemberState, groups: Vec<GroupStatus>) -> GroupsStatus {
        GroupsStatus {
            id: MemberId(1),
            state,
            reason: None,
            can_quarantine: false,
            is_log_damaged: None,
            degradation: None,
            lacks_space: false,
            left_behind: false,
            ready: true,
            restart_blockers: vec![],
            recovery: vec![],
            groups,
            addresses: Default::default(),
        }
    }

    fn group(role: Role, leader: Option<&str>, caught_up: bool) -> GroupStatus {
        let leader = leader.map(Into::into);
        GroupStatus {
            group: 1,
            role,
            term: 1,
            leader,
            last: 9,
            commit: 9,
            applied: 9,
            caught_up,
            level: 1,
            configuration: Default::default(),
        }
    }

    #[test]
    fn degradation_is_reported_and_only_a_stall_fails_readiness() {
        let leader = Some("0000000000000001");
        let mut groups = groups(
            MemberState::Running,
            vec![group(Role::Leader, leader, true)],
        );
        assert_eq!(problem(&groups), None);
        for (degradation, code) in [
            (Degradation::Full, DISK_FULL),
            (Degradation::Slow, DISK_SLOW),
            (Degradation::Stalled, DISK_STALLED),
        ] {
            groups.degradation = Some(degradation);
            assert_eq!(problem(&groups).unwrap().code, code);
            assert_eq!(readiness(&groups, 1), Ok(()));
        }
        groups.left_behind = true;
        assert!(readiness(&groups, 1).unwrap_err().contains("is stalled"));
    }

    #[test]
    fn readiness_requires_a_caught_up_voter_with_a_leader() {
        let running = |group| groups(MemberState::Running, vec![group]);
        let leader = Some("0000000000000001");
        let table = [
            (running(group(Role::Leader, leader, true)), None),
            (running(group(Role::Follower, leader, true)), None),
            (running(group(Role::Learner, leader, true)), Some("learner")),
            (
                running(group(Role::Follower, leader, false)),
                Some("lag-bound-entries"),
            ),
            (
                running(group(Role::Candidate, None, true)),
                Some("no leader is known"),
            ),
            (groups(MemberState::Running, vec![]), Some("group 1")),
            (
                groups(MemberState::Empty, vec![]),
                Some("bootstrapped or added"),
            ),
            (groups(MemberState::Damaged, vec![]), Some("Damaged")),
            (groups(MemberState::Removed, vec![]), Some("Removed")),
        ];
        for (groups, expected) in table {
            match (readiness(&groups, 1), expected) {
                (Ok(()), None) => {}
                (Err(why), Some(expected)) => assert!(why.contains(expected), "{why}"),
                (actual, wanted) => panic!("{groups:?}: {actual:?}, not {wanted:?}"),
            }
        }
    }
}
