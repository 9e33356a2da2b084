//! The index of a workflow's DAG. No change of a job visits the other jobs of its task.

use std::collections::{BTreeMap, BTreeSet};

use crate::job::{Job, JobState, Task};
use crate::planted::planted;
use crate::scheduler::JobId;
use crate::spec::MAX_OUTPUT_BYTES;

/// A number of jobs and the bytes of their specs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub jobs: usize,
    pub bytes: usize,
}

impl Size {
    pub fn of(job: &Job) -> Self {
        Self {
            jobs: 1,
            bytes: job.size + job.output.len().saturating_sub(MAX_OUTPUT_BYTES),
        }
    }
}

/// Whether a row's entries are added or removed. One function does both, so they cannot differ.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Add,
    Remove,
}

impl Change {
    pub fn set<T: Ord>(self, set: &mut BTreeSet<T>, item: T) {
        match self {
            Self::Add => set.insert(item),
            Self::Remove => set.remove(&item),
        };
    }

    pub fn map<K: Ord, V>(self, map: &mut BTreeMap<K, V>, key: K, value: V) {
        match self {
            Self::Add => map.insert(key, value),
            Self::Remove => map.remove(&key),
        };
    }

    /// The new value of a key, which a removal deletes.
    pub fn value<T>(self, value: impl FnOnce() -> T) -> Option<T> {
        (self == Self::Add).then(value)
    }

    pub fn sum(self, sum: &mut usize, amount: usize) {
        match self {
            Self::Add => *sum += amount,
            Self::Remove => *sum -= amount,
        }
    }

    pub fn size(self, sum: &mut Size, size: Size) {
        self.sum(&mut sum.jobs, size.jobs);
        self.sum(&mut sum.bytes, size.bytes);
    }

    pub fn state(self, counts: &mut StateCounts, state: JobState) {
        self.sum(counts.0.entry(state).or_default(), 1);
        counts.0.retain(|_, count| *count > 0);
    }
}

/// The number of jobs in each state, without zeros.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct StateCounts(pub BTreeMap<JobState, usize>);

impl StateCounts {
    /// The state of the jobs as a whole.
    pub fn summary(&self) -> JobState {
        use JobState::{
            Cancelled, Failed, Pending, Running, Skipped, Succeeded, Suspended, UpstreamFailed,
            Waiting,
        };
        let mut by_precedence = [
            Running,
            Pending,
            Suspended,
            Waiting,
            Failed,
            Cancelled,
            UpstreamFailed,
            Succeeded,
        ]
        .into_iter();
        by_precedence
            .find(|state| self.0.contains_key(state))
            .unwrap_or(Skipped)
    }
}

/// The DAG of a workflow.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Graph {
    pub tasks: BTreeMap<String, TaskIndex>,
    pub states: StateCounts,
    pub size: Size,
    /// The number of pending and running jobs, which `parallelism` limits.
    pub active: usize,
    /// The first throttled job of each task that is below its own limit.
    pub next_throttled: BTreeSet<JobId>,
    /// The tasks that fail the workflow.
    pub failed_tasks: BTreeSet<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TaskIndex {
    pub jobs: BTreeSet<JobId>,
    pub states: StateCounts,
    pub dependencies: BTreeSet<String>,
    pub dependents: BTreeSet<String>,
    /// The dependency that it follows item by item.
    pub follows: Option<String>,
    /// The dependents that follow it item by item.
    pub followers: BTreeSet<String>,
    /// The jobs whose output is passed on: those that succeeded and wrote one.
    pub jobs_with_output: BTreeSet<JobId>,
    pub output_bytes: usize,
    /// Whether another task names it in `itemsFrom`.
    pub lists_items: bool,
    /// The jobs that wait for dependencies.
    pub blocked: BTreeSet<JobId>,
    /// The jobs that wait for a parallelism limit.
    throttled: BTreeSet<JobId>,
    by_state: BTreeSet<(JobState, JobId)>,
    active: usize,
    failed_items: usize,
    parallelism: Option<usize>,
    tolerated_failures: usize,
    allow_failure: bool,
}

impl TaskIndex {
    pub fn state(&self) -> JobState {
        if planted!(FanOutJoinsEarly) && self.states.0.contains_key(&JobState::Succeeded) {
            return JobState::Succeeded;
        }
        if (1..=self.tolerated_failures).contains(&self.failed_items) && self.has_only_run() {
            return JobState::Succeeded;
        }
        self.states.summary()
    }

    /// Whether each job has succeeded, failed or been skipped. A cancellation is never tolerated.
    fn has_only_run(&self) -> bool {
        let mut states = self.states.0.keys();
        states.all(|state| {
            matches!(
                state,
                JobState::Succeeded | JobState::Failed | JobState::Skipped
            )
        })
    }

    pub fn fails_workflow(&self) -> bool {
        self.state().is_failure() && !(self.allow_failure && self.has_only_run())
    }

    /// Whether the items that have failed so far leave the workflow intact.
    pub fn tolerates_failed_items(&self) -> bool {
        self.allow_failure || self.failed_items <= self.tolerated_failures
    }

    /// Whether it has finished in a way that does not imply that its dependencies have.
    fn may_have_ended_early(&self) -> bool {
        let state = self.state();
        state == JobState::Cancelled || (self.follows.is_some() && state.is_finished())
    }

