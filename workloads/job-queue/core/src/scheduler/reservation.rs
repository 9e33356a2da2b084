//! Reservations for blocked jobs. A reservation is the usage at the time when its job can start,
//! with that job included. A later job that it binds may start only if its timeout ends before that
//! time, or if it fits into that usage too.
//!
//! An unknown start counts as `starvationSeconds` from now. Short jobs then backfill, and delay the
//! reserved job by at most that long once the jobs without a timeout have ended.

use std::collections::BTreeMap;

use super::accounts::{AccountId, Guarantee};
use super::class::{Class, JobId, Millis, NEVER, Slot};
use super::ledger::Ledger;
use super::order::Candidate;
use super::placement::{Choice, fits_exactly, place};
use super::snapshot::Snapshot;
use crate::planted::planted;
use crate::resources::Resources;

/// How many of the first blocked jobs reserve nodes. So do starving jobs, and each tenant's first
/// gang and first guaranteed job. Each reservation keeps capacity idle.
const MAX_RESERVATIONS: usize = 2;

/// Resources that become free at a time.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    pub at: Millis,
    pub started_at: Millis,
    pub class: &'a Class,
    pub slots: &'a [Slot],
}

/// The tenants that a reservation of nodes binds, besides its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    OwnTenant,
    Borrowers,
    /// For a starving guaranteed job that cannot preempt the jobs that overtake it.
    AllTenants,
}

struct Reservation<'a, U> {
    job: Candidate<'a>,
    at: Millis,
    usage: U,
    scope: Scope,
}

impl<U> Reservation<'_, U> {
    fn overlaps(&self, end: Millis) -> bool {
        end > self.at
    }

    fn binds(&self, class: &Class, guarantee: Guarantee) -> bool {
        let own = self.job.class;
        if own.tenant() == class.tenant() {
            return own.queue() == class.queue()
                || !guarantee.by_queue
                || self.job.guarantee.is_any();
        }
        match self.scope {
            Scope::OwnTenant => false,
            Scope::Borrowers if planted!(ReservationBlocksGuaranteedJob) => true,
            Scope::Borrowers => !guarantee.by_tenant,
            Scope::AllTenants => true,
        }
    }
}

#[derive(Default)]
pub(super) struct Reservations<'a> {
    nodes: Vec<Reservation<'a, Ledger>>,
    quotas: BTreeMap<AccountId, Reservation<'a, Resources>>,
}

