//! Says why a job is pending, or why it could never start. Messages name no job or node of another tenant.

use std::cmp::Reverse;

use quorate_wire::job_queue::Amounts;
use serde::Serialize;
use utoipa::ToSchema;

use super::accounts::AccountId;
use super::class::{Class, JobId, Millis, NEVER};
use super::ledger::{Free, Ledger};
use super::node::{Backend, Mismatch, Node, Requirements};
use super::placement::{Choice, place};
use super::reservation::{earliest_fit, earliest_quota};
use super::round::{Decision, Round};
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// What keeps a job from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Blocker {
    /// The limit of its queue or tenant.
    Quota,
    /// No node has enough free resources.
    Capacity,
    /// Not all of its ranks fit at once.
    Gang,
    /// Every matching node has a taint that it does not tolerate.
    Taint,
    /// No node matches its selector.
    Selector,
    /// Its affinity or anti-affinity excludes the nodes with room.
    Affinity,
    /// The free resources are reserved for an earlier job.
    Reservation,
    /// Its victims are still stopping.
    Preemption,
    /// Its queue is not configured, or the scheduler has not reached it there.
    Queue,
    /// A task that it depends on has not finished.
    Dependency,
    /// It waits for its next retry.
    Backoff,
    /// It is suspended.
    Suspended,
}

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
    let starving = queue.starving(&snapshot.policy, now);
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
        let start = now + snapshot.policy.grace_period_seconds * 1000;
        (
            Some(Blocker::Preemption),
            "the jobs that it preempts are stopping, and their resources are reserved for it"
                .into(),
            Some(start),
        )
    } else if !snapshot.accounts[class.queue()].is_configured {
        (
            Some(Blocker::Queue),
            "its queue was removed from the spec: restore the queue, or cancel the job".into(),
            None,
        )
    } else {
        let (blocker, message) = diagnose(snapshot, &round, class, now);
        (
            Some(blocker),
            message,
            expected_start(snapshot, &round, class, &ahead, now, run_time),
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
    class: &Class,
    now: Millis,
) -> (Blocker, String) {
    let ledgers = [&round.held, &round.planned];
    if let Some(message) = ledgers
        .iter()
        .find_map(|ledger| quota_message(snapshot, class, ledger))
    {
        return (Blocker::Quota, message);
    }
    if let Err(rank) = place(snapshot, class, &ledgers, Choice::First) {
        return diagnose_nodes(snapshot, class, rank, ledgers);
    }
    match reservation_holder(snapshot, round, class, now) {
        Some(holder) => {
            let is_own = snapshot.pending[&holder].accounts[0] == class.accounts[0];
            let holder = if is_own {
                format!("job {holder}")
            } else {
                "another tenant's job".into()
            };
            (
                Blocker::Reservation,
                format!(
                    "the free resources are reserved for {holder}; a job may use them only if timeouts show that it ends in time"
                ),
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
    class: &Class,
    now: Millis,
) -> Option<JobId> {
    let (end, mut ledgers) = (class.latest_end(now), vec![&round.held, &round.planned]);
    let of_nodes = round
        .reservations
        .overlapping(class, end)
        .find(|(_, ledger)| {
            ledgers.push(ledger);
            place(snapshot, class, &ledgers, Choice::First).is_err()
        });
    round
        .reservations
        .quota_holder(snapshot, class, end)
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

fn limit_message(snapshot: &Snapshot, class: &Class, id: AccountId, resource: &str) -> String {
    let account = &snapshot.accounts[id];
    let level = if account.parent.is_some() {
        "queue"
    } else {
        "tenant"
    };
    let [needed, limit] = [class.total.get(resource), account.limit.get(resource)]
        .map(|amount| Amounts::format(resource, amount));
    format!(
        "it needs {resource}={needed}, but {level} {} has a quota limit of {limit}",
        account.share.name
    )
}

/// Why none of the nodes passes the rank's filters. `None` if one does.
fn no_match<'n>(
    tenant: &str,
    rank: &Requirements,
    nodes: impl Iterator<Item = &'n Node>,
) -> Option<(Blocker, String)> {
    let mismatches: Option<Vec<_>> = nodes
        .map(|node| Some((rank.mismatch(tenant, node)?, node)))
        .collect();
    Some(
        match mismatches?
            .into_iter()
            .max_by_key(|(mismatch, _)| *mismatch)
        {
            Some((Mismatch::Taint, node)) => {
                let key = &rank.untolerated(node)?.key;
                (
                    Blocker::Taint,
                    format!(
                        "every matching node has a taint that it does not tolerate, such as {key}"
                    ),
                )
            }
            Some((Mismatch::Selector, _)) => (
                Blocker::Selector,
                "no node matches its nodeSelector and nodeAffinity".into(),
            ),
            _ if rank.backend == Backend::Worker => (
                Blocker::Capacity,
                "no worker is available to its tenant".into(),
            ),
            _ => (
                Blocker::Capacity,
                "no Kubernetes node is available; see the JobQueue's conditions".into(),
            ),
        },
    )
}

fn diagnose_nodes(
    snapshot: &Snapshot,
    class: &Class,
    rank: &Requirements,
    ledgers: [&Ledger; 2],
) -> (Blocker, String) {
    let schedulable = snapshot.nodes.iter().filter(|node| node.is_schedulable);
    if let Some(blocked) = no_match(snapshot.tenant_name(class), rank, schedulable) {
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
    class: &Class,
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
    let mut start = room_at(class)?;
    if let Some(holder) = reservation_holder(snapshot, round, class, now) {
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

/// Checks that a job could start if all pools were at their maximum and idle.
///
/// # Errors
/// The reason why it could not.
pub fn check_feasible(snapshot: &Snapshot, class: &Class) -> Result<(), String> {
    for id in class.accounts {
        if let Some(resource) = snapshot.accounts[id].exceeded(&Resources::default(), &class.total)
        {
            return Err(limit_message(snapshot, class, id, resource));
        }
    }
    let tenant = snapshot.tenant_name(class);
    let pools = snapshot
        .policy
        .worker_pools
        .iter()
        .filter(|pool| pool.max_replicas > 0);
    let pools: Vec<_> = pools
        .map(|pool| (Node::worker(pool, 0), u64::from(pool.max_replicas)))
        .collect();
    for (rank, count) in &class.ranks {
        let nodes: Vec<_> = match rank.backend {
            Backend::Worker => {
                if let Some((_, message)) =
                    no_match(tenant, rank, pools.iter().map(|(node, _)| node))
                {
                    return Err(message);
                }
                pools
                    .iter()
                    .filter(|(node, _)| rank.allows(tenant, node))
                    .map(|(node, count)| (node, *count))
                    .collect()
            }
            // The labels and taints of these nodes change at run time, so only their sizes count.
            Backend::Kubernetes => snapshot
                .nodes
                .iter()
                .filter(|node| node.backend == rank.backend)
                .map(|node| (node, 1))
                .collect(),
        };
        let counts = nodes
            .iter()
            .map(|(node, nodes)| (Free::whole(node).count_ranks(rank), *nodes));
        let fitting = match rank.affinity {
            Some(_) => counts.map(|(ranks, _)| ranks).max().unwrap_or(0),
            None => counts.fold(0, |sum: u64, (ranks, nodes)| {
                sum.saturating_add(ranks.saturating_mul(nodes))
            }),
        };
        match nodes.iter().map(|(node, _)| &node.capacity).max() {
            Some(largest) if fitting == 0 => {
                return Err(format!(
                    "it needs {} on one node, and the largest has {largest}",
                    rank.resources
                ));
            }
            Some(_) if fitting < u64::from(*count) => {
                return Err(format!(
                    "it needs {count} replicas at once, and at most {fitting} fit"
                ));
            }
            _ => {}
        }
    }
    Ok(())
}
