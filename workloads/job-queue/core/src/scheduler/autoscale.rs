//! Estimates the workers that the running and pending jobs need. Demand beyond a quota does not count.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::WorkerPool;

use super::class::Class;
use super::ledger::Free;
use super::node::Node;
use super::placement::{Choice, place};
use super::snapshot::Snapshot;

/// How many classes of each queue count as demand, in the queue's order.
const MAX_CLASSES_PER_QUEUE: usize = 1024;

struct Demand<'a> {
    pool: &'a WorkerPool,
    template: Node,
    /// In fractions of workers.
    workers: f64,
    schedulable: u32,
    out_of_service: Vec<&'a str>,
    /// Whether a job could use another worker, and fits on none of the present ones.
    has_blocked_job: bool,
}

impl Demand<'_> {
    /// The smallest size at which this many workers are in service.
    fn size_with(&self, in_service: u32) -> u32 {
        let names = self.out_of_service.iter();
        let ordinals: BTreeSet<u32> = names
            .filter_map(|name| name.rsplit_once('-')?.1.parse().ok())
            .collect();
        ordinals
            .into_iter()
            .fold(in_service, |size, ordinal| size + u32::from(ordinal < size))
    }
}

/// The size of each pool within its bounds. A job counts for the first pools that can run it.
pub fn workers_needed(snapshot: &Snapshot) -> BTreeMap<String, u32> {
    let demand = |pool| Demand {
        pool,
        template: Node::worker(pool, 0),
        workers: 0.0,
        schedulable: 0,
        out_of_service: Vec::new(),
        has_blocked_job: false,
    };
    let mut pools: Vec<_> = snapshot.policy.worker_pools.iter().map(demand).collect();
    for (node, used) in snapshot.node_usage() {
        if let Some(pool) = pools
            .iter_mut()
            .find(|pool| pool.template.pool == node.pool)
        {
            if node.is_out_of_service {
                pool.out_of_service.push(&node.name);
            } else {
                pool.workers += used.dominant_share(&node.capacity);
            }
            pool.schedulable += u32::from(node.is_schedulable);
        }
    }
    let mut usage = snapshot.active.accounts.clone();
    for (accounts, queue) in snapshot
        .queues()
        .filter(|([_, id], _)| snapshot.accounts[*id].is_configured)
    {
        for (position, class) in queue.heads.values().take(MAX_CLASSES_PER_QUEUE).enumerate() {
            let within_limits = accounts
                .map(|id| snapshot.accounts[id].count_within_limit(&usage[id], &class.total));
            let jobs = within_limits
                .into_iter()
                .fold(queue.classes[class].len() as u64, u64::min);
            for id in accounts {
                usage[id].add_times(&class.total, jobs);
            }
            // Fractions miss fragmentation, so the first job is also placed for real.
            let is_blocked = position == 0
                && jobs > 0
                && place(snapshot, class, &[&snapshot.active], Choice::First).is_err();
            add_demand(
                snapshot.tenant_name(class),
                class,
                jobs,
                is_blocked,
                &mut pools,
            );
        }
    }
    let sizes = pools.iter().map(|it| {
        let size = ((it.workers - 1e-6).ceil() as u32).max(if it.has_blocked_job {
            it.schedulable + 1
        } else {
            0
        });
        (
            it.pool.name.clone(),
            it.size_with(size)
                .min(it.pool.max_replicas)
                .max(it.pool.min_replicas),
        )
    });
    sizes.collect()
}

fn add_demand(
    tenant: &str,
    class: &Class,
    jobs: u64,
    mut is_blocked: bool,
    pools: &mut [Demand<'_>],
) {
    for (rank, count) in &class.ranks {
        // The jobs of an affinity group share one worker, however many there are.
        let jobs = if rank.affinity.is_some() {
            jobs.min(1)
        } else {
            jobs
        };
        let mut ranks = (jobs * u64::from(*count)) as f64;
        for pool in pools
            .iter_mut()
            .filter(|pool| rank.allows(tenant, &pool.template))
        {
            let per_worker = Free::whole(&pool.template).count_ranks(rank) as f64;
            if per_worker
                < if rank.affinity.is_some() {
                    f64::from(*count)
                } else {
                    1.0
                }
            {
                continue;
            }
            let workers = (ranks / per_worker)
                .min(f64::from(pool.pool.max_replicas) - pool.workers)
                .max(0.0);
            pool.workers += workers;
            ranks -= workers * per_worker;
            let present = pool.schedulable + pool.out_of_service.len() as u32;
            if rank.affinity.is_none() && present < pool.pool.max_replicas {
                pool.has_blocked_job |= std::mem::take(&mut is_blocked);
            }
        }
    }
}
