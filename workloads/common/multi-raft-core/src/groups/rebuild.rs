//! The requests that give up acknowledged entries, so that the remaining data is served again.

use std::collections::BTreeSet;

use quorate_raft::{CorrelationId, MemberId, Now};

use super::Groups;
use crate::io::Effect;
use crate::request::{Refused, Reply};
use crate::types::GroupId;
use crate::work::Task;

impl Groups {
    /// Forces the other groups first, and `last` only once they have applied that. A leader of `last`
    /// thus proves that all are done, also the groups that their remaining entries have created.
    pub(super) fn force_quorum(
        &mut self,
        correlation_id: CorrelationId,
        last: GroupId,
        survivors: &BTreeSet<MemberId>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let mut due: Vec<_> = (self.groups.iter())
            .filter(|(id, group)| **id != last && group.awaits_quorum_of(survivors))
            .map(|(id, _)| *id)
            .collect();
        if due.is_empty() {
            due.push(last);
        }
        let mut result = Ok(());
        for id in due {
            let mut is_forced = false;
            self.with_group(id, now, out, |group, ctx| {
                is_forced = group.force_quorum(survivors, ctx);
            });
            if !is_forced {
                result = Err(format!(
                    "group {id} needs one or two survivors, of which this member is one"
                ));
            }
        }
        out.push(reply(correlation_id, result));
    }

    pub(super) fn request_cut(
        &self,
        correlation_id: CorrelationId,
        group: GroupId,
        member_id: MemberId,
        out: &mut Vec<Effect>,
    ) {
        let why = if member_id != self.shared.id {
            format!("this disk does not hold the member ID {member_id}")
        } else if !self.is_log_damaged {
            "the log is not damaged".to_owned()
        } else {
            let task = Task::RequestCut(correlation_id);
            return out.push(Effect::Task { group, task });
        };
        out.push(reply(correlation_id, Err(why)));
    }
}

pub(super) fn reply(correlation_id: CorrelationId, result: Result<(), String>) -> Effect {
    let refuse = |why| Reply::Refused(Refused::OutOfService(why));
    Effect::Reply {
        correlation_id,
        reply: result.map_or_else(refuse, |()| Reply::Done),
    }
}
