//! Cancelling a set, and a backfill by its cron job's name.

use super::*;

/// A job, and a workflow with one task.
fn run_specs() -> [Value; 2] {
    [
        json!({ "job": { "command": ["true"] } }),
        json!({ "workflow": { "tasks": [{ "name": "t", "command": ["true"] }] } }),
    ]
}

/// Puts a daily cron job on day 40, and returns the IDs of a backfill of 30 days.
fn backfill(fixture: &mut Fixture, name: &str, mut spec: Value, parallelism: u32) -> Vec<u64> {
    fixture.state.set_time(40 * 86_400_000);
    spec["schedule"] = "@daily".into();
    spec["timeParameters"] = json!({ "day": "%F" });
    let put = Request::PutCron(name.into(), from_value(spec).unwrap());
    fixture.call(put).unwrap();
    let period = json!({ "from": "1970-01-02", "to": "1970-01-31", "parallelism": parallelism });
    let request = Request::BackfillCron(name.into(), from_value(period).unwrap(), None);
    from_value(column(&fixture.items(request), "id")).unwrap()
}

/// The numbers of jobs that have had an attempt, and of those that are unfinished.
fn started_and_unfinished(fixture: &Fixture) -> (usize, usize) {
    let jobs = || fixture.state.rows.jobs.values();
    (
        jobs().filter(|job| job.attempt > 0).count(),
        jobs().filter(|job| !job.state.is_finished()).count(),
    )
}

#[test]
fn cancelling_a_chain_oldest_first_starts_none_of_its_waiting_runs() {
    for spec in run_specs() {
        let mut fixture = Fixture::with(json!({}));
        let ids = backfill(&mut fixture, "c", spec, 1);
        let result = fixture.call(Request::Cancel(ids.clone())).unwrap();
        assert_eq!(column(&result["items"], "id"), json!(ids));
        fixture.exit(143, "");
        assert_eq!(started_and_unfinished(&fixture), (1, 0));
    }
}

#[test]
fn a_pending_job_that_is_cancelled_with_its_successor_does_not_release_it() {
    let mut fixture = Fixture::new();
    fixture
        .submit(json!({ "resources": { "cpu": 8 } }))
        .unwrap();
    fixture
        .submit(json!({ "resources": { "cpu": 8 } }))
        .unwrap();
    let after = json!({ "after": [{ "id": 2, "when": "always" }], "resources": { "cpu": 0 } });
    fixture.submit(after).unwrap();
    fixture.call(Request::Cancel(vec![2, 3])).unwrap();
    assert_eq!(started_and_unfinished(&fixture), (1, 1));
}

#[test]
fn an_id_that_cannot_be_cancelled_is_reported_and_the_others_are_cancelled() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    fixture.exit(0, "");
    fixture.submit(json!({})).unwrap();
    fixture
        .call_as(&tenant("b"), submission(json!({})))
        .unwrap();
    let result = fixture.call(Request::Cancel(vec![1, 3, 9, 2, 2])).unwrap();
    assert_eq!(column(&result["items"], "stopping"), json!(["Cancelled"]));
    assert_eq!(
        column(&result["errors"], "message"),
        json!([
            "cannot cancel job 1: its state is Succeeded",
            "job or workflow 3 does not exist",
            "job or workflow 9 does not exist",
        ])
    );
    assert_eq!(fixture.state.job(3).stop_reason(), None);
    let too_many = Request::Cancel(vec![2; crate::api::MAX_CANCELLED_IDS + 1]);
    assert_eq!(invalid_field(fixture.call(too_many)).unwrap(), "ids");
}