    /// The position of one of its jobs, from 0. The jobs after the first have consecutive IDs.
    pub fn position(&self, job: JobId) -> u64 {
        let second = self.jobs.iter().nth(1);
        second.map_or(0, |second| (job + 1).saturating_sub(*second))
    }

    /// The inverse of [`Self::position`].
    pub fn job_at(&self, position: u64) -> Option<JobId> {
        let id = match position.checked_sub(1) {
            None => *self.jobs.first()?,
            Some(offset) => self.jobs.iter().nth(1)? + offset,
        };
        self.jobs.get(&id).copied()
    }

    pub fn jobs_in(&self, state: JobState) -> impl Iterator<Item = JobId> {
        let jobs = self.by_state.range((state, 0)..=(state, JobId::MAX));
        jobs.map(|(_, id)| *id)
    }

    /// Its `parallelism`, if that many jobs are active.
    pub fn reached_limit(&self) -> Option<usize> {
        self.parallelism.filter(|limit| self.active >= *limit)
    }

    fn next_throttled(&self) -> Option<JobId> {
        let first = self.throttled.first().copied();
        first.filter(|_| self.reached_limit().is_none())
    }

    fn index(&mut self, job: &Job, task: &Task, change: Change) {
        self.parallelism = task.parallelism;
        self.tolerated_failures = task.tolerated_failures;
        self.allow_failure = task.allow_failure;
        change.set(&mut self.jobs, job.id);
        change.set(&mut self.by_state, (job.shown_state(), job.id));
        change.state(&mut self.states, job.shown_state());
        match job.state {
            JobState::Waiting if task.is_throttled => change.set(&mut self.throttled, job.id),
            JobState::Waiting => change.set(&mut self.blocked, job.id),
            JobState::Pending | JobState::Running => change.sum(&mut self.active, 1),
            JobState::Failed if task.item.is_some() => change.sum(&mut self.failed_items, 1),
            _ => {}
        }
        // A job that failed or was stopped may have written only part of its output.
        if job.state == JobState::Succeeded && !job.output.is_empty() {
            change.set(&mut self.jobs_with_output, job.id);
            change.sum(&mut self.output_bytes, job.output.len() + 1);
        }
    }
}

impl Graph {
    pub fn index(&mut self, job: &Job, task: &Task, size: Size, change: Change) {
        let name = &job.spec.name;
        change.size(&mut self.size, size);
        change.state(&mut self.states, job.shown_state());
        let index = self.tasks.entry(name.clone()).or_default();
        if let Some(id) = index.next_throttled() {
            self.next_throttled.remove(&id);
        }
        self.active -= index.active;
        index.index(job, task, change);
        self.active += index.active;
        self.next_throttled.extend(index.next_throttled());
        if index.fails_workflow() {
            self.failed_tasks.insert(name.clone());
        } else {
            self.failed_tasks.remove(name);
        }
        // Edges are never removed.
        if index.dependencies.is_empty() {
            index.dependencies.clone_from(&task.depends_on);
            index.follows.clone_from(&task.follows);
            for dependency in &task.depends_on {
                let index = self.tasks.entry(dependency.clone()).or_default();
                index.dependents.insert(name.clone());
                index.lists_items |= task.items_from.as_ref() == Some(dependency);
                if task.follows.as_ref() == Some(dependency) {
                    index.followers.insert(name.clone());
                }
            }
        }
    }

    /// The unfinished tasks that a task waits for. A task can be cancelled before its turn, so its
    /// dependents also wait for its dependencies.
    pub fn blockers(&self, name: &str) -> impl Iterator<Item = &String> {
        self.unfinished(&self.tasks[name].dependencies)
    }

    /// Like [`Self::blockers`], without the task that it follows.
    pub fn shared_blockers(&self, name: &str) -> impl Iterator<Item = &String> {
        let task = &self.tasks[name];
        let names = task.dependencies.iter();
        self.unfinished(names.filter(move |it| Some(*it) != task.follows.as_ref()))
    }

    fn unfinished<'a>(
        &'a self,
        names: impl IntoIterator<Item = &'a String>,
    ) -> impl Iterator<Item = &'a String> {
        self.walk(names, |task| {
            task.may_have_ended_early().then_some(&task.dependencies)
        })
        .filter(|name| !self.tasks[*name].state().is_finished())
    }

    /// The tasks that may have waited for those of these tasks that have finished.
    pub fn unblocked_by<'a>(
        &'a self,
        names: impl IntoIterator<Item = &'a String>,
    ) -> BTreeSet<String> {
        let tasks = names.into_iter().map(|name| &self.tasks[name]);
        let finished = tasks.filter(|task| task.state().is_finished());
        self.walk(finished.flat_map(|task| &task.dependents), |task| {
            task.may_have_ended_early().then_some(&task.dependents)
        })
        .cloned()
        .collect()
    }

    /// Visits `start`, and the tasks that `edges` leads to, once each.
    pub fn walk<'a>(
        &'a self,
        start: impl IntoIterator<Item = &'a String>,
        edges: fn(&TaskIndex) -> Option<&BTreeSet<String>>,
    ) -> impl Iterator<Item = &'a String> {
        let (mut start, mut found, mut seen) = (start.into_iter(), Vec::new(), BTreeSet::new());
        std::iter::from_fn(move || {
            loop {
                let name = start.next().or_else(|| found.pop())?;
                if seen.insert(name) {
                    found.extend(edges(&self.tasks[name]).into_iter().flatten());
                    return Some(name);
                }
            }
        })
    }
}
