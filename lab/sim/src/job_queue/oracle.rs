//! Replays the committed batches, and checks the JobQueue's invariants after each. It shares no accounting with the scheduler.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use prost::Message;
use quorate_job_queue_core::job::{Job, JobState};
use quorate_job_queue_core::pods::NODE_PREFIX;
use quorate_job_queue_core::proto::write::Operation;
use quorate_job_queue_core::proto::{Batch, Command, Launch, ProcessId, Version, command};
use quorate_job_queue_core::state::Rows;
use quorate_wire::job_queue::{Policy, Share};
use serde_json::Value;

use super::archive::Archive;
use super::committed::{JobChange, Jobs, is_ending, jobs_of, live_ranks, submission_id};
use super::dependencies::{Dependencies, check_workflow};
use super::lifecycle;
use super::limits::Limits;
use super::retention::Retention;
use crate::counters::Counters;
use crate::harness::Applied;
use crate::queue::{Time, ms};

/// The name of the cron job, of its runs and of their webhook.
pub(super) const CRON: &str = "cron";

/// The time that a leader must leave killed processes to disappear, after their lease.
const KILL_MARGIN: Time = ms(400);

/// A controller's wall clock. It is read once, and then follows the monotonic clock.
#[derive(Clone, Copy, Default)]
pub(super) struct LeaderClock {
    pub read_at: Time,
    pub reading_ms: u64,
    /// In millionths of true time.
    pub rate: u64,
}

impl LeaderClock {
    /// The reading at this time, rounded up.
    fn at(self, now: Time) -> u64 {
        self.reading_ms + (now - self.read_at) * self.rate / 1_000_000_000 + 1
    }
}

/// What a batch has written.
#[derive(Default)]
struct Written {
    /// The changed jobs, each with its previous record and row.
    jobs: Vec<(u64, Box<Job>, Value)>,
    workflows: BTreeSet<u64>,
    /// The jobs whose rows or archived records were deleted.
    removed: BTreeSet<u64>,
    /// The jobs and workflows of the audit records with these actions.
    reruns: BTreeSet<u64>,
    cancellations: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub version: Version,
    /// The clock of the leader of this version's epoch.
    pub clock: LeaderClock,
    /// The first parts of a batch.
    pub parts: Vec<u8>,
    pub limits: Limits,
    pub retention: Retention,
    pub dependencies: Dependencies,
    pub jobs: Jobs,
    pub archive: Archive,
    pub job_rows: BTreeMap<u64, Value>,
    workflows: BTreeMap<u64, Value>,
    pub workers: BTreeMap<String, Value>,
    pub cron_row: Option<Value>,
    /// The job or workflow of each rerun so far.
    reruns: Vec<u64>,
    /// Until when each process may run by its agent's lease, unless its exit was reported.
    pub lease_ends: BTreeMap<ProcessId, Time>,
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
    /// What each process has written, and no batch has stored yet.
    pub unstored_logs: BTreeMap<ProcessId, Vec<u8>>,
}

impl Oracle {
    pub fn on_commit(
        &mut self,
        applied: &Applied,
        policy: &Policy,
        now: Time,
        counters: &mut Counters,
    ) {
        let Some(batch) = self.assemble(applied, counters) else {
            return;
        };
        let mut written = Written::default();
        for write in batch.writes {
            self.retention.on_write(&write, &self.jobs, counters);
            let value = match &write.operation {
                Some(Operation::Put(value)) => Some(&value[..]),
                _ => None,
            };
            let key = write.key.as_str();
            match (key.split('/').next(), value) {
                (Some("row"), _) => self.on_row(key, value, policy, &mut written, counters),
                (Some("archive"), _) => {
                    let removed = self.archive.on_write(key, value, &mut self.jobs, counters);
                    written.removed.extend(removed);
                }
                (Some("usage"), Some(json)) => self.on_usage(&parse(json), counters),
                (Some("audit"), Some(json)) => written.on_audit(&parse(json)),
                (Some("log"), Some(chunk)) if !key.ends_with("/index") => self.on_log(chunk),
                _ => {}
            }
        }
        self.reruns.extend(&written.reruns);
        self.delete_jobs(&written);
        let earlier = BTreeMap::from_iter(written.jobs.iter().map(|(id, old, _)| (*id, &**old)));
        self.retention
            .check_batch(&self.jobs, &earlier, &written.removed, policy, counters);
        self.check_batch(written, policy, now, counters);
    }

    /// How often these jobs and workflows have been rerun.
    pub fn reruns_of(&self, ids: &[u64]) -> usize {
        self.reruns.iter().filter(|id| ids.contains(id)).count()
    }

