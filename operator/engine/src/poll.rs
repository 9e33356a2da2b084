//! The cheap alternative to a reconcile, for a resource in steady state whose objects have not
//! changed. Its only effect is a write of the counters in the status.

use std::collections::BTreeMap;

use quorate_plan::{AnyKind, Dependencies, StatusResponse};

use crate::expectations::{Expectations, STATUS_INTERVAL};
use crate::host::{Host, HostError, Key};
use crate::member_change::MemberChange;
use crate::volatile::is_equivalent;

/// Returns whether the resource stays in steady state with these responses of its members. If not,
/// or after an error, the caller reconciles it. The caller has checked all other inputs.
///
/// # Errors
/// If the host fails.
pub async fn poll<H: Host>(
    host: &mut H,
    kind: &dyn AnyKind,
    key: &Key,
    expectations: &mut Expectations,
    members: &BTreeMap<String, StatusResponse>,
) -> Result<bool, HostError> {
    let now = host.now();
    let is_settled = expectations.is_settled(now);
    // Only a successful poll puts it back.
    let Some(mut steady) = expectations.steady.take().filter(|_| is_settled) else {
        return Ok(false);
    };
    if members.len() != steady.members.len() || members.values().any(|it| it.is_stale(now)) {
        return Ok(false);
    }
    let mut change = MemberChange::None;
    for (old, new) in steady.members.iter().zip(members.values()) {
        change = change.max(MemberChange::between(old, new, kind.member_counters()));
    }
    match (&mut steady.idle, change) {
        (None, MemberChange::None) => {}
        (None, _) | (_, MemberChange::State) => return Ok(false),
        (Some(idle), MemberChange::None) if idle.is_status_current => {}
        (Some(idle), MemberChange::None | MemberChange::Counters) if now < idle.refresh_at => {}
        (Some(idle), _) => {
            let refresh = Refresh {
                kind,
                key,
                members,
                change,
                dependencies: &idle.dependencies,
            };
            // Boxed, because the future is large and most polls do not get here.
            let Some(is_current) = Box::pin(refresh.run(host, expectations)).await? else {
                return Ok(false);
            };
            idle.is_status_current = is_current;
            let write_due = expectations.next_status_write(now);
            idle.refresh_at = if write_due > now {
                write_due
            } else {
                // The status does not show these counters, so deciding at every poll gains nothing.
                now + STATUS_INTERVAL
            };
            steady.members = members.values().cloned().collect();
        }
    }
    expectations.steady = Some(steady);
    Ok(true)
}

/// Decides again, without building or applying any object.
struct Refresh<'a> {
    kind: &'a dyn AnyKind,
    key: &'a Key,
    members: &'a BTreeMap<String, StatusResponse>,
    change: MemberChange,
    dependencies: &'a Dependencies,
}

impl Refresh<'_> {
    /// Returns whether the stored status is current now, or `None` if the decision has changed.
    async fn run<H: Host>(
        self,
        host: &mut H,
        expectations: &mut Expectations,
    ) -> Result<Option<bool>, HostError> {
        let Some(mut seen) = host.observe_unchanged(self.kind, self.key).await? else {
            return Ok(None);
        };
        seen.observed.members = self.members.clone();
        seen.observed.dependencies = self.dependencies.clone();
        let Ok(desired) = self.kind.validate(&seen.resource, &host.env()) else {
            return Ok(None);
        };
        let now = host.now();
        let volatile = self.kind.volatile();
        let decision = desired.decide(&seen.observed, now);
        let status = decision.status.json();
        let is_same = if self.change == MemberChange::KindStatus {
            // The change may also have started a timeout.
            let observed = &mut seen.observed;
            let schedule = expectations.schedule(&*desired, observed, &decision, volatile, now);
            schedule.is_settled
        } else {
            expectations.is_last_outcome(&seen.observed, &decision, volatile)
        };
        let stored = &seen.resource["status"];
        if !is_same || !decision.is_idle() || !is_equivalent(stored, &status, volatile) {
            return Ok(None);
        }
        let is_current = *stored == status;
        if is_current || now < expectations.next_status_write(now) {
            return Ok(Some(is_current));
        }
        let version = host.write_counters(&seen.resource, status).await?;
        expectations.status_written(version, host.now());
        Ok(Some(true))
    }
}
