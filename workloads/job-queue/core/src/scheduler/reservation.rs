//! Reservations for blocked jobs. A reservation is the usage at the time when its job can start, with that job included.
//! A later job may start only if its timeout ends before that time, or if it fits into that usage too.

use std::collections::{BTreeMap, BTreeSet};

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis, NEVER, Slot};
use super::ledger::Ledger;
use super::order::Candidate;
use super::placement::{Choice, place};
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// How many of the first blocked jobs reserve nodes. So do starving jobs and each tenant's first gang. Each keeps capacity idle.
const MAX_RESERVATIONS: usize = 2;

/// Resources that become free at a time.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    pub at: Millis,
    pub class: &'a Class,
    pub slots: &'a [Slot],
}

struct Reservation<U> {
    job: JobId,
    at: Millis,
    usage: U,
    /// If set, only this tenant must respect it.
    only_for: Option<AccountId>,
}

impl<U> Reservation<U> {
    fn overlaps(&self, end: Millis) -> bool {
        self.at == NEVER || end > self.at
    }
}

#[derive(Default)]
pub(super) struct Reservations {
    nodes: Vec<Reservation<Ledger>>,
    tenants_with_gang: BTreeSet<AccountId>,
    quotas: BTreeMap<AccountId, Reservation<Resources>>,
}

impl Reservations {
    /// Reserves quota for a job that its quota blocks, and otherwise nodes. `releases` are in the order of time.
    pub fn reserve<'r>(
        &mut self,
        snapshot: &Snapshot,
        job: Candidate<'_>,
        now: Millis,
        ledger: &Ledger,
        releases: impl Fn() -> &'r [Release<'r>],
    ) {
        let class = job.class;
        if let Some((account, _)) = snapshot.exceeded_quota(class, ledger) {
            if !self.quotas.contains_key(&account)
                && let Some((at, mut usage)) =
                    earliest_quota(snapshot, class, account, ledger, releases())
            {
                usage.add(&class.total);
                self.quotas.insert(
                    account,
                    Reservation {
                        job: job.id,
                        at,
                        usage,
                        only_for: None,
                    },
                );
            }
            return;
        }
        let tenant = class.accounts[0];
        let is_entitled = self.nodes.len() < MAX_RESERVATIONS
            || job.is_starving
            || class.is_gang() && !self.tenants_with_gang.contains(&tenant);
        // A job that waits for another's quota must not keep nodes from other accounts.
        let waits_for_quota = class
            .accounts
            .iter()
            .any(|id| self.is_quota_reserved(snapshot, *id, class, NEVER));
        if is_entitled
            && !waits_for_quota
            && let Some((at, usage)) = earliest_fit(snapshot, class, ledger, releases())
        {
            let horizon = now + snapshot.policy.starvation_seconds * 1000;
            let only_for = (self.waits_for_private(snapshot, class, class.latest_end(at.max(now)))
                || at > horizon
                    && waits_for_own_tenant(snapshot, class, ledger, releases(), horizon))
            .then_some(tenant);
            self.tenants_with_gang
                .extend(class.is_gang().then_some(tenant));
            self.nodes.push(Reservation {
                job: job.id,
                at,
                usage,
                only_for,
            });
        }
    }

    /// Whether a reservation that binds only the job's tenant blocks it. The job's own must then not bind other tenants either.
    fn waits_for_private(&self, snapshot: &Snapshot, class: &Class, end: Millis) -> bool {
        self.nodes.iter().any(|it| {
            it.only_for == Some(class.accounts[0])
                && it.overlaps(end)
                && place(snapshot, class, &[&it.usage], Choice::First).is_err()
        })
    }

    fn is_quota_reserved(
        &self,
        snapshot: &Snapshot,
        account: AccountId,
        class: &Class,
        end: Millis,
    ) -> bool {
        let reservation = self.quotas.get(&account).filter(|it| it.overlaps(end));
        reservation.is_some_and(|it| {
            snapshot.accounts[account]
                .exceeded(&it.usage, &class.total)
                .is_some()
        })
    }

    /// The job whose reserved quota this class would take if it ran until `end`.
    pub fn quota_holder(&self, snapshot: &Snapshot, class: &Class, end: Millis) -> Option<JobId> {
        let account = class
            .accounts
            .iter()
            .find(|id| self.is_quota_reserved(snapshot, **id, class, end));
        let with_nodes = || {
            self.overlapping(class, end)
                .find(|(_, ledger)| snapshot.exceeded_quota(class, ledger).is_some())
                .map(|(job, _)| job)
        };
        account.map(|id| self.quotas[id].job).or_else(with_nodes)
    }

    /// The reservations of nodes that a job must respect if it runs until `end`.
    pub fn overlapping(
        &self,
        class: &Class,
        end: Millis,
    ) -> impl Iterator<Item = (JobId, &Ledger)> {
        self.nodes
            .iter()
            .filter(move |it| {
                it.overlaps(end) && it.only_for.is_none_or(|tenant| tenant == class.accounts[0])
            })
            .map(|it| (it.job, &it.usage))
    }

    /// Whether a reservation binds only this tenant.
    pub fn has_private(&self, tenant: AccountId) -> bool {
        self.nodes.iter().any(|it| it.only_for == Some(tenant))
    }

    /// Records a job that starts in this round.
    pub fn allocate(&mut self, class: &Class, slots: &[Slot], end: Millis) {
        for reservation in self.nodes.iter_mut().filter(|it| it.overlaps(end)) {
            reservation.usage.allocate(class, slots);
        }
        for account in class.accounts {
            if let Some(reservation) = self.quotas.get_mut(&account).filter(|it| it.overlaps(end)) {
                reservation.usage.add(&class.total);
            }
        }
    }
}