    /// Forgets the removed jobs, except those that have moved into the archive or out of it.
    fn delete_jobs(&mut self, written: &Written) {
        for id in &written.removed {
            if self.archive.contains(*id) || written.jobs.iter().any(|(it, ..)| it == id) {
                continue;
            }
            match (self.jobs.remove(id), &mut self.pruned) {
                (Some(job), Some(pruned)) => _ = pruned.insert(*id, job),
                // Otherwise only a rerun deletes jobs: the items of a fan-out.
                (Some(job), None) => assert!(
                    job.task.as_ref().is_some_and(
                        |it| it.item.is_some() && written.reruns.contains(&it.workflow)
                    ),
                    "durability: job {} was deleted",
                    job.id
                ),
                (None, _) => {}
            }
        }
    }

    /// Follows the version, and returns a batch with its last part.
    fn assemble(&mut self, applied: &Applied, counters: &mut Counters) -> Option<Batch> {
        let version = Version::decode(applied.response.clone()).expect("the response is a version");
        let previous = std::mem::replace(&mut self.version, version);
        let decoded = Command::decode(applied.command.clone()).expect("the command decodes");
        let Some(command::Kind::Part(part)) = decoded.kind else {
            assert!(
                version.epoch > previous.epoch,
                "fencing: a takeover begins no new epoch"
            );
            counters.add_if("partial batches dropped", !self.parts.is_empty());
            self.parts.clear();
            return None;
        };
        let is_current = part.based_on == Some(previous);
        let sequence = previous.sequence + u64::from(is_current);
        assert_eq!(
            version,
            Version {
                sequence,
                ..previous
            },
            "fencing: a batch for {:?} meets {previous:?}",
            part.based_on
        );
        if !is_current {
            counters.add("batches fenced");
            return None;
        }
        self.parts.extend_from_slice(&part.data);
        let data = part.last.then(|| std::mem::take(&mut self.parts))?;
        Some(Batch::decode(&data[..]).expect("the batch decodes"))
    }

    /// Follows a row that is written, or deleted (`None`).
    fn on_row(
        &mut self,
        key: &str,
        json: Option<&[u8]>,
        policy: &Policy,
        written: &mut Written,
        counters: &mut Counters,
    ) {
        let (table, name) = key["row/".len()..].split_once('/').unwrap_or_default();
        if let ("archive", Some(json)) = (table, json) {
            self.archive.on_owner(name, json, &mut self.jobs);
        }
        // Parsing is most of the oracle's cost.
        if !["job", "workflow", "worker", "cordon", "cron"].contains(&table) {
            return;
        }
        let row = json.map(parse);
        self.limits.on_row(key, row.as_ref(), policy, counters);
        let id = || u64::from_str_radix(name, 16).expect("the key ends in an ID");
        match (table, json.zip(row)) {
            ("job", Some((json, row))) => {
                let job = serde_json::from_slice(json).expect("the job decodes");
                let old = self.jobs.insert(id(), job).unwrap_or_default();
                let old_row = self.job_rows.insert(id(), row).unwrap_or_default();
                written.jobs.push((id(), old, old_row));
            }
            ("job", None) => _ = written.removed.insert(id()),
            ("workflow", Some((_, row))) => {
                self.workflows.insert(id(), row);
                written.workflows.insert(id());
            }
            ("worker", Some((_, row))) => _ = self.workers.insert(name.into(), row),
            ("cron", row) => self.cron_row = row.map(|(_, row)| row),
            ("worker", None) => _ = self.workers.remove(name),
            _ => {}
        }
    }

    /// A chunk must continue the log of a process. Each line names its process.
    fn on_log(&mut self, chunk: &[u8]) {
        let Some(log) = self
            .unstored_logs
            .values_mut()
            .find(|log| log.starts_with(chunk))
        else {
            panic!(
                "logs: {:?} is stored twice, or after a gap",
                String::from_utf8_lossy(chunk)
            );
        };
        log.drain(..chunk.len());
        self.unstored_logs.retain(|_, log| !log.is_empty());
    }

    fn check_batch(
        &mut self,
        mut written: Written,
        policy: &Policy,
        now: Time,
        counters: &mut Counters,
    ) {
        let mut has_started = false;
        for (id, old, old_row) in &written.jobs {
            let change = JobChange {
                old,
                old_row,
                new: &self.jobs[id],
                row: &self.job_rows[id],
                reruns: &written.reruns,
                clock: self.clock.at(now),
            };
            lifecycle::check(&change, &self.jobs, policy);
            lifecycle::check_submission_time(&change);
            counters.add_if("placements of Pods withdrawn", change.is_withdrawal());
            self.dependencies.check_job(&change, &self.jobs, counters);
            self.check_ended_ranks(&change, now, counters);
            written
                .workflows
                .extend(change.new.task.as_ref().map(|task| task.workflow));
            has_started |= change.new.attempt > old.attempt;
            self.check_job(*id, old.attempt, counters);
        }
        for id in &written.workflows {
            check_workflow(
                &self.workflows[id],
                &jobs_of(&self.jobs, *id),
                &self.job_rows,
                counters,
            );
        }
        for job in written
            .cancellations
            .iter()
            .filter_map(|id| self.jobs.get(id))
        {
            assert!(
                is_ending(job) || written.reruns.contains(&submission_id(job)),
                "lifecycle: job {} outlasts its cancellation",
                job.id
            );
        }
        if has_started {
            self.check_allocations(policy);
        }
    }

