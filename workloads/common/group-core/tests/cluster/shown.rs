//! The status fields that observers only reread after [`Effect::Changed`](quorate_group_core::Effect::Changed).

use quorate_group_core::{Ailment, GroupId, Groups};
use quorate_raft::{Index, MemberId, Role, Term};
use quorate_wire::MemberState;

#[derive(Debug, PartialEq)]
pub struct Shown {
    state: MemberState,
    reason: Option<String>,
    ailment: Option<Ailment>,
    groups: Vec<OfGroup>,
}

#[derive(Debug, PartialEq)]
struct OfGroup {
    group: GroupId,
    role: Role,
    term: Term,
    leader: Option<MemberId>,
    configuration: Index,
}

impl Shown {
    pub fn of(member: &Groups) -> Self {
        let groups = member.ids().filter_map(|group| {
            let raft = member.raft(group)?;
            Some(OfGroup {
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
            ailment: member.ailment(),
            groups: groups.collect(),
        }
    }
}
