//! Quarantine: a Raft member sets its data aside and gives up its member ID when all its groups removed it, or when the
//! operator replaces its damaged data. It writes a marker file, and the next start moves the data away.

use quorate_raft::{CorrelationId, MemberId, Now};

use super::Groups;
use crate::io::{Effect, Input};
use crate::request::{Refused, Reply, Request};
use crate::types::GroupId;
use crate::work::{Task, TaskResult};

impl Groups {
    /// Whether the damaged data can be quarantined on this disk. If not, the member needs a new disk.
    pub fn can_quarantine(&self) -> bool {
        let known = self.shared.id != MemberId(0);
        self.damage.is_some()
            && known
            && !self.quarantine.marked
            && self.quarantine.failed.is_none()
    }

    /// Takes the member out of service, durably, once all its listed groups have removed it.
    pub(super) fn retire_if_removed(&mut self, now: Now, out: &mut Vec<Effect>) {
        let group = self.listed_ids().next();
        if let Some(group) = group
            && !self.quarantine.marked
            && self.listed().all(|(_, group)| group.is_self_removed())
        {
            self.quarantine.marked = true;
            self.retire("this member was removed from its group", now, out);
            let task = Task::MarkRemoved;
            out.push(Effect::Task { group, task });
            out.push(Effect::Changed);
        }
    }

    pub(super) fn quarantine(
        &mut self,
        correlation_id: CorrelationId,
        group: GroupId,
        member_id: MemberId,
        out: &mut Vec<Effect>,
    ) {
        let reply = match self.check_quarantine(member_id) {
            Err(why) => Reply::Refused(Refused::Quarantine(why)),
            Ok(()) if self.quarantine.marked => Reply::Done,
            Ok(()) => {
                if self.quarantine.correlation_ids.is_empty() {
                    let task = Task::Quarantine;
                    out.push(Effect::Task { group, task });
                }
                return self.quarantine.correlation_ids.push(correlation_id);
            }
        };
        out.push(Effect::Reply {
            correlation_id,
            reply,
        });
    }

    fn check_quarantine(&self, member_id: MemberId) -> Result<(), String> {
        let id = self.shared.id;
        if id == MemberId(0) {
            return Err("the member ID cannot be read, so the owner of the data is unknown".into());
        }
        if member_id != id {
            return Err(format!(
                "this disk holds the member ID {id}, not {member_id}: it is another disk"
            ));
        }
        match self.out_of_service() {
            Some(_) => Ok(()),
            None => Err(
                "this member is not damaged: remove it from the group, and it quarantines its data itself"
                    .into(),
            ),
        }
    }

    fn on_quarantine_result(&mut self, result: Result<(), String>, out: &mut Vec<Effect>) {
        let reply = match &result {
            Ok(()) => Reply::Done,
            Err(why) => Reply::Refused(Refused::Quarantine(why.clone())),
        };
        for correlation_id in std::mem::take(&mut self.quarantine.correlation_ids) {
            let reply = reply.clone();
            out.push(Effect::Reply {
                correlation_id,
                reply,
            });
        }
        self.quarantine.marked |= result.is_ok();
        self.quarantine.failed = result.err();
        out.push(Effect::Changed);
    }

    pub(super) fn out_of_service(&self) -> Option<String> {
        let Some(why) = &self.damage else {
            let removed = self.quarantine.marked;
            return removed.then(|| "this member was removed from its group".into());
        };
        let suffix = match (&self.quarantine.failed, self.quarantine.marked) {
            (_, true) => ", and will be quarantined at the next start".to_owned(),
            (Some(failed), false) => format!(", and cannot be quarantined ({failed})"),
            (None, false) => String::new(),
        };
        Some(format!(
            "this member's data cannot be trusted{suffix}: {why}"
        ))
    }

    /// Handles an input while the member is out of service.
    pub(super) fn refuse(&mut self, input: Input, out: &mut Vec<Effect>) {
        match input {
            Input::Request {
                correlation_id,
                group,
                request: Request::Quarantine { member_id },
            } => self.quarantine(correlation_id, group, member_id, out),
            Input::Request {
                correlation_id,
                group,
                request: Request::CutLog { member_id },
            } => self.request_cut(correlation_id, group, member_id, out),
            Input::Done {
                result: TaskResult::CutRequested(correlation_id, result),
                ..
            } => out.push(super::rebuild::reply(correlation_id, result)),
            Input::Request { correlation_id, .. } => {
                let why = self.out_of_service().unwrap_or_default();
                let reply = Reply::Refused(Refused::OutOfService(why));
                out.push(Effect::Reply {
                    correlation_id,
                    reply,
                });
            }
            Input::Done {
                result: TaskResult::MarkedRemoved,
                ..
            } => self.on_quarantine_result(Ok(()), out),
            Input::Done {
                result: TaskResult::QuarantineFailed(why),
                ..
            } => self.on_quarantine_result(Err(why), out),
            _ => {}
        }
    }
}