#[test]
fn cancelling_a_backfill_by_name_spares_the_scheduled_run_and_other_tenants() {
    for spec in run_specs() {
        let mut fixture = Fixture::with(json!({}));
        let ids = backfill(&mut fixture, "c", spec, 1);
        fixture.wait(86_400_000);
        let cancel = || Request::CancelBackfill("c".into());
        let foreign = fixture.call_as(&tenant("b"), cancel());
        assert!(matches!(foreign, Err(Error::NotFound(_))));
        assert_eq!(column(&fixture.items(cancel()), "id"), json!(ids));
        // The scheduled run still waits for the first run to stop.
        assert_eq!(started_and_unfinished(&fixture), (1, 2));
        fixture.exit(143, "");
        assert_eq!(fixture.exit(0, "")["QUORATE_PARAM_DAY"], "1970-02-11");
        assert_eq!(started_and_unfinished(&fixture), (2, 0));
        assert_eq!(fixture.items(cancel()), json!([]));
    }
}

#[test]
fn a_parallel_backfill_is_cancelled_by_name_after_its_cron_job_was_deleted() {
    let mut fixture = Fixture::with(json!({}));
    let spec = json!({ "concurrencyPolicy": "Allow", "job": { "command": ["true"] } });
    let ids = backfill(&mut fixture, "c", spec.clone(), 3);
    backfill(&mut fixture, "other", spec, 1);
    fixture.call(Request::DeleteCron("c".into())).unwrap();
    let cancelled = fixture.items(Request::CancelBackfill("c".into()));
    assert_eq!(column(&cancelled, "id"), json!(ids));
    assert_eq!(started_and_unfinished(&fixture), (4, 33));
}

#[test]
fn a_backfill_that_an_older_release_did_not_mark_is_not_cancelled_by_name() {
    let mut fixture = Fixture::with(json!({}));
    let spec = json!({ "job": { "command": ["true"] } });
    for id in backfill(&mut fixture, "c", spec, 1) {
        fixture.state.update(id, |job| job.backfill_of = None);
    }
    let error = fixture
        .call(Request::CancelBackfill("c".into()))
        .unwrap_err();
    assert!(error.to_string().contains("30 is the last"), "{error}");
    assert_eq!(started_and_unfinished(&fixture), (1, 30));
}

#[test]
fn the_tasks_of_a_chain_are_cancelled_together_in_either_order() {
    for is_last_first in [false, true] {
        let mut fixture = Fixture::with(json!({}));
        // It leaves no room for the first task.
        fixture
            .submit(json!({ "resources": { "cpu": 8 } }))
            .unwrap();
        let tasks = (0..200_usize).map(|at| {
            let earlier = Vec::from_iter(at.checked_sub(1).map(|it| format!("t{it}")));
            json!({ "name": format!("t{at}"), "dependsOn": earlier, "resources": { "cpu": 1 } })
        });
        let workflow = fixture.workflow(None, tasks.collect()).unwrap();
        let jobs = fixture.state.rows.jobs.values();
        let mut ids = Vec::from_iter(jobs.filter(|it| it.task.is_some()).map(|it| it.id));
        // The last task is left to end as its dependency has.
        ids.pop();
        if is_last_first {
            ids.reverse();
        }
        let result = fixture.call(Request::Cancel(ids)).unwrap();
        assert_eq!(result["errors"], json!([]));
        let expected = "Cancelled ".repeat(199) + "UpstreamFailed Failed";
        assert_eq!(fixture.task_states(workflow), expected);
        assert!(
            fixture.state.rows.workflows[&workflow]
                .finished_at
                .is_some()
        );
    }
}

#[test]
fn a_large_set_is_reported_without_its_documents() {
    let mut fixture = Fixture::new();
    let task = json!({ "name": "t", "items": Vec::from_iter(0..1001), "parallelism": 1 });
    let workflow = fixture.workflow(None, json!([task])).unwrap();
    let ids = fixture.state.workflow_jobs(workflow);
    let last = ids[1000];
    let result = fixture.call(Request::Cancel(ids)).unwrap();
    assert_eq!(
        result["items"][1000],
        json!({ "id": last, "state": "Cancelled" })
    );
}
