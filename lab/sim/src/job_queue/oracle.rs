//! Replays the committed batches, and checks the JobQueue's invariants after each. It shares no accounting with the scheduler.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use prost::Message;
use quorate_job_queue_core::job::{Job, JobState};
use quorate_job_queue_core::proto::write::Operation;
use quorate_job_queue_core::proto::{Batch, Command, Launch, ProcessId, Version, command};
use quorate_job_queue_core::spec::Condition;
use quorate_job_queue_core::state::Rows;
use quorate_wire::job_queue::{Policy, Share};
use serde_json::Value;

use super::level_1;
use super::limits::Limits;
use crate::counters::Counters;
use crate::harness::Applied;

/// The name of the cron job, of its runs and of their webhook.
pub(super) const CRON: &str = "cron";

#[derive(Default)]
pub(super) struct Oracle {
    version: Version,
    pub limits: Limits,
    pub jobs: BTreeMap<u64, Box<Job>>,
    /// The jobs that were deleted since the limit on finished jobs was lowered, if it was.
    pub pruned: Option<BTreeMap<u64, Box<Job>>>,
    /// The ID of each submission's job or workflow.
    pub submissions: BTreeMap<String, u64>,
    /// How processes really ended.
    pub exit_codes: BTreeMap<ProcessId, i32>,
    started: BTreeSet<ProcessId>,
    /// When the lease of each job and attempt began, in Unix milliseconds.
    leased_at: BTreeMap<(u64, u64), u64>,
    /// The usage records, oldest first.
    pub usage: Vec<Value>,
    billed: BTreeSet<(u64, u64)>,
    log_lines: BTreeSet<Vec<u8>>,
}

impl Oracle {
    pub fn on_commit(
        &mut self,
        applied: &Applied,
        policy: &Policy,
        is_level_1: bool,
        counters: &mut Counters,
    ) {
        let version = Version::decode(applied.response.clone()).expect("the response is a version");
        let previous = std::mem::replace(&mut self.version, version);
        let Some(command::Kind::Part(part)) = Command::decode(applied.command.clone())
            .expect("the command decodes")
            .kind
        else {
            return;
        };
        if version == previous {
            return counters.add("batches fenced");
        }
        assert_eq!(
            part.based_on,
            Some(previous),
            "fencing: a batch was applied to another state than its own"
        );
        let mut changed = Vec::new();
        for write in Batch::decode(part.data)
            .expect("these batches have one part")
            .writes
        {
            if write.key.starts_with("row/") {
                let row: Option<Value> = match &write.operation {
                    Some(Operation::Put(json)) => {
                        Some(serde_json::from_slice(json).expect("the row decodes"))
                    }
                    _ => None,
                };
                if let Some(row) = row.as_ref().filter(|_| is_level_1) {
                    level_1::check_row(&write.key, row);
                    counters.add("rows checked at level 1");
                }
                self.limits
                    .on_row(&write.key, row.as_ref(), policy, counters);
            }
            let job_id = write
                .key
                .strip_prefix("row/job/")
                .and_then(|id| u64::from_str_radix(id, 16).ok());
            match (job_id, write.operation) {
                (Some(id), Some(Operation::Put(json))) => changed.push((
                    id,
                    self.jobs
                        .insert(id, serde_json::from_slice(&json).expect("the job decodes")),
                )),
                (Some(id), _) if self.pruned.is_some() => self
                    .pruned
                    .get_or_insert_default()
                    .extend(self.jobs.remove_entry(&id)),
                // Only a rerun deletes jobs here: the finished items of a fan-out.
                (Some(id), _) => assert!(
                    self.jobs
                        .remove(&id)
                        .is_none_or(|job| job.spec.name == "each"),
                    "durability: job {id} was deleted"
                ),
                (None, Some(Operation::Put(json))) if write.key.starts_with("usage/") => self
                    .on_usage(
                        &serde_json::from_slice(&json).expect("the record decodes"),
                        counters,
                    ),
                (None, Some(Operation::Put(_))) if write.key.ends_with("/index") => {
                    assert!(!is_level_1, "upgrade: {} is written at level 1", write.key)
                }
                (None, Some(Operation::Put(line))) if write.key.starts_with("log/") => assert!(
                    self.log_lines.insert(line.to_vec()),
                    "logs: {line:?} is stored twice"
                ),
                _ => {}
            }
        }
        for (id, old) in changed {
            self.check_job(id, old.map_or(0, |old| old.attempt), counters);
        }
        self.check_allocations(policy);
    }

