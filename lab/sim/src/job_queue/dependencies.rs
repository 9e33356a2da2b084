//! Checks that a job runs exactly if its dependencies allow it: `dependsOn`, `when`, fan-outs,
//! `follows`, `failFast` and `after`. Outcomes are computed from the jobs' states alone.

use std::collections::{BTreeMap, BTreeSet};

use quorate_job_queue_core::job::{Job, JobState, Task};
use quorate_job_queue_core::spec::{Condition, Predecessor};
use serde_json::Value;

use super::committed::{JobChange, Jobs, is_ending, jobs_of, submission_id};
use crate::counters::Counters;

#[derive(Default)]
pub(super) struct Dependencies {
    /// Each workflow's `after` by submission, because its row drops that when it starts.
    pub after: BTreeMap<String, Vec<Predecessor>>,
    /// The jobs and workflows that no longer wait for their predecessors.
    released: BTreeSet<u64>,
}

impl Dependencies {
    pub fn check_job(&mut self, change: &JobChange<'_>, jobs: &Jobs, counters: &mut Counters) {
        let JobChange { old, new, row, .. } = *change;
        let runs = matches!(new.state, JobState::Pending | JobState::Running);
        let is_omitted = matches!(new.state, JobState::Skipped | JobState::UpstreamFailed)
            && new.state != old.state;
        if !runs && !is_omitted {
            return;
        }
        let id = submission_id(new);
        let after = self
            .after
            .get(&new.spec.command[0])
            .unwrap_or(&new.spec.after);
        if !after.is_empty() && !self.released.contains(&id) {
            self.released.extend(runs.then_some(id));
            // A workflow omits tasks for their own conditions too.
            if change.reruns.is_empty() && (runs || new.task.is_none()) {
                let is_met = after.iter().all(|it| holds(it.when, &jobs_of(jobs, it.id)));
                assert!(
                    is_met == runs && (!runs || have_finished(jobs, after)),
                    "after: {after:?} leads to {row}"
                );
                counters.add("successors checked");
            }
            if !runs {
                return;
            }
        }
        if let Some(task) = new.task.as_ref().filter(|task| !task.depends_on.is_empty()) {
            check_task(task, runs, &jobs_of(jobs, id), row);
            counters.add_if("dependent tasks started", new.attempt > old.attempt);
            counters.add_if(
                "followers started",
                new.attempt > old.attempt && task.follows.is_some(),
            );
        }
    }
}

/// A job that ended before its turn stands for its own predecessors.
fn have_finished(jobs: &Jobs, after: &[Predecessor]) -> bool {
    let mut earlier = after.iter().flat_map(|it| jobs_of(jobs, it.id));
    earlier.all(|job| {
        job.state.is_finished() && (job.attempt > 0 || have_finished(jobs, &job.spec.after))
    })
}

fn named<'j>(jobs: &[&'j Job], name: &str) -> Vec<&'j Job> {
    jobs.iter()
        .copied()
        .filter(|job| job.spec.name == name)
        .collect()
}

fn item(job: &Job) -> Option<&str> {
    job.task.as_ref()?.item.as_deref()
}

/// Whether more jobs of this job's task have failed than it tolerates.
fn exceeds_tolerance(job: &Job, jobs: &[&Job]) -> bool {
    let task = job.task.as_ref().filter(|task| task.item.is_some());
    let failed = jobs
        .iter()
        .filter(|it| it.state == JobState::Failed && it.spec.name == job.spec.name);
    failed.count() > task.map_or(0, |task| task.tolerated_failures)
}

/// Whether a condition holds for a job, a task or a workflow that has finished.
fn holds(when: Condition, jobs: &[&Job]) -> bool {
    let has_failed = jobs.iter().any(|job| match job.state {
        JobState::Failed => exceeds_tolerance(job, jobs),
        state => matches!(state, JobState::Cancelled | JobState::UpstreamFailed),
    });
    match when {
        Condition::Succeeded => {
            !has_failed && jobs.iter().any(|job| job.state != JobState::Skipped)
        }
        Condition::Failed => has_failed,
        Condition::Always => true,
    }
}

/// Whether all tasks upstream of this one have finished.
fn is_due(task: &Task, workflow: &[&Job]) -> bool {
    task.depends_on.iter().all(|name| {
        let jobs = named(workflow, name);
        jobs.iter().all(|job| job.state.is_finished())
            && jobs[0]
                .task
                .as_ref()
                .is_some_and(|its| is_due(its, workflow))
    })
}

fn check_task(task: &Task, runs: bool, workflow: &[&Job], row: &Value) {
    let (is_decided, is_met) = if let (Some(source), Some(own)) = (&task.follows, &task.item) {
        let followed = named(workflow, source)
            .into_iter()
            .find(|job| item(job) == Some(own.as_str()));
        let state = followed.expect("follows: the source has the item").state;
        (state.is_finished(), state == JobState::Succeeded)
    } else {
        let mut each = task
            .depends_on
            .iter()
            .map(|name| holds(task.when, &named(workflow, name)));
        let is_met = if task.when == Condition::Failed {
            each.any(|it| it)
        } else {
            each.all(|it| it)
        };
        (is_due(task, workflow), is_met)
    };
    assert!(
        is_decided && is_met == runs,
        "dependencies: {row} in {:?}",
        Vec::from_iter(workflow.iter().map(|job| (&job.spec.name, job.state)))
    );
}

/// Checks a workflow after a batch that has changed it. `rows` are those of all jobs.
pub(super) fn check_workflow(
    row: &Value,
    jobs: &[&Job],
    rows: &BTreeMap<u64, Value>,
    counters: &mut Counters,
) {
    assert_eq!(
        !row["finishedAt"].is_null(),
        jobs.iter().all(|job| job.state.is_finished()),
        "workflows: the end of {row}"
    );
    assert!(
        row["isCancelled"] != true || jobs.iter().all(|job| is_ending(job)),
        "workflows: a job outlasts the cancellation of {row}"
    );
    for name in BTreeSet::from_iter(jobs.iter().map(|job| &job.spec.name)) {
        let own = named(jobs, name);
        let Some(task) = own[0].task.as_ref().filter(|task| task.item.is_some()) else {
            continue;
        };
        let source = task.follows.as_ref().or(task.items_from.as_ref());
        let source = named(jobs, source.expect("the clients list no items"));
        let expected: Vec<&str> = if task.follows.is_some() {
            source.iter().copied().filter_map(item).collect()
        } else {
            rows[&source[0].id]["output"]
                .as_str()
                .unwrap_or_default()
                .lines()
                .collect()
        };
        let items: Vec<&str> = own.iter().copied().filter_map(item).collect();
        assert_eq!(items, expected, "fan-outs: the items of {name} in {row}");
        let must_stop = task.fail_fast && exceeds_tolerance(own[0], &own);
        counters.add_if("fan-outs failed fast", must_stop);
        for job in &own {
            let was_stopped = rows[&job.id]["message"]
                .as_str()
                .is_some_and(|it| it.contains("failFast"));
            assert!(
                if must_stop {
                    is_ending(job)
                } else {
                    !was_stopped
                },
                "failFast: {}",
                rows[&job.id]
            );
        }
    }
}