impl<'a> Reservations<'a> {
    /// Reserves quota for a job that its quota blocks, and otherwise nodes. `releases` are in the
    /// order of time.
    pub fn reserve<'r>(
        &mut self,
        snapshot: &Snapshot,
        job: Candidate<'a>,
        now: Millis,
        ledger: &Ledger,
        releases: impl Fn() -> &'r [Release<'r>],
    ) {
        let class = job.class;
        let known = |at| {
            if at == NEVER {
                now + snapshot.policy.starvation_seconds * 1000
            } else {
                at
            }
        };
        if let Some((account, _)) = snapshot.exceeded_quota(class, ledger) {
            if !self.quotas.contains_key(&account)
                && let Some((at, mut usage)) =
                    earliest_quota(snapshot, class, account, ledger, releases())
            {
                usage.add(&class.total);
                let (at, scope) = (known(at), Scope::OwnTenant);
                self.quotas.insert(
                    account,
                    Reservation {
                        job,
                        at,
                        usage,
                        scope,
                    },
                );
            }
            return;
        }
        // A job that waits for another's quota must not keep nodes from other accounts.
        if !self.is_entitled(job)
            || self.quota_reservation(snapshot, job, NEVER).is_some()
            || place(snapshot, class, &[], Choice::First).is_err()
        {
            return;
        }
        let Some((fits_at, usage)) = earliest_fit(snapshot, class, ledger, releases()) else {
            return;
        };
        let (mut at, mut scope) = (
            known(fits_at),
            scope_of(snapshot, job, now, fits_at, ledger, releases()),
        );
        // A job that waits behind a reservation must not hold up the jobs which that one lets pass.
        for earlier in self.binding(job, class.latest_end(fits_at.max(now))) {
            let ledgers = [
                &earlier.usage,
                if fits_at == 0 { ledger } else { &earlier.usage },
            ];
            if snapshot.exceeded_quota(class, &earlier.usage).is_some()
                || place(snapshot, class, &ledgers, Choice::First).is_err()
            {
                (at, scope) = (at.max(earlier.at), scope.min(earlier.scope));
            }
        }
        self.nodes.push(Reservation {
            job,
            at,
            usage,
            scope,
        });
    }

    fn is_entitled(&self, job: Candidate<'_>) -> bool {
        let kind = |job: Candidate<'_>| {
            (
                job.class.tenant(),
                job.class.is_gang(),
                job.guarantee.by_tenant,
            )
        };
        self.nodes.len() < MAX_RESERVATIONS
            || job.starving_since.is_some()
            || (job.class.is_gang() || job.guarantee.by_tenant)
                && self.nodes.iter().all(|it| kind(it.job) != kind(job))
    }

    fn binding(
        &self,
        job: Candidate<'_>,
        end: Millis,
    ) -> impl Iterator<Item = &Reservation<'a, Ledger>> {
        let nodes = self.nodes.iter();
        nodes.filter(move |it| it.overlaps(end) && it.binds(job.class, job.guarantee))
    }

    /// The reservations of nodes that a job must respect if it runs until `end`.
    pub fn nodes_for(
        &self,
        job: Candidate<'_>,
        end: Millis,
    ) -> impl Iterator<Item = (JobId, &Ledger)> {
        self.binding(job, end).map(|it| (it.job.id, &it.usage))
    }

    /// All reservations of nodes that begin before `end`, binding or not.
    pub fn nodes_before(&self, end: Millis) -> impl Iterator<Item = &Ledger> {
        let nodes = self.nodes.iter();
        nodes.filter(move |it| it.overlaps(end)).map(|it| &it.usage)
    }

    /// The reservation of an account's quota that a job must respect if it runs until `end`.
    pub fn quota_for(&self, account: AccountId, end: Millis) -> Option<(JobId, &Resources)> {
        let it = self.quotas.get(&account)?;
        it.overlaps(end).then_some((it.job.id, &it.usage))
    }

    fn quota_reservation(
        &self,
        snapshot: &Snapshot,
        job: Candidate<'_>,
        end: Millis,
    ) -> Option<JobId> {
        job.class.accounts.into_iter().find_map(|account| {
            let (holder, usage) = self.quota_for(account, end)?;
            snapshot.accounts[account]
                .exceeded(usage, &job.class.total)
                .map(|_| holder)
        })
    }

    /// The job whose reserved quota this one would take if it ran until `end`.
    pub fn quota_holder(
        &self,
        snapshot: &Snapshot,
        job: Candidate<'_>,
        end: Millis,
    ) -> Option<JobId> {
        self.quota_reservation(snapshot, job, end).or_else(|| {
            self.nodes_for(job, end)
                .find(|(_, ledger)| snapshot.exceeded_quota(job.class, ledger).is_some())
                .map(|(holder, _)| holder)
        })
    }

    /// Whether these slots are reserved for a starving guaranteed job of the class's own tenant.
    pub fn delays_starving_job(
        &self,
        snapshot: &Snapshot,
        class: &Class,
        slots: &[Slot],
        end: Millis,
    ) -> bool {
        self.nodes.iter().any(|it| {
            it.job.class.tenant() == class.tenant()
                && it.job.guarantee.by_tenant
                && it.job.starving_since.is_some()
                && it.overlaps(end)
                && !fits_exactly(snapshot, class, slots, &it.usage)
        })
    }

    /// Whether a reservation binds only this tenant.
    pub fn has_private(&self, tenant: AccountId) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.any(|it| it.scope == Scope::OwnTenant && it.job.class.tenant() == tenant)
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

/// The scope of the reservation for a job that fits at `fits_at`. Other tenants are not held up by a
/// long wait for the tenant's own jobs, or for jobs without a timeout that have run long already.
fn scope_of(
    snapshot: &Snapshot,
    job: Candidate<'_>,
    now: Millis,
    fits_at: Millis,
    ledger: &Ledger,
    releases: &[Release<'_>],
) -> Scope {
    let long = snapshot.policy.starvation_seconds * 1000;
    // Without preemption, the reservation is all that enforces a guarantee.
    let is_essential = job.guarantee.by_tenant && !snapshot.policy.preemption;
    if fits_at > now + long {
        let mut lasting = ledger.emptied();
        for release in releases.iter().filter(|it| it.at > now + long) {
            let is_open_ended = release.at == NEVER && release.started_at + long <= now;
            if release.class.tenant() == job.class.tenant() || is_open_ended && !is_essential {
                lasting.allocate(release.class, release.slots);
            }
        }
        if place(snapshot, job.class, &[&lasting], Choice::First).is_err() {
            return Scope::OwnTenant;
        }
    }
    if is_essential && job.starving_since.is_some() {
        Scope::AllTenants
    } else {
        Scope::Borrowers
    }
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
