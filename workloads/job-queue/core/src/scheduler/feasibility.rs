//! Says why a job could not start even on an idle cluster.

use quorate_wire::job_queue::Amounts;

use super::accounts::AccountId;
use super::blocker::Blocker;
use super::class::Class;
use super::ledger::Free;
use super::node::{Backend, Mismatch, Node, Requirements};
use super::snapshot::Snapshot;
use crate::resources::Resources;

/// Checks that a job could start if all pools were at their maximum and idle. Kubernetes nodes are
/// not checked, because a node autoscaler may add one of any size.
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
    if class.runs_pods() {
        return Ok(());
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
    let pools = pools.iter().map(|(node, count)| (node, *count));
    for (rank, count) in &class.ranks {
        let allowed = pools.clone().filter(|(node, _)| rank.allows(tenant, node));
        let (count, fitting) = (u64::from(*count), count_fitting(rank, allowed.clone()));
        if fitting >= count {
            continue;
        }
        let too_small = || match allowed.map(|(node, _)| &node.capacity).max() {
            Some(largest) if fitting == 0 => {
                format!(
                    "it needs {} on one node, and the largest has {largest}",
                    rank.resources
                )
            }
            _ => format!("it needs {count} replicas at once, and at most {fitting} fit"),
        };
        return Err(no_match(tenant, rank, pools.clone().map(|(node, _)| node))
            .map(|(_, message)| message)
            .or_else(|| missing_toleration(tenant, rank, count, pools))
            .unwrap_or_else(too_small));
    }
    Ok(())
}

/// How many ranks of one job fit on idle nodes, each given with its number of copies.
fn count_fitting<'n>(rank: &Requirements, nodes: impl Iterator<Item = (&'n Node, u64)>) -> u64 {
    let counts = nodes.map(|(node, copies)| (Free::whole(node).count_ranks(rank), copies));
    counts.fold(0, |total, (ranks, copies)| match rank.affinity {
        Some(_) => total.max(ranks),
        None => total.saturating_add(ranks.saturating_mul(copies)),
    })
}

/// Names a taint, if `count` ranks would fit on these nodes were it not for taints.
pub(super) fn missing_toleration<'n>(
    tenant: &str,
    rank: &Requirements,
    count: u64,
    nodes: impl Iterator<Item = (&'n Node, u64)> + Clone,
) -> Option<String> {
    let nodes = nodes.filter(|(node, _)| {
        matches!(rank.mismatch(tenant, node), None | Some(Mismatch::Taint))
            && rank.resources.fits_in(&node.capacity)
    });
    let key = &nodes
        .clone()
        .find_map(|(node, _)| rank.untolerated(node))?
        .key;
    (count_fitting(rank, nodes) >= count).then(|| {
        format!("it needs nodes with a taint that it does not tolerate; add a toleration for {key}")
    })
}

pub(super) fn limit_message(
    snapshot: &Snapshot,
    class: &Class,
    id: AccountId,
    resource: &str,
) -> String {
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
pub(super) fn no_match<'n>(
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
            Some((Mismatch::SharedPool, _)) => (
                Blocker::Capacity,
                "a job with secrets or volumes needs a worker of a pool that is dedicated to its tenant, and there is none".into(),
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
