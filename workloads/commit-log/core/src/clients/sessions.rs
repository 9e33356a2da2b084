//! The identity and the quota state of each client connection.

use super::{ClientId, Clients, RequestId};
use crate::Millis;
use crate::security::{Quota, Session};

impl Clients {
    pub fn session(&self, client: ClientId) -> Option<&Session> {
        Some(&self.by_id.get(&client)?.session)
    }

    pub fn session_mut(&mut self, client: ClientId) -> &mut Session {
        &mut self.by_id.entry(client).or_default().session
    }

    /// Asks to close the connections that match.
    pub fn revoke(&mut self, is_revoked: impl Fn(&Session) -> bool) {
        let revoked = self
            .by_id
            .iter()
            .filter(|(_, queue)| is_revoked(&queue.session));
        self.to_disconnect
            .extend(revoked.map(|(client, _)| *client));
    }

    /// Records traffic, mutes the connection if it is over its quota, and returns for how long.
    pub fn throttle(
        &mut self,
        request_id: RequestId,
        quota: &Quota,
        bytes: usize,
        now: Millis,
    ) -> i32 {
        let throttle_ms = self.usage.record(quota, bytes, now);
        if throttle_ms > 0 {
            self.by_id
                .entry(request_id.client)
                .and_modify(|queue| queue.muted_until = now + Millis::from(throttle_ms));
        }
        throttle_ms
    }

    /// Counts the response to this request against a quota.
    pub fn charge_response(&mut self, request_id: RequestId, quota: Quota, now: Millis) {
        self.by_id
            .entry(request_id.client)
            .and_modify(|queue| queue.charged = Some((request_id, quota, now)));
    }

    pub fn muted_until(&self, client: ClientId) -> Millis {
        self.by_id.get(&client).map_or(0, |queue| queue.muted_until)
    }
}
