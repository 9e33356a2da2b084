//! Checks that every failed request has a cause.

use quorate_kv_store_core::api::{Error, Request};

use super::state::{OpenRequest, World};
use crate::queue::{Time, ms};

/// How long a request may wait once the faults have ended.
const RECOVERY_TIME: Time = ms(2500);

impl World {
    pub(super) fn may_fail(&self, open: &OpenRequest, error: &Error) -> bool {
        let parameters = &self.kind.parameters;
        // Plans and tests have their own faults, and judge their own results.
        if self.is_scripted() || parameters.commit_delay.is_some() {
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
