//! Checks each committed change of a job: why an attempt starts, stops and ends, and what follows.

use quorate_job_queue_core::job::{JobState, Lease, Outcome};
use quorate_wire::job_queue::Policy;

use super::committed::{JobChange, Jobs, is_ending, number, stop_reason};

pub(super) fn check(change: &JobChange<'_>, jobs: &Jobs, policy: &Policy) {
    let JobChange { old, new, row, .. } = *change;
    assert_eq!(
        new.state == JobState::Running,
        new.lease.is_some(),
        "lifecycle: the state and the lease of {row}"
    );
    if change.is_withdrawal() {
        let mut ranks = old.lease.iter().flat_map(|lease| &lease.ranks);
        return assert!(
            new.spec.image.is_some()
                && new.lease.is_none()
                && ranks.any(|it| it.pod_uid.is_none())
                && row["failures"] == change.old_row["failures"],
            "pods: the placement of {} is withdrawn as {row}",
            change.old_row
        );
    }
    let has_started = new.attempt != old.attempt;
    if let Some(lease) = &new.lease {
        assert!(
            new.attempt == old.attempt + 1 || !has_started && old.lease.is_some(),
            "fencing: {row} follows attempt {}",
            old.attempt
        );
        if has_started {
            check_start(change, lease, jobs);
        }
        check_stop(change, lease, jobs, policy);
    } else {
        assert!(
            !has_started,
            "fencing: {row} follows attempt {}",
            old.attempt
        );
    }
    if change.is_rerun() {
        return;
    }
    assert!(
        !is_ending(old) || is_ending(new) && !has_started,
        "lifecycle: a job that was ending continues as {row}"
    );
    assert!(
        !old.state.is_finished() || new.state == old.state,
        "lifecycle: a job that was {} becomes {row}",
        old.state
    );
    if old.lease.is_some() && (has_started || new.lease.is_none()) {
        check_end(change);
    }
}

pub(super) fn check_submission_time(change: &JobChange<'_>) {
    let JobChange { old_row, row, .. } = *change;
    assert!(
        old_row.is_null() || change.is_rerun() || old_row["submittedAt"] == row["submittedAt"],
        "promise: a job that was submitted at {} becomes {row}",
        old_row["submittedAt"]
    );
}

fn deadline(change: &JobChange<'_>) -> u64 {
    let seconds = change.new.spec.deadline_seconds;
    seconds.map_or(u64::MAX, |seconds| {
        let start = change.row["deadlineFrom"].as_u64();
        start.unwrap_or(number(change.row, "submittedAt")) + seconds * 1000
    })
}

fn check_start(change: &JobChange<'_>, lease: &Lease, jobs: &Jobs) {
    let row = change.row;
    // The start is a reading of the leader's clock.
    let now = lease.started_at;
    assert!(now < deadline(change), "deadlines: {row} starts too late");
    assert!(
        change.is_rerun() || number(change.old_row, "retryAt") <= now,
        "retries: {row} starts during its backoff"
    );
    for job in jobs.values() {
        if let (Some(lease), Some(timeout)) = (&job.lease, job.spec.timeout_seconds) {
            assert!(
                lease.stop.is_some() || now < lease.started_at + timeout * 1000,
                "timeouts: job {} runs past its timeout",
                job.id
            );
        }
    }
}

fn check_stop(change: &JobChange<'_>, lease: &Lease, jobs: &Jobs, policy: &Policy) {
    let JobChange {
        old,
        new,
        row,
        clock,
        ..
    } = *change;
    let earlier = stop_reason(old).filter(|_| old.attempt == new.attempt);
    let has_run = |seconds: u64| seconds == 0 || lease.started_at + seconds * 1000 <= clock;
    let has_failed_rank = lease
        .ranks
        .iter()
        .any(|rank| rank.outcome.is_some_and(|it| it != Outcome::Succeeded));
    let is_justified = match lease.stop {
        None => earlier.is_none() && !has_failed_rank && row["isSuspended"] != true,
        stop if stop == earlier => true,
        Some(Outcome::Cancelled) => true,
        Some(Outcome::DeadlineExceeded) => deadline(change) <= clock,
        _ if earlier.is_some() => false,
        Some(Outcome::TimedOut) => new.spec.timeout_seconds.is_some_and(has_run),
        Some(Outcome::Preempted) => {
            has_run(policy.min_run_seconds) && !is_preempted_by_peer(change, jobs, policy)
        }
        Some(_) => true,
    };
    assert!(is_justified, "stops: at {clock}, {earlier:?} becomes {row}");
}

/// Whether the preemptor is in the same queue, and has no higher priority.
fn is_preempted_by_peer(change: &JobChange<'_>, jobs: &Jobs, policy: &Policy) -> bool {
    let message = change.row["message"].as_str();
    let id = message.and_then(|it| it.rsplit(' ').next()?.parse::<u64>().ok());
    id.and_then(|id| jobs.get(&id)).is_some_and(|preemptor| {
        let [own, other] = [&change.new.spec, &preemptor.spec].map(|spec| {
            spec.priority_class
                .as_ref()
                .map_or(0, |class| policy.priority_classes[class])
        });
        preemptor.spec.queue == change.new.spec.queue && other <= own
    })
}

/// Only a failure or a timeout uses up a retry, and the job fails exactly when none is left.
fn check_end(change: &JobChange<'_>) {
    let JobChange {
        old_row,
        new,
        row,
        clock,
        ..
    } = *change;
    let last = row["pastAttempts"].as_array().and_then(|all| all.last());
    let outcome = &last.expect("the attempt is recorded")["outcome"];
    let has_failed = outcome == "Failed" || outcome == "TimedOut";
    let failures = number(old_row, "failures") + u64::from(has_failed);
    assert_eq!(number(row, "failures"), failures, "retries: {row}");
    assert_eq!(
        new.state == JobState::Succeeded,
        outcome == "Succeeded",
        "results: {row}"
    );
    if failures > u64::from(new.spec.retries) {
        assert_eq!(new.state, JobState::Failed, "retries: {row}");
    } else if new.state == JobState::Failed {
        // `limits` counts the lost attempts.
        let is_capped = row["message"]
            .as_str()
            .is_some_and(|it| it.contains("maxLostAttempts"));
        let is_late = outcome == "DeadlineExceeded" || deadline(change) <= clock;
        assert!(is_capped || is_late, "retries: {row} has some left");
    }
}