    fn on_usage(&mut self, record: &Value, counters: &mut Counters) {
        self.usage.push(record.clone());
        let key = record["job"]
            .as_u64()
            .zip(record["attempt"].as_u64())
            .expect("the record names an attempt");
        assert!(
            self.billed.insert(key),
            "metering: attempt {key:?} is billed twice"
        );
        if let Some(job) = self.jobs.get(&key.0) {
            let cores =
                (job.spec.resources.get("cpu") * u64::from(job.spec.replicas())) as f64 / 1000.0;
            let [seconds, billed] = [&record["seconds"], &record["resourceSeconds"]["cpu"]]
                .map(|it| it.as_f64().unwrap_or(0.0));
            assert!(
                (billed - cores * seconds).abs() < 0.001,
                "metering: {cores} cores are billed as {record}"
            );
            if let Some(began) = self.leased_at.get(&key) {
                let ended: Timestamp = record["finishedAt"]
                    .as_str()
                    .and_then(|text| text.parse().ok())
                    .expect("the record has an end");
                assert_eq!(
                    ended.as_millisecond(),
                    (began + (seconds * 1000.0).round() as u64).cast_signed(),
                    "metering: a lease since {began} is billed as {record}"
                );
                counters.add("usage records checked");
            }
        }
        for (outcome, counter) in [
            ("Lost", "attempts lost"),
            ("Preempted", "attempts preempted"),
            ("TimedOut", "attempts timed out"),
        ] {
            counters.add_if(counter, record["outcome"] == outcome);
        }
        let ranks = self
            .jobs
            .get(&key.0)
            .filter(|_| record["outcome"] == "Succeeded")
            .map_or(0, |job| job.spec.replicas());
        for id in (0..ranks).map(|rank| ProcessId {
            job: key.0,
            attempt: key.1 as u32,
            rank,
        }) {
            assert_eq!(
                self.exit_codes.get(&id),
                Some(&0),
                "results: {id:?} counts as succeeded"
            );
            assert!(
                self.log_lines.contains(format!("{id:?}\n").as_bytes()),
                "logs: the log of {id:?} is missing"
            );
        }
    }

    fn check_job(&mut self, id: u64, earlier_attempt: u32, counters: &mut Counters) {
        let job = &self.jobs[&id];
        let unit = job.task.as_ref().map_or(id, |task| task.workflow);
        let first = self.submissions.entry(job.spec.command[0].clone());
        assert!(
            job.spec.name == CRON || *first.or_insert(unit) == unit,
            "idempotency: a submission was stored twice"
        );
        assert!(
            job.attempt >= earlier_attempt,
            "fencing: the attempt of job {id} went back"
        );
        assert!(
            job.state != JobState::Succeeded
                || job.attempt == 0
                || checkpoint(job) == Some(job.attempt.to_string()),
            "checkpoints: the last one of job {id} is lost"
        );
        let finished_attempts = job.attempt as usize - usize::from(job.lease.is_some());
        assert_eq!(
            self.billed.range((id, 0)..(id + 1, 0)).count(),
            finished_attempts,
            "metering: job {id}"
        );
        let Some(lease) = job.lease.as_ref().filter(|_| job.attempt > earlier_attempt) else {
            return;
        };
        assert_eq!(
            lease.ranks.len(),
            job.spec.replicas() as usize,
            "gangs: job {id} starts in part"
        );
        self.leased_at
            .insert((id, job.attempt.into()), lease.started_at);
        self.limits.on_lease(job, lease, &self.jobs, counters);
        counters.add_if("gangs started", lease.ranks.len() > 1);
        let Some(task) = job.task.as_ref().filter(|task| !task.depends_on.is_empty()) else {
            return;
        };
        let is_dependency = |other: &&Job| {
            other.task.as_ref().is_some_and(|its| its.workflow == unit)
                && task.depends_on.contains(&other.spec.name)
        };
        let states: Vec<_> = self
            .jobs
            .values()
            .map(Box::as_ref)
            .filter(is_dependency)
            .map(|job| job.state)
            .collect();
        let have_succeeded = states.iter().all(|state| *state == JobState::Succeeded);
        let holds =
            task.when == Condition::Always || have_succeeded == (task.when == Condition::Succeeded);
        assert!(
            holds && states.iter().all(|state| state.is_finished()),
            "dependencies: job {id} ({:?}) starts after {states:?}",
            task.when
        );
        counters.add("dependent tasks started");
    }

