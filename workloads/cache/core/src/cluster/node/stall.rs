//! Recovery from a stall: a time in which a Cache node read no messages, usually because a long command ran. Its peers were not
//! silent, so their timeouts are extended. The lease is not: only a grant extends it.

use std::time::Duration;

use super::Node;

impl Node {
    /// Reports a stall that ends now. Call it before the next input or flush.
    pub fn on_stall(&mut self, length: Duration, now: Duration) {
        let start = now.saturating_sub(length);
        if self.has_lease(start) || self.awaits_grant(start) {
            self.awaits_grant_until = now + self.settings.replication_timeout;
        }
        self.controller.extend_timeout(length);
        self.handover.extend_timeout(length);
        self.replica.receiver.extend_timeout(length);
        self.importing.receiver.extend_timeout(length);
        if let Some(primary) = &mut self.primary {
            primary.extend_timeouts(length);
        }
    }

    /// Whether requests should wait because the lease ran out during a stall, and newer grants may still be unread.
    pub fn awaits_grant(&self, now: Duration) -> bool {
        now < self.awaits_grant_until && self.lease.is_some_and(|until| until <= now)
    }
}
