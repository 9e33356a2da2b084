//! The messages of the status conditions that the operator writes about a Raft group, such as a lost quorum.

use quorate_wire::{MemberState, Suffrage};

use super::{Group, marks};
use crate::Leadership;
use crate::pool::{
    Member, Outage, ProcessState, Reason, ReasonMessage, is_removed, is_starting,
    unresponsive_members,
};

pub(super) fn outage(group: &Group<'_>) -> Option<Outage> {
    let formed = group.is_formed();
    if group.leader_view.is_some() {
        return None;
    }
    if let Some(pod) = terminating_leader(group) {
        let message = format!("the leader {pod} is shutting down, and hands leadership over first");
        return Some(Outage {
            reason: Reason::MEMBER_UNAVAILABLE,
            summary: message.clone(),
            degraded_message: Some(message),
        });
    }
    if formed
        && may_have_unseen_leader(group)
        && let Some((reason, cause)) = unresponsive_members(&group.view)
    {
        let message = format!("the leader cannot be confirmed; {cause}");
        return Some(Outage {
            reason,
            summary: message.clone(),
            degraded_message: Some(message),
        });
    }
    Some(Outage {
        reason: if formed {
            Reason::NO_LEADER
        } else {
            Reason::FORMING
        },
        summary: "the group has no leader".to_owned(),
        degraded_message: formed.then(|| without_leader(group)),
    })
}

/// `None` during an election, which is no loss of the quorum: most voters respond and are Ready.
pub(super) fn leadership(group: &Group<'_>) -> Option<Leadership> {
    let view = &group.view;
    if let Some(lead) = &group.leader_view {
        return Some(Leadership::Elected {
            pod: view.pod_name(lead.ordinal),
            term: lead.term,
        });
    }
    let outage = outage(group).filter(|it| it.reason == Reason::NO_LEADER)?;
    let voters = Vec::from_iter(view.members.values().filter(|it| marks::is_counted(it)));
    // The restart of a sole member has its own event.
    if let [sole] = voters[..]
        && is_starting(view, sole)
    {
        return None;
    }
    let responding = || voters.iter().filter(|it| it.status.is_some());
    let may_elect = responding().count() > voters.len() / 2 && responding().any(|it| it.is_ready());
    let cause = outage.degraded_message.filter(|_| !may_elect);
    cause.map(Leadership::QuorumLost)
}

/// Whether missed polls may be all that hides the leader: no member says that it has none.
fn may_have_unseen_leader(group: &Group<'_>) -> bool {
    let members = || group.view.members.values();
    let mut statuses = members().filter_map(|member| member.group(group.spec.number));
    members().any(|member| member.process().is_silent_and_ready())
        && statuses.all(|status| status.leader.is_some())
}

/// A deleted pod that ready members still follow. It leads until its `preStop` hook ends, but its own status is no longer used.
fn terminating_leader(group: &Group<'_>) -> Option<String> {
    let members = || group.view.members.values();
    let is_followed = |id: &str| {
        let ready = members().filter(|member| member.status.is_some_and(|status| status.ready));
        let mut statuses = ready.filter_map(|member| member.group(group.spec.number));
        statuses.any(|status| status.leader.as_deref() == Some(id))
    };
    let mut terminating = members().filter(|member| member.is_terminating());
    let leader = terminating.find(|member| marks::incarnation(member).is_some_and(is_followed))?;
    Some(group.view.pod_name(leader.ordinal))
}

/// Whether an empty member had another identity before. One that has not joined yet has lost nothing.
fn has_lost_disk(group: &Group<'_>, member: &Member<'_>) -> bool {
    // A replaced claim has no annotation, so only the peers remember its voter.
    let pod = group.view.pod_name(member.ordinal);
    let peers = group.view.members.values();
    let configured = peers
        .filter_map(|peer| peer.group(group.spec.number))
        .flat_map(|status| &status.configuration.members)
        .filter(|it| it.name == pod && it.suffrage != Suffrage::Learner);
    let mut known_ids = configured
        .map(|it| it.id.as_str())
        .chain(marks::incarnation(member));
    member.state() == Some(MemberState::Empty) && known_ids.any(|id| member.id() != Some(id))
}

