//! Tests that a Raft member emits [`Effect::Changed`](quorate_multi_raft_core::Effect::Changed) for the status fields that observers
//! reread only after that effect.

use quorate_multi_raft_core::{Degradation, GroupId, Groups};
use quorate_raft::{Index, MemberId, Role, Term};
use quorate_wire::MemberState;

#[derive(Debug, PartialEq)]
pub struct ObservedStatus {
    state: MemberState,
    reason: Option<String>,
    degradation: Option<Degradation>,
    groups: Vec<ObservedGroup>,
}

#[derive(Debug, PartialEq)]
struct ObservedGroup {
    group: GroupId,
    role: Role,
    term: Term,
    leader: Option<MemberId>,
    configuration: Index,
}

impl ObservedStatus {
    pub fn of(member: &Groups) -> Self {
        let groups = member.listed_ids().filter_map(|group| {
            let raft = member.raft(group)?;
            Some(ObservedGroup {
                group,
                role: raft.role(),
                term: raft.term(),
                leader: raft.leader(),
                configuration: raft.configuration_index(),
            })
        });
        Self {
            state: member.state(),
            reason: member.reason(),
            degradation: member.degradation(),
            groups: groups.collect(),
        }
    }
}