    /// Without a report of its exit, a rank ends only after its agent's lease.
    fn check_ended_ranks(&self, change: &JobChange<'_>, now: Time, counters: &mut Counters) {
        for (id, _) in live_ranks(change.old) {
            if let Some(end) = self.lease_ends.get(&id)
                && live_ranks(change.new).all(|(live, _)| live != id)
            {
                assert!(
                    end + KILL_MARGIN <= now,
                    "leases: {id:?} is given up, but may run until {end}"
                );
                counters.add("lease expiries checked");
            }
        }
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
        assert!(
            record["outcome"] != "Failed"
                || self
                    .exit_codes
                    .iter()
                    .any(|(id, code)| (id.job, u64::from(id.attempt)) == key && *code == 1),
            "results: attempt {key:?} counts as failed, but no process failed by itself"
        );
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
                !self.unstored_logs.contains_key(&id),
                "logs: the log of {id:?} is missing"
            );
        }
    }

    fn check_job(&mut self, id: u64, earlier_attempt: u32, counters: &mut Counters) {
        let job = &self.jobs[&id];
        let unit = submission_id(job);
        let first = self.submissions.entry(job.spec.command[0].clone());
        assert!(
            job.spec.name == CRON || *first.or_insert(unit) == unit,
            "idempotency: a submission was stored twice"
        );
        assert!(
            job.state != JobState::Succeeded
                || job.attempt == 0
                || self.job_rows[&id]["checkpoint"].as_str()
                    == Some(job.attempt.to_string().as_str()),
            "checkpoints: the last one of job {id} is lost"
        );
        let finished_attempts = job.attempt as usize - usize::from(job.lease.is_some());
        assert_eq!(
            self.billed.range((id, 0)..(id + 1, 0)).count(),
            finished_attempts,
            "metering: job {id}"
        );
        // One batch can withdraw the placement of Pods, and place the same attempt again.
        if let Some(lease) = job.lease.as_ref().filter(|_| job.spec.image.is_some()) {
            self.leased_at
                .insert((id, job.attempt.into()), lease.started_at);
        }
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
        for rank in &lease.ranks {
            let worker = self.workers.get(&rank.node);
            let is_suitable = if job.spec.image.is_some() {
                rank.node.starts_with(NODE_PREFIX)
            } else {
                worker.is_some_and(|it| it["isDraining"] == false)
            };
            assert!(
                is_suitable,
                "placement: job {id} starts on {}: {worker:?}",
                rank.node
            );
        }
    }

    fn check_allocations<'a>(&'a self, policy: &Policy) {
        let mut used = BTreeMap::new();
        let mut charge = |key: (&'static str, &'a str, &'a str), amount: u64, limit: u64| {
            let sum = used.entry(key).or_insert(0);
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

    pub fn on_pod_start(&mut self, id: ProcessId) {
        assert!(self.started.insert(id), "pods: {id:?} starts twice");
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
                launch.env.get("QUORATE_CHECKPOINT").map(String::as_str),
                self.job_rows[&id.job]["checkpoint"].as_str(),
                "checkpoints: {id:?} does not resume from the stored one"
            );
        }
    }

    pub fn check_loaded(&self, epoch: u64, rows: &Rows) {
        let unarchived = self
            .jobs
            .iter()
            .filter(|(id, _)| !self.archive.contains(**id));
        assert!(
            epoch != self.version.epoch || rows.jobs.iter().eq(unarchived),
            "recovery: a new leader loads other jobs than were committed"
        );
    }

    /// Leaked capacity or quota would keep the largest jobs pending.
    pub fn unfinished(&self) -> Option<String> {
        let job = self.jobs.values().find(|job| !job.state.is_finished())?;
        Some(format!("job {} is still {}", job.id, job.state))
    }
}

impl Written {
    fn on_audit(&mut self, record: &Value) {
        let id = record["object"]
            .as_str()
            .and_then(|it| it.split_once('/')?.1.parse::<u64>().ok());
        match record["action"].as_str() {
            Some("rerun") => self.reruns.extend(id),
            Some("cancel") => self.cancellations.extend(id),
            _ => {}
        }
    }
}

fn parse(json: &[u8]) -> Value {
    serde_json::from_slice(json).expect("the value is JSON")
}