/// The message for a group without a leader, with recovery steps if disks were lost.
fn without_leader(group: &Group<'_>) -> String {
    let view = &group.view;
    let lost = view.members.values().filter(|it| has_lost_disk(group, it));
    let names: Vec<_> = lost.map(|member| view.pod_name(member.ordinal)).collect();
    let left = view.members.values().filter(|member| {
        member.state() == Some(MemberState::Running) && member.group(group.spec.number).is_some()
    });
    let left: Vec<_> = left.map(|member| view.pod_name(member.ordinal)).collect();
    let mut text = "the group has no leader with a quorum".to_owned();
    if view.set.is_none() && view.pool.paused {
        text += ", and no pod comes back without its StatefulSet while spec.paused is true";
    }
    if names.is_empty() {
        return match unresponsive_members(view) {
            Some((_, cause)) => format!("{text}; {cause}"),
            None => text,
        };
    }
    text = format!("{text}, and the disk of {} is empty", names.join(", "));
    // These may only be slow, and still complete a quorum. Starting again would discard their data.
    let silent = view.members.values().filter(|member| {
        marks::incarnation(member).is_some()
            && !is_removed(view, member)
            && !matches!(member.process(), ProcessState::Responding(_))
    });
    let silent: Vec<_> = silent.map(|member| view.pod_name(member.ordinal)).collect();
    text += &if silent.is_empty() {
        ". Lost members".to_owned()
    } else {
        format!(
            ". There is no response from {}, which may still have the data: bring it back first, and the group recovers \
             by itself if a majority has its disks. Only if it is gone for good: lost members",
            silent.join(", ")
        )
    };
    text += " cannot be replaced without a quorum: restore the volumes of enough members, or delete the resource and its \
             claims and start again";
    if let Some(survivor) = left.first() {
        let hint = group.spec.salvage_hint.replace("$POD", survivor);
        let hint = hint.replace("$RESOURCE", &view.pool.owner.qualified_name());
        let (left, salvage) = (left.join(", "), view.advice(&hint));
        text = format!("{text}. Before that, save what {left} still holds: {salvage}");
        if let Ok(loss) = group.spec.rebuild_loss {
            let command = group.rebuild_command(survivor);
            text = format!("{text}. Or keep this cluster with {command}, which loses {loss}");
        }
    }
    text
}

pub(super) fn unhealthy_members(group: &Group<'_>) -> Option<String> {
    let lead = group.leader_view.as_ref()?;
    let voters = lead.voters();
    let unhealthy = voters.filter(|voter| !lead.healthy.contains(voter.id.as_str()));
    let names: Vec<_> = unhealthy.map(|voter| voter.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("not healthy, or not caught up: {}", names.join(", ")))
}

pub(super) fn incomplete(group: &Group<'_>) -> Option<ReasonMessage> {
    let lead = group.leader_view.as_ref()?;
    let (voters, healthy) = (lead.voters().count(), lead.healthy.len());
    let wanted = usize::try_from(group.voters()).unwrap_or(0);
    if voters != wanted || lead.configuration.members.len() != wanted || healthy != wanted {
        let text = format!(
            "{healthy} of {wanted} members are healthy voters; the Raft configuration has {voters}"
        );
        return Some((Reason::MEMBER_UNAVAILABLE, text));
    }
    lead.is_changing()
        .then(|| (Reason::WAITING, "a change is in progress".to_owned()))
}

/// Why a member that responds is not healthy.
pub(super) fn unhealthy_reason(group: &Group<'_>, member: &Member<'_>) -> &'static str {
    let reported = member.group(group.spec.number);
    if reported.is_some_and(|reported| reported.leader.is_none()) {
        "it finds no leader among its peers"
    } else if reported.is_some_and(|reported| reported.caught_up) {
        "it follows its leader, but does not become ready"
    } else {
        "it does not catch up"
    }
}
