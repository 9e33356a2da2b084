//! Says why a job is pending. Messages name no job or node of another tenant.

use std::cmp::Reverse;

use quorate_wire::job_queue::Amounts;

use super::blocker::Blocker;
use super::class::{Class, JobId, Millis, NEVER};
use super::feasibility::{limit_message, missing_toleration, no_match};
use super::ledger::{Free, Ledger};
use super::node::Requirements;
use super::order::Candidate;
use super::placement::{Choice, place};
use super::reservation::{earliest_fit, earliest_quota};
use super::round::{Decision, Round};
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// Why a job is not running.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// `None` if nothing blocks it.
    pub blocker: Option<Blocker>,
    /// The details.
    pub message: String,
    /// Its position in its queue, from 1.
    pub position: Option<usize>,
    /// `None` if the jobs that it waits for have neither a timeout nor a known run time.
    pub expected_start: Option<Millis>,
}

/// Explains a pending job by replaying a round up to it. `run_time` estimates how long the jobs of a class run.
pub fn explain(
    snapshot: &Snapshot,
    now: Millis,
    id: JobId,
    run_time: impl Fn(&Class) -> Option<Millis>,
) -> Option<Explanation> {
    let class = snapshot.pending.get(&id)?;
    let queue = &snapshot.queues[&class.queue()];
    let mut round = Round::new(snapshot, now, 0);
    round.run(Some(class));
    let starving = queue.starving(&snapshot.policy, now).map(|(id, _)| id);
    let order = |id: JobId, class: &Class| (starving != Some(id), Reverse(class.priority), id);
    let ahead = queue
        .pending
        .iter()
        .filter(|(other, its)| order(**other, its) < order(id, class));
    let ahead: Vec<_> = ahead.map(|(_, class)| &**class).collect();
    let (blocker, message, expected_start) = if round
        .plan
        .iter()
        .any(|it| matches!(it, Decision::Start(job, _) if *job == id))
    {
        (
            None,
            "it starts in the next scheduling round".into(),
            Some(now),
        )
    } else if round.placed.contains_key(&id) {
        let is_nomination = |it: &Decision| matches!(it, Decision::Nominate(job, _) if *job == id);
        let is_nominated =
            snapshot.nominations.contains_key(&id) || round.plan.iter().any(is_nomination);
        let (wait, reason) = match round.preemption.deferred_for {
            _ if is_nominated => (0, "the jobs that it preempts are stopping"),
            0 => (0, "other jobs are stopping"),
            wait => (
                wait,
                "it preempts other jobs once they have run for minRunSeconds",
            ),
        };
        (
            Some(Blocker::Preemption),
            format!("{reason}, and their resources are reserved for it"),
            Some(now + wait + snapshot.policy.grace_period_seconds * 1000),
        )
    } else if !snapshot.accounts[class.queue()].is_configured {
        (
            Some(Blocker::Queue),
            "its queue was removed from the spec: restore the queue, or cancel the job".into(),
            None,
        )
    } else {
        let job = round.candidate(id, class);
        let (blocker, mut message) = diagnose(snapshot, &round, job, now);
        if class.is_gang()
            && matches!(blocker, Blocker::Gang | Blocker::Reservation)
            && !job.guarantee.by_tenant
            && snapshot.policy.tenants.len() > 1
        {
            message += "; it borrows beyond its tenant's guaranteed quota, so it may wait while other tenants' jobs start";
        }
        (
            Some(blocker),
            message,
            expected_start(snapshot, &round, job, &ahead, now, run_time),
        )
    };
    Some(Explanation {
        blocker,
        message,
        position: Some(ahead.len() + 1),
        expected_start,
    })
}

fn diagnose(
    snapshot: &Snapshot,
    round: &Round<'_>,
    job: Candidate<'_>,
    now: Millis,
) -> (Blocker, String) {
    let (class, ledgers) = (job.class, [&round.held, &round.planned]);
    if let Some(message) = ledgers
        .iter()
        .find_map(|ledger| quota_message(snapshot, class, ledger))
    {
        return (Blocker::Quota, message);
    }
    if let Err(rank) = place(snapshot, class, &ledgers, Choice::First) {
        return diagnose_nodes(snapshot, class, rank, ledgers);
    }
    match reservation_holder(snapshot, round, job, now) {
        Some(holder) => {
            let is_own = snapshot.pending[&holder].accounts[0] == class.accounts[0];
            let holder = if is_own {
                format!("job {holder}")
            } else {
                "another tenant's job".into()
            };
            let reason = match class.timeout {
                Some(_) => "its timeoutSeconds is too long for it to run first",
                None => "without timeoutSeconds it cannot run first",
            };
            (
                Blocker::Reservation,
                format!("the free resources are reserved for {holder}; {reason}"),
            )
        }
        None => (
            Blocker::Queue,
            "too many different jobs are blocked ahead of it in its queue".into(),
        ),
    }
}

fn reservation_holder(
    snapshot: &Snapshot,
    round: &Round<'_>,
    job: Candidate<'_>,
    now: Millis,
) -> Option<JobId> {
    let class = job.class;
    let (end, mut ledgers) = (class.latest_end(now), vec![&round.held, &round.planned]);
    let of_nodes = round.reservations.nodes_for(job, end).find(|(_, ledger)| {
        ledgers.push(ledger);
        place(snapshot, class, &ledgers, Choice::First).is_err()
    });
    round
        .reservations
        .quota_holder(snapshot, job, end)
        .or(of_nodes.map(|(job, _)| job))
}

