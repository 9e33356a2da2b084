//! Classifies the difference between two statuses of a member by what it can affect.

use quorate_plan::StatusResponse;
use quorate_wire::MemberStatus;

use crate::volatile::is_equivalent;

/// How a member's status has changed, from the least to the most consequential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberChange {
    None,
    /// Only log indices, recovery progress and the kind's counters, which an idle resource merely reports.
    Counters,
    /// Also other kind-specific fields, which only the kind's decision reads.
    KindStatus,
    /// Anything else. A field that is added to the status counts here.
    State,
}

impl MemberChange {
    /// `counters` are the kind's [`member_counters`](quorate_plan::AnyKind::member_counters).
    pub fn between(old: &StatusResponse, new: &StatusResponse, counters: &[&str]) -> Self {
        if old.pod_uid != new.pod_uid {
            return Self::State;
        }
        if old.status == new.status {
            return Self::None;
        }
        let (Ok(old), Ok(new)) = (&old.status, &new.status) else {
            return Self::State;
        };
        if common_state(old) != common_state(new) {
            return Self::State;
        }
        match (&old.kind_status, &new.kind_status) {
            (None, None) => Self::Counters,
            (Some(old), Some(new)) if is_equivalent(old, new, counters) => Self::Counters,
            _ => Self::KindStatus,
        }
    }
}

/// The status without its kind-specific part and its log indices. Members judge lag themselves, and
/// report that as `caught_up`.
fn common_state(status: &MemberStatus) -> MemberStatus {
    let mut status = status.clone();
    status.kind_status = None;
    status.summary.retain(|pair| !pair.is_volatile);
    for work in &mut status.recovery {
        // The member itself reports work that has stalled.
        (work.done, work.total) = (0, None);
    }
    for group in &mut status.groups {
        // A rebuild asks whether the log is empty.
        group.last = group.last.min(1);
        (group.commit, group.applied) = (0, 0);
        for member in &mut group.configuration.members {
            member.match_index = None;
        }
    }
    status
}
