//! Runs jobs of known duration through the scheduler in simulated time, for tests, benchmarks and demos.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_wire::job_queue::Policy;

use crate::scheduler::{
    Class, Decision, JobId, Millis, Node, Plan, Running, Slot, Snapshot, schedule,
};
use crate::spec::JobSpec;

/// The longest time without a round, as on a real leader.
const MAX_ROUND_INTERVAL: Millis = 500;

/// A job of a replay. A preempted job uses its whole grace period, and starts again from the beginning.
#[derive(Clone, Debug)]
pub struct ReplayJob {
    pub class: Arc<Class>,
    /// When it arrives.
    pub submitted_at: Millis,
    /// How long it runs.
    pub duration: Millis,
    /// When each attempt started.
    pub starts: Vec<Millis>,
    /// Where its latest attempt ran.
    pub slots: Vec<Slot>,
    /// When it finished.
    pub finished_at: Option<Millis>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Finish(JobId),
    Enqueue(JobId),
}

/// A cluster with every pool at its minimum size.
#[derive(Debug)]
pub struct Replay {
    /// The scheduler's input.
    pub snapshot: Snapshot,
    /// The simulated time.
    pub now: Millis,
    /// The shortest time between rounds. It stands for the latency of a commit.
    pub round_interval: Millis,
    /// All jobs.
    pub jobs: BTreeMap<JobId, ReplayJob>,
    policy: Arc<Policy>,
    events: BTreeSet<(Millis, Event)>,
}

impl Replay {
    /// An idle cluster at time 0.
    pub fn new(policy: Policy) -> Self {
        let policy = Arc::new(policy);
        let mut snapshot = Snapshot::new(policy.clone());
        for pool in &policy.worker_pools {
            (0..pool.min_replicas)
                .for_each(|ordinal| snapshot.set_node(Node::worker(pool, ordinal)));
        }
        Self {
            snapshot,
            now: 0,
            round_interval: 1,
            jobs: BTreeMap::new(),
            policy,
            events: BTreeSet::new(),
        }
    }

    /// Adds a job that arrives at `at`. The spec must name its queue and resources.
    pub fn submit(&mut self, at: Millis, tenant: &str, spec: &JobSpec, duration: Millis) -> JobId {
        let priority = spec
            .priority_class
            .as_ref()
            .map_or(0, |class| self.policy.priority_classes[class]);
        let (timeout, ranks) = (
            spec.timeout_seconds.map(|seconds| seconds * 1000),
            vec![(spec.requirements(tenant), spec.replicas())],
        );
        let class = Arc::new(Class::new(
            self.snapshot.account_ids(tenant, &spec.queue),
            priority,
            timeout,
            ranks,
        ));
        let id = self.jobs.len() as JobId + 1;
        self.jobs.insert(
            id,
            ReplayJob {
                class,
                submitted_at: at,
                duration,
                starts: Vec::new(),
                slots: Vec::new(),
                finished_at: None,
            },
        );
        self.events.insert((at, Event::Enqueue(id)));
        id
    }

    /// Runs rounds until `end`, or until no job runs or is still to arrive.
    pub fn run_until(&mut self, end: Millis) {
        while self.now < end && !self.events.is_empty() {
            self.deliver_events();
            let plan = schedule(&self.snapshot, self.now, self.now);
            let interval = if plan.is_empty() {
                MAX_ROUND_INTERVAL
            } else {
                0
            };
            self.apply(plan);
            let next_event = self.events.first().map_or(self.now, |(at, _)| *at);
            self.now = next_event
                .min(self.now + interval)
                .min(end)
                .max(self.now + self.round_interval);
        }
    }

    fn deliver_events(&mut self) {
        while let Some(&(at, event)) = self.events.first().filter(|(at, _)| *at <= self.now) {
            self.events.pop_first();
            let (Event::Finish(id) | Event::Enqueue(id)) = event;
            self.snapshot.remove(id);
            match event {
                Event::Finish(_) => {
                    _ = self
                        .jobs
                        .entry(id)
                        .and_modify(|job| job.finished_at = Some(at))
                }
                Event::Enqueue(_) => {
                    self.snapshot
                        .add_pending(id, self.jobs[&id].class.clone(), Vec::new())
                }
            }
        }
        self.snapshot.track_oldest(self.now);
    }

    fn apply(&mut self, plan: Plan) {
        for decision in plan {
            let (Decision::Start(id, _)
            | Decision::Nominate(id, _)
            | Decision::Preempt { victim: id, .. }) = decision;
            let Some(job) = self.jobs.get_mut(&id) else {
                continue;
            };
            self.snapshot.remove(id);
            match decision {
                Decision::Nominate(_, slots) => {
                    self.snapshot.add_pending(id, job.class.clone(), slots)
                }
                Decision::Start(_, slots) => {
                    job.slots = slots;
                    job.starts.push(self.now);
                    self.events
                        .insert((self.now + job.duration, Event::Finish(id)));
                    self.snapshot.add_running(id, job.running(false));
                }
                Decision::Preempt { .. } => {
                    let running = job.running(true);
                    job.class = Arc::new(
                        Class::clone(&job.class).after_preemptions(running.preemptions + 1),
                    );
                    self.events
                        .remove(&(running.started_at + job.duration, Event::Finish(id)));
                    self.events.insert((
                        self.now + self.policy.grace_period_seconds * 1000,
                        Event::Enqueue(id),
                    ));
                    self.snapshot.add_running(id, running);
                }
            }
        }
    }
}

impl ReplayJob {
    fn running(&self, is_stopping: bool) -> Running {
        let started_at = self.starts.last().copied().unwrap_or_default();
        Running {
            class: self.class.clone(),
            slots: self.slots.clone(),
            started_at,
            preemptions: self.starts.len() as u32 - 1,
            is_stopping,
        }
    }
}