fn quota_message(snapshot: &Snapshot, class: &Class, ledger: &Ledger) -> Option<String> {
    let (id, resource) = snapshot.exceeded_quota(class, ledger)?;
    let used = Amounts::format(resource, ledger.accounts[id].get(resource));
    Some(format!(
        "{} and uses {used}",
        limit_message(snapshot, class, id, resource)
    ))
}

/// Why the rank could not start even if the nodes were idle, if a filter is the cause.
fn diagnose_filters(
    snapshot: &Snapshot,
    class: &Class,
    rank: &Requirements,
) -> Option<(Blocker, String)> {
    let tenant = snapshot.tenant_name(class);
    let matching = snapshot
        .nodes
        .iter()
        .filter(|node| rank.allows(tenant, node) && rank.resources.fits_in(&node.capacity));
    let usable = matching.clone().filter(|node| node.is_schedulable);
    let mounted = usable
        .clone()
        .filter(|node| rank.mounts.is_subset(&node.mounts));
    let message = if matching.count() == 0 {
        let nodes = snapshot.nodes.iter().filter(|node| node.is_schedulable);
        return no_match(tenant, rank, nodes.clone()).or_else(|| {
            let message = missing_toleration(tenant, rank, 1, nodes.map(|node| (node, 1)))?;
            Some((Blocker::Taint, message))
        });
    } else if usable.count() == 0 {
        "every node that could run it is cordoned, draining, unhealthy or unreachable".into()
    } else if mounted.clone().count() == 0 {
        let mounts = Vec::from_iter(rank.mounts.iter().map(String::as_str)).join(", ");
        format!(
            "no worker of its tenant has mounted {mounts}; workers mount what spec.tenants grants when they restart"
        )
    } else if class.needs_upgraded_node && mounted.clone().all(|node| node.is_outdated) {
        "a rollout has interrupted it once, so it waits for an upgraded worker".into()
    } else {
        return None;
    };
    Some((Blocker::Capacity, message))
}

fn diagnose_nodes(
    snapshot: &Snapshot,
    class: &Class,
    rank: &Requirements,
    ledgers: [&Ledger; 2],
) -> (Blocker, String) {
    if let Some(blocked) = diagnose_filters(snapshot, class, rank) {
        return blocked;
    }
    let (mut fitting, mut allowed, mut most_free) = (0, 0, Resources::default());
    for node in (0..snapshot.nodes.len()).filter(|node| snapshot.is_eligible(class, rank, *node)) {
        let free = Free::of(&snapshot.nodes[node], node, &ledgers);
        fitting += free.count_ranks(rank);
        if ledgers
            .iter()
            .all(|ledger| ledger.affinity_allows(rank, node))
        {
            allowed += free.count_ranks(rank);
        }
        most_free.merge(&free.resources, u64::max);
    }
    let (request, ranks) = (&rank.resources, class.each_rank().count() as u64);
    if fitting >= ranks && (allowed < ranks || rank.affinity.is_some()) {
        (
            Blocker::Affinity,
            "its affinity or antiAffinity excludes the nodes that have room".into(),
        )
    } else if class.is_gang() {
        (
            Blocker::Gang,
            format!(
                "all {ranks} replicas must start together, and there is room for {allowed} with {request}"
            ),
        )
    } else {
        let most_free = Amounts(
            request
                .iter()
                .map(|(name, _)| (name.to_owned(), most_free.get(name)))
                .collect(),
        );
        (
            Blocker::Capacity,
            format!("it needs {request} on one node, and no node has more than {most_free} free"),
        )
    }
}

/// The time at which running jobs have made room for it, plus the time that the jobs ahead take at the queue's present share.
fn expected_start(
    snapshot: &Snapshot,
    round: &Round<'_>,
    job: Candidate<'_>,
    ahead: &[&Class],
    now: Millis,
    run_time: impl Fn(&Class) -> Option<Millis>,
) -> Option<Millis> {
    // A job that has outlasted its estimate is expected to run as long again.
    let releases = round.releases(|class, start| match run_time(class) {
        Some(run_time) if start + run_time >= now => start + run_time,
        Some(_) => (2 * now - start).min(class.latest_end(start)),
        None => NEVER,
    });
    let room_at = |class: &Class| {
        let mut at = earliest_fit(snapshot, class, &round.planned, &releases)?
            .0
            .max(now);
        for account in class.accounts {
            at = at.max(earliest_quota(snapshot, class, account, &round.planned, &releases)?.0);
        }
        (at != NEVER).then_some(at)
    };
    let class = job.class;
    let mut start = room_at(class)?;
    if let Some(holder) = reservation_holder(snapshot, round, job, now) {
        start = start.max(room_at(&snapshot.pending[&holder])?);
    }
    let share = |resources: &Resources| resources.dominant_share(&snapshot.total);
    let shares = ahead
        .iter()
        .chain([&class])
        .map(|class| share(&class.total));
    let rate = shares.fold(share(&round.planned.accounts[class.queue()]), f64::max);
    let work: Option<f64> = ahead
        .iter()
        .map(|class| Some(share(&class.total) * run_time(class)? as f64))
        .sum();
    Some(start.saturating_add((work? / rate) as Millis))
}
