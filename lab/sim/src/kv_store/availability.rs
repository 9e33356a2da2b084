//! Checks that every failed request has a cause.

use quorate_kv_store_core::api::{Error, Request};

use super::state::{OpenRequest, World};
use crate::queue::{Time, ms};

/// How long a request may wait once the faults have ended.
const RECOVERY_TIME: Time = ms(2500);
/// How long a change of the metadata takes to reach every member.
const GOSSIP_TIME: Time = ms(500);

impl World {
    pub(super) fn may_fail(&self, open: &OpenRequest, error: &Error) -> bool {
        let parameters = &self.kind.parameters;
        // Plans and tests have their own faults, and judge their own results.
        if self.is_scripted() || parameters.commit_delay.is_some() {
            return true;
        }
        if matches!(error, Error::Unavailable(_)) && self.may_be_restoring(open) {
            return true;
        }
        let has_exited = self.nodes[open.at].process.is_none();
        parameters.has_failures
            && match error {
                Error::Busy(_) => parameters.has_small_limits,
                Error::ReadOnly => self.kind.has_had_full_disk,
                Error::Unknown(_) if has_exited => true,
                Error::Unknown(_) | Error::Unavailable(_) => self.may_time_out(open),
                _ => false,
            }
    }

    /// A member refuses clients until it has heard of the end of a restore.
    fn may_be_restoring(&self, open: &OpenRequest) -> bool {
        let end_of_faults = self.nemesis.start + self.nemesis.duration;
        (self.kind.restore.as_ref()).is_some_and(|restore| {
            let ended_at = restore.ended_at;
            ended_at.is_none_or(|at| open.sent_at < at.max(end_of_faults) + GOSSIP_TIME)
        })
    }

    /// A member retries until the timeout, so a request with a long one outlasts the faults.
    fn may_time_out(&self, open: &OpenRequest) -> bool {
        let parameters = &self.kind.parameters;
        let clock = &self.nodes[open.at].clock;
        let waited = clock.monotonic(self.now()) - clock.monotonic(open.sent_at);
        let mut healthy_since = open.sent_at.max(self.nemesis.start + self.nemesis.duration);
        // A stopping member gets no new replica, so the range stays too small for a write to all.
        if let (Some((_, until)), Request::EventualWrite(write)) =
            (self.kind.early_restart, &open.request)
            && write.w as usize == parameters.replication_factor
        {
            healthy_since = healthy_since.max(until);
        }
        // A range leader gives up slightly earlier, and by its own clock.
        waited >= parameters.request_timeout * 4 / 5
            && (parameters.slowness > 0 || self.now() < healthy_since + RECOVERY_TIME)
    }
}