    fn check_allocations(&self, policy: &Policy) {
        let mut used = BTreeMap::new();
        let mut charge = |key: (&'static str, &str, &str), amount: u64, limit: u64| {
            let sum = used.entry(format!("{key:?}")).or_insert(0);
            *sum += amount;
            assert!(
                *sum <= limit,
                "{}: {} {} has {sum} of {limit}",
                key.0,
                key.1,
                key.2
            );
        };
        let limit = |share: &Share| {
            let amounts = [&share.quota, &share.borrowing_limit].map(|it| it.0.get("cpu").copied());
            amounts
                .into_iter()
                .flatten()
                .reduce(u64::saturating_add)
                .unwrap_or(u64::MAX)
        };
        for (job, rank) in self.jobs.values().flat_map(|job| {
            job.lease
                .iter()
                .flat_map(|lease| &lease.ranks)
                .map(move |rank| (job, rank))
        }) {
            let (cpu, gpu) = (job.spec.resources.get("cpu"), job.spec.resources.gpu());
            let tenant = policy.tenant(&job.tenant).expect("the tenant exists");
            charge(("quota", &job.tenant, ""), cpu, limit(&tenant.share));
            charge(
                ("quota", &job.tenant, &job.spec.queue),
                cpu,
                limit(
                    tenant
                        .queues
                        .iter()
                        .find(|it| it.name == job.spec.queue)
                        .expect("the queue exists"),
                ),
            );
            charge(
                ("capacity", &rank.node, "cpu"),
                cpu,
                policy.worker_pools[0].capacity.get("cpu"),
            );
            charge(
                (
                    "capacity",
                    &rank.node,
                    ["no GPU", "GPU 0", "GPU 1"][usize::from(rank.gpus)],
                ),
                gpu,
                if rank.gpus == 0 { 0 } else { 1000 },
            );
        }
    }

    pub fn on_start(&mut self, id: ProcessId, launch: &Launch) {
        assert!(self.started.insert(id), "leases: {id:?} starts twice");
        let holds_lease = self
            .jobs
            .get(&id.job)
            .is_some_and(|job| job.attempt == id.attempt && job.lease.is_some());
        assert!(
            holds_lease,
            "leases: {id:?} starts without a committed lease"
        );
        assert_eq!(launch.env["QUORATE_ATTEMPT"], id.attempt.to_string());
        if id.rank == 0 {
            assert_eq!(
                launch.env.get("QUORATE_CHECKPOINT"),
                checkpoint(&self.jobs[&id.job]).as_ref(),
                "checkpoints: {id:?} does not resume from the stored one"
            );
        }
    }

    pub fn check_loaded(&self, version: Version, rows: &Rows) {
        assert!(
            version != self.version || rows.jobs == self.jobs,
            "recovery: a new leader loads other jobs than were committed"
        );
    }

    /// Leaked capacity or quota would keep the largest jobs pending.
    pub fn unfinished(&self) -> Option<String> {
        let job = self.jobs.values().find(|job| !job.state.is_finished())?;
        Some(format!("job {} is still {}", job.id, job.state))
    }
}

/// The checkpoint token in a job's row.
fn checkpoint(job: &Job) -> Option<String> {
    serde_json::json!(job)["checkpoint"]
        .as_str()
        .map(Into::into)
}
