//! Workers: their registration, their assignments, and the size of their pools.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use quorate_wire::job_queue::{MAX_WORKERS, Policy};

use super::State;
use super::jobs::digest;
use super::rows::{RowKey, Rows, Worker};
use crate::error::{Error, Result, require};
use crate::job::{Job, Rank};
use crate::job_message::{JobMessage, StopCause};
use crate::proto::{Assignment, Exit, ProcessId, SyncRequest, SyncResponse};
use crate::scheduler::{Millis, Node, workers_needed};
use crate::spec::mount_names;

/// Further processes start with the next call.
const MAX_LAUNCH_BYTES: usize = 2 << 20;

/// The node name of the worker that sent a request.
pub(crate) fn worker_name(request: &SyncRequest) -> String {
    format!("{}-{}", request.pool, request.ordinal)
}

impl Rows {
    /// The response that extends a registered agent's lease and changes nothing else.
    pub(crate) fn renewal(&self, request: &SyncRequest, policy: &Policy) -> Option<SyncResponse> {
        let worker = self.workers.get(&worker_name(request))?;
        if worker.session != digest(&request.session) || policy.pool(&request.pool).is_none() {
            return None;
        }
        let assignments = request.reports.iter().map(|report| Assignment {
            id: report.id,
            log_offset: report.log_offset,
            ..Assignment::default()
        });
        Some(SyncResponse {
            assignments: assignments.collect(),
            lease_ms: worker.lease_ms.min(policy.lease_seconds * 1000),
            grace_period_ms: policy.grace_period_seconds * 1000,
            renewal_only: true,
        })
    }
}

impl State {
    /// Registers the worker if needed, and applies its reports.
    pub fn sync_worker(&mut self, request: SyncRequest) -> Result<()> {
        require(
            self.policy.pool(&request.pool).is_some(),
            "pool",
            "is not in spec.workerPools",
        )?;
        require(
            request.ordinal < MAX_WORKERS,
            "ordinal",
            format_args!("must be below {MAX_WORKERS}"),
        )?;
        require(
            request.session.len() >= 16,
            "session",
            "must have at least 16 bytes",
        )?;
        require(
            request.address.parse::<std::net::IpAddr>().is_ok(),
            "address",
            "must be an IP address",
        )?;
        require(request.capacity.len() <= 8192, "capacity", "is too long")?;
        let (name, session) = (worker_name(&request), digest(&request.session));
        let old = self
            .rows
            .workers
            .get(&name)
            .filter(|old| old.session == session);
        if old.is_none() && self.jobs_on_node.contains_key(&name) {
            return Err(Error::Conflict(format!(
                "an earlier agent of worker {name} holds jobs; it is replaced when its lease expires"
            )));
        }
        let worker = Worker {
            capacity: request
                .capacity
                .parse()
                .map_err(|message| Error::invalid("capacity", message))?,
            pool: request.pool,
            ordinal: request.ordinal,
            session,
            address: request.address,
            lease_ms: old
                .map_or(0, |old| old.lease_ms)
                .max(self.policy.lease_seconds * 1000),
            is_draining: request.draining,
        };
        let has_changed = old != Some(&worker);
        self.oom_killed_workers.remove(&name);
        if self.silent_workers.remove(&name) || has_changed {
            self.changed_rows.insert(RowKey::Worker(name.clone()));
            self.rows.workers.insert(name.clone(), worker);
            self.index_worker(&name);
        }
        let mounts = mount_names(&request.secrets, &request.volumes);
        if self.worker_mounts.get(&name) != Some(&mounts) {
            self.worker_mounts.insert(name.clone(), mounts);
            self.index_worker(&name);
        }
        for report in request.reports {
            self.apply_report(report, |node| node == name);
        }
        self.set_reported_problem(&name, &request.problem);
        if request.draining && !self.jobs_on_node.contains_key(&name) {
            self.expire_worker(&name);
        }
        Ok(())
    }

    pub(super) fn ranks_on(&self, node: &str) -> impl Iterator<Item = (ProcessId, &Job, &Rank)> {
        let jobs = self
            .jobs_on_node
            .get(node)
            .into_iter()
            .flatten()
            .map(|id| self.job(*id));
        jobs.flat_map(move |job| {
            let ranks = job.live_ranks().filter(move |(_, rank)| rank.node == node);
            ranks.map(move |(number, rank)| {
                (
                    ProcessId {
                        job: job.id,
                        attempt: job.attempt,
                        rank: number,
                    },
                    job,
                    rank,
                )
            })
        })
    }

    /// What a worker must run. `is_known` says whether its agent has reported a process.
    pub fn assignments(&self, name: &str, is_known: impl Fn(&ProcessId) -> bool) -> SyncResponse {
        let mut launch_bytes = 0;
        let assignments = self.ranks_on(name).map(|(id, job, rank)| {
            let launch = (!is_known(&id) && launch_bytes < MAX_LAUNCH_BYTES)
                .then(|| self.launch(job, id.rank, rank));
            launch_bytes += launch.as_ref().map_or(0, Message::encoded_len);
            Assignment {
                id: Some(id),
                log_offset: rank.log_offset,
                stop: job.stop_reason().is_some(),
                launch,
            }
        });
        SyncResponse {
            assignments: assignments.collect(),
            lease_ms: self
                .lease_of(name)
                .unwrap_or(Millis::MAX)
                .min(self.policy.lease_seconds * 1000),
            grace_period_ms: self.policy.grace_period_seconds * 1000,
            renewal_only: false,
        }
    }

