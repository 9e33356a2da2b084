//! When to renew a certificate whose CA expires first. cert-manager looks only at the leaf, and updates `ca.crt` only with it.

use crate::Credentials;
use crate::credentials::validity_period;

/// cert-manager's lowest `renewBefore`, and our shortest interval between renewals.
const MIN_INTERVAL_SECONDS: i64 = 300;
/// The interval between renewals while a long-lived CA is overdue. It exceeds the hour by which some issuers backdate.
const RETRY_INTERVAL_SECONDS: i64 = 7200;

impl Credentials {
    /// The `renewBefore`, in seconds, of a cert-manager Certificate with this `duration`. `None` if the default is early enough.
    ///
    /// It applies cert-manager's rule, renewal after two thirds, to the time until the first expiry in the chain. If the
    /// issuer still has the same CA then, the rule applies again to the time that remains.
    pub fn renew_before(&self, duration: i64) -> Option<i64> {
        let (issued, expires) = validity_period(&*self.clients, self.own.cert.get(..1)?);
        let usable_until = self.not_after.min(self.ca_not_after);
        let min_age = (self.ca_lifetime / 12).clamp(MIN_INTERVAL_SECONDS, RETRY_INTERVAL_SECONDS);
        let age = ((usable_until - issued) * 2 / 3).max(min_age);
        // cert-manager refuses a value that is not below `duration`, which may differ from this leaf's lifetime.
        let seconds = (expires - issued - age).min(duration - min_age);
        let default = ((expires - issued) / 3).max(MIN_INTERVAL_SECONDS);
        (usable_until < expires && seconds > default).then_some(seconds)
    }
}