/// Whether the tenant's own jobs that may outlast `horizon` block the job by themselves. Such a wait must not hold up other tenants.
fn waits_for_own_tenant(
    snapshot: &Snapshot,
    class: &Class,
    ledger: &Ledger,
    releases: &[Release<'_>],
    horizon: Millis,
) -> bool {
    let mut own = ledger.emptied();
    for release in releases
        .iter()
        .filter(|it| it.at > horizon && it.class.accounts[0] == class.accounts[0])
    {
        own.allocate(release.class, release.slots);
    }
    place(snapshot, class, &[&own], Choice::First).is_err()
}

/// When the job fits within an account's limit (0 if it does already), and the account's usage then.
pub(super) fn earliest_quota(
    snapshot: &Snapshot,
    class: &Class,
    account: AccountId,
    ledger: &Ledger,
    releases: &[Release<'_>],
) -> Option<(Millis, Resources)> {
    let mut releases = releases
        .iter()
        .filter(|release| release.class.accounts.contains(&account));
    let (mut at, mut usage) = (0, ledger.accounts[account].clone());
    while snapshot.accounts[account]
        .exceeded(&usage, &class.total)
        .is_some()
    {
        let release = releases.next()?;
        usage.subtract(&release.class.total);
        at = release.at;
    }
    Some((at, usage))
}

/// When the job fits on the nodes (0 if it does already), and the usage then, with the job. It searches for the shortest
/// sufficient prefix of `releases` by doubling and bisection.
pub(super) fn earliest_fit(
    snapshot: &Snapshot,
    class: &Class,
    ledger: &Ledger,
    releases: &[Release<'_>],
) -> Option<(Millis, Ledger)> {
    place(snapshot, class, &[], Choice::First).ok()?;
    let (mut future, mut released) = (ledger.clone(), 0);
    let mut place_after = |count: usize| {
        for release in releases.get(released..count).unwrap_or_default() {
            future.release(release.class, release.slots);
        }
        for release in releases.get(count..released).unwrap_or_default() {
            future.allocate(release.class, release.slots);
        }
        released = count;
        place(snapshot, class, &[&future], Choice::First).ok()
    };
    let (mut low, mut high) = (0, 0);
    while place_after(high).is_none() {
        if high == releases.len() {
            return None;
        }
        (low, high) = (high + 1, (2 * high + 1).min(releases.len()));
    }
    while low < high {
        let middle = low.midpoint(high);
        match place_after(middle) {
            Some(_) => high = middle,
            None => low = middle + 1,
        }
    }
    let slots = place_after(high)?;
    future.allocate(class, &slots);
    Some((
        releases[..high].last().map_or(0, |release| release.at),
        future,
    ))
}