    /// The names of the registered workers.
    pub(crate) fn worker_names(&self) -> impl Iterator<Item = &String> {
        self.rows.workers.keys()
    }

    /// The longest lease that a registered worker may hold.
    pub(crate) fn lease_of(&self, name: &str) -> Option<Millis> {
        self.rows.workers.get(name).map(|worker| worker.lease_ms)
    }

    pub(crate) fn take_changed_nodes(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.changed_nodes)
    }

    /// Keeps new jobs off a worker until it calls again.
    pub(crate) fn mark_silent(&mut self, name: &str) {
        if self.silent_workers.insert(name.into()) {
            self.index_worker(name);
        }
    }

    /// Removes a worker whose processes are known to have stopped.
    pub fn expire_worker(&mut self, name: &str) {
        let cause = if self.oom_killed_workers.remove(name) {
            ", because its pod was OOMKilled; set the jobs' memory, or raise the pool's memory limit"
        } else {
            ""
        };
        for id in self.ranks_on(name).map(|(id, ..)| id).collect::<Vec<_>>() {
            let detail = format!("{name} expired{cause}");
            let message = JobMessage::new(StopCause::LeaseExpired, &detail);
            self.end_rank(id, Exit::interrupted(detail), Some(message), true);
        }
        self.rows.workers.remove(name);
        self.silent_workers.remove(name);
        self.worker_health.remove(name);
        self.worker_mounts.remove(name);
        self.renewals.remove(name);
        self.changed_rows.insert(RowKey::Worker(name.into()));
        self.index_worker(name);
    }

    pub(super) fn index_worker(&mut self, name: &str) {
        self.needs_round = true;
        let worker = self.rows.workers.get(name);
        let Some((worker, pool)) =
            worker.and_then(|worker| Some((worker, self.policy.pool(&worker.pool)?)))
        else {
            return self.snapshot.remove_node(name);
        };
        // Node indexes then follow ordinals, and ties in a score favour the workers that stay longest.
        for ordinal in (0..worker.ordinal).filter(|_| worker.ordinal < 100) {
            self.snapshot
                .node_index(&format!("{}-{ordinal}", pool.name));
        }
        let mut node = Node::worker(pool, worker.ordinal);
        // The two differ during a rollout.
        for (resource, amount) in &pool.capacity.0 {
            node.capacity
                .set(resource, worker.capacity.get(resource).min(*amount));
        }
        node.available = node.capacity.clone();
        node.mounts = self.worker_mounts.get(name).cloned().unwrap_or_default();
        node.is_outdated = self.rollout.outdated.contains(name);
        node.is_out_of_service =
            self.rows.cordons.contains_key(name) || self.worker_problem(name).is_some();
        node.is_schedulable = !worker.is_draining
            && !node.is_out_of_service
            && !self.rollout.draining.contains(name)
            && !self.silent_workers.contains(name)
            && worker.ordinal < self.pool_targets[&pool.name].0;
        self.snapshot.set_node(node);
    }

    /// Fits the targets to the policy, and indexes all workers. A new leader starts with the pools as they are.
    pub(super) fn index_workers(&mut self) {
        let targets = self.policy.worker_pools.iter().map(|pool| {
            let present = || (self.span(&pool.name, |_| true), self.now);
            let (target, since) = self
                .pool_targets
                .get(&pool.name)
                .copied()
                .unwrap_or_else(present);
            (
                pool.name.clone(),
                (target.min(pool.max_replicas).max(pool.min_replicas), since),
            )
        });
        self.pool_targets = targets.collect();
        for name in self.worker_names().cloned().collect::<Vec<_>>() {
            self.index_worker(&name);
        }
    }

    /// The smallest size of a pool that includes all the selected workers.
    fn span(&self, pool: &str, is_selected: impl Fn(&str) -> bool) -> u32 {
        let workers = self
            .rows
            .workers
            .iter()
            .filter(|(name, worker)| worker.pool == pool && is_selected(name));
        workers
            .map(|(_, worker)| worker.ordinal + 1)
            .max()
            .unwrap_or(0)
    }

    /// Raises targets at once, and lowers them after a delay. Workers above the target get no new jobs.
    pub(super) fn autoscale(&mut self) {
        let mut has_changed = false;
        for (pool, needed) in workers_needed(&self.snapshot) {
            let (target, since) = self.pool_targets.entry(pool).or_default();
            if needed >= *target
                || self.now.abs_diff(*since) >= self.policy.scale_in_delay_seconds * 1000
            {
                has_changed |= needed != *target;
                (*target, *since) = (needed, self.now);
            }
        }
        if has_changed {
            self.index_workers();
        }
    }

    /// The targets, raised to include every worker that has a job.
    pub(super) fn needed_workers(&self) -> BTreeMap<String, u32> {
        let targets = self.pool_targets.iter();
        targets
            .map(|(pool, (target, _))| {
                (
                    pool.clone(),
                    self.span(pool, |name| self.jobs_on_node.contains_key(name))
                        .max(*target),
                )
            })
            .collect()
    }
}
