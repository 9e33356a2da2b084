//! The operator's safety checks before it acts on a Raft group. A failed check (a refusal) becomes a condition, an event and a
//! metric label.

use quorate_wire::MemberState;

use super::founder::Founder;
use super::{Group, LeaderView, marks};
use crate::Refusal;
use crate::planted::planted;
use crate::pool::claims::get;
use crate::pool::{Disruption, Member, MemberSet, ProcessState, RefusalMessage, refuse};

/// Checks that every future voter is empty and that no claim names a group, except that of the chosen `founder`.
pub(super) fn may_bootstrap(
    group: &Group<'_>,
    founder: Option<&Founder>,
) -> Result<(), RefusalMessage> {
    if planted!(BootstrapIgnoresClaims) {
        return Ok(());
    }
    let view = &group.view;
    for member in view.members.values() {
        let marked = get(member, marks::GROUP_MARK).is_some();
        if marked && founder.is_none_or(|founder| !founder.explains_marks(member)) {
            let pod = view.pod_name(member.ordinal);
            return refuse(
                Refusal::GroupKnown,
                format!("the claim of {pod} belongs to an existing group: waiting for its members"),
            );
        }
    }
    for ordinal in 0..group.voters() {
        let (member, pod) = (view.member(ordinal), view.pod_name(ordinal));
        let why = match member.process() {
            ProcessState::Responding(status) if status.state == MemberState::Empty => continue,
            ProcessState::Responding(status) => {
                let message = format!("{pod} is {:?}, not Empty", status.state);
                return refuse(Refusal::GroupKnown, message);
            }
            ProcessState::Silent { why, .. } => why,
            // Its disk outlasts its process.
            ProcessState::NotRunning | ProcessState::Deleted => {
                member.status_error.unwrap_or("it has no pod")
            }
        };
        let message = format!("cannot tell what is on the disk of {pod}: {why}");
        return refuse(Refusal::MemberSilent, message);
    }
    Ok(())
}

/// Checks that the group has a leader and no membership change in progress.
pub(super) fn may_change<'g, 'a>(
    group: &'g Group<'a>,
) -> Result<&'g LeaderView<'a>, RefusalMessage> {
    let Some(lead) = &group.leader_view else {
        return refuse(
            Refusal::NoLeader,
            "the group has no leader with a quorum, so nothing is changed",
        );
    };
    if lead.is_changing() {
        let index = lead.configuration.index;
        return refuse(
            Refusal::ChangeInFlight,
            format!("the configuration of index {index} is not committed yet"),
        );
    }
    Ok(lead)
}

/// Checks that a learner is caught up, and that the group keeps its quorum after the promotion.
pub(super) fn may_promote(
    group: &Group<'_>,
    member: &Member<'_>,
    id: &str,
) -> Result<(), RefusalMessage> {
    let lead = may_change(group)?;
    if planted!(PromotesWithoutCatchingUp) {
        return Ok(());
    }
    let pod = group.view.pod_name(member.ordinal);
    if member.id() != Some(id)
        || member.state() != Some(MemberState::Running)
        || !lead.is_caught_up(id)
    {
        return refuse(
            Refusal::LearnerBehind,
            format!("{pod} has not caught up yet"),
        );
    }
    if !lead.has_quorum_after_promoting(id) {
        return refuse(
            Refusal::QuorumAtRisk,
            format!(
                "with {pod} as a voter, the healthy voters would not be a quorum; {}",
                lead.quorum_shortfall(&pod)
            ),
        );
    }
    Ok(())
}

/// Checks that an identity may be removed: it does not lead, and the healthy voters are a quorum without it.
pub(super) fn may_remove(group: &Group<'_>, pod: &str, id: &str) -> Result<(), RefusalMessage> {
    let lead = may_change(group)?;
    if lead.id == id {
        return refuse(
            Refusal::LeaderInPlace,
            format!("{pod} is the leader: leadership must be transferred first"),
        );
    }
    let mut keeps_quorum = lead.has_quorum_after_removing(id);
    if planted!(RemovesTheUnreachable) {
        keeps_quorum = true;
    }
    if !keeps_quorum {
        return refuse(
            Refusal::QuorumAtRisk,
            format!(
                "without {pod} the healthy voters would not be a quorum; {}",
                lead.quorum_shortfall(pod)
            ),
        );
    }
    Ok(())
}

/// Checks that the others are a quorum without this voter, and that it does not lead. A sole voter may always restart,
/// and the caller reports the outage.
pub(super) fn may_restart(group: &Group<'_>, member: &Member<'_>) -> Result<(), RefusalMessage> {
    if group.leader_view.is_none() && is_alone(group, member) {
        return Ok(());
    }
    let lead = may_change(group)?;
    let pod = group.view.pod_name(member.ordinal);
    let Some(voter) = lead.voters().find(|voter| voter.name == pod) else {
        return Ok(());
    };
    if planted!(RestartIgnoresLag) {
        return Ok(());
    }
    if lead.is_alone() {
        return Ok(());
    }
    if !lead.has_quorum_without(Some(&voter.id)) {
        return refuse(
            Refusal::QuorumAtRisk,
            format!(
                "without {pod} the healthy, caught-up voters would not be a quorum; {}",
                lead.quorum_shortfall(&pod)
            ),
        );
    }
    if lead.id == voter.id {
        return refuse(
            Refusal::LeaderInPlace,
            format!("{pod} is the leader: leadership must be transferred first"),
        );
    }
    Ok(())
}

/// Checks that a member's damaged data may be deleted or quarantined: the others are a healthy quorum without it.
pub(super) fn may_wipe(group: &Group<'_>, member: &Member<'_>) -> Result<(), RefusalMessage> {
    if planted!(WipesWithoutQuorum) {
        return Ok(());
    }
    let lead = may_change(group)?;
    let pod = group.view.pod_name(member.ordinal);
    let Some(voter) = lead.voters().find(|voter| voter.name == pod) else {
        return Ok(());
    };
    if !lead.has_quorum_without(Some(&voter.id)) {
        let message = format!(
            "{pod} is damaged, but its disk is kept, because the others are not a healthy quorum; {}",
            lead.quorum_shortfall(&pod)
        );
        return refuse(Refusal::QuorumAtRisk, message);
    }
    Ok(())
}

/// Checks that a member's whole disk may be replaced, including data outside the Raft log.
pub(super) fn may_replace_disk(
    group: &Group<'_>,
    member: &Member<'_>,
) -> Result<(), RefusalMessage> {
    group.may_disrupt(member, Disruption::Wipe)?;
    let Some(beside) = group.spec.other_data else {
        return Ok(());
    };
    let pod = group.view.pod_name(member.ordinal);
    let message = format!(
        "the disk of {pod} is unusable for the group, but holds {beside}: delete its claim and its pod if other members have copies"
    );
    refuse(Refusal::QuorumAtRisk, message)
}

/// Whether the claims show this as the group's only member. No other can lead then, and only a restart helps.
pub(super) fn is_alone(group: &Group<'_>, member: &Member<'_>) -> bool {
    let mut counted = group
        .view
        .members
        .values()
        .filter(|member| marks::is_counted(member));
    counted
        .next()
        .is_some_and(|first| first.ordinal == member.ordinal)
        && counted.next().is_none()
}
