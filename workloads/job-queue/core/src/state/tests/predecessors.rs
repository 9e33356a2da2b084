//! Jobs and workflows with `after`.

use super::*;

fn after(id: u64, when: &str) -> Value {
    json!({ "after": [{ "id": id, "when": when }] })
}

#[test]
fn the_outcome_decides_alike_before_and_after_the_predecessor_has_finished() {
    for (code, when, state) in [
        (0, "succeeded", "Running"),
        (1, "succeeded", "UpstreamFailed"),
        (0, "failed", "Skipped"),
        (1, "failed", "Running"),
        (1, "always", "Running"),
    ] {
        let mut fixture = Fixture::new();
        fixture.workflow(None, json!([{ "name": "a" }])).unwrap();
        let early = fixture.submit(after(1, when)).unwrap();
        let yaml = format!("after: [{{id: 1, when: {when}}}]\ntasks: [{{name: t, command: [x]}}]");
        assert_fields(
            &fixture.submit_yaml(&yaml).unwrap(),
            json!({ "id": 4, "state": "Waiting", "message": "it waits for workflow 1 (Running)" }),
        );
        fixture.take_over(0);
        fixture.exit(code, "");
        let late = fixture.submit(after(1, when)).unwrap();
        assert_eq!(
            [early, late].map(|id| fixture.job(id)["state"].take()),
            [state; 2]
        );
        assert_eq!(fixture.task_states(4), [state; 2].join(" "));
    }
}

#[test]
fn a_cancelled_link_keeps_the_order_and_waiting_uses_up_no_deadline() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    fixture.submit(after(1, "always")).unwrap();
    let mut last = after(2, "always");
    last["deadlineSeconds"] = 5.into();
    fixture.submit(last).unwrap();
    fixture.change(2, Verb::Cancel).unwrap();
    fixture.wait(6000);
    assert_eq!(
        fixture.call(Request::ExplainJob(3)).unwrap()["message"],
        "it waits for job 1 (Running)"
    );
    fixture.exit(0, "");
    fixture.wait(4000);
    assert_fields(
        &fixture.job(3),
        json!({ "state": "Running", "stopping": null }),
    );
}

#[test]
fn a_failure_ends_a_long_chain_and_a_rerun_waits_again() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    for id in 1..3000 {
        fixture
            .state
            .handle(&tenant("a"), submission(after(id, "succeeded")))
            .unwrap();
    }
    fixture.exit(1, "");
    assert_eq!(
        fixture.state.job(3000).message.to_string(),
        "job 2999 did not succeed"
    );
    fixture.change(1, Verb::Rerun).unwrap();
    assert_eq!(fixture.change(2, Verb::Rerun).unwrap()["state"], "Waiting");
}

#[test]
fn a_rerun_is_refused_once_its_failed_predecessor_has_left_the_history() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    fixture.submit(after(1, "succeeded")).unwrap();
    let yaml = "after: [{id: 1, when: succeeded}]\ntasks: [{name: t, command: [x]}]";
    fixture.submit_yaml(yaml).unwrap();
    fixture.exit(1, "");
    fixture.state.delete_job(1);
    let job = fixture.state.change_job(2, Verb::Rerun);
    let workflow = fixture.state.change_workflow(3, Verb::Rerun);
    for result in [job, workflow] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("has left the history"), "{error}");
    }
    assert_eq!(fixture.job(2)["state"], "UpstreamFailed");
}

#[test]
fn a_task_a_missing_id_and_the_work_of_another_tenant_are_refused() {
    let mut fixture = Fixture::new();
    fixture.workflow(None, json!([{ "name": "a" }])).unwrap();
    for (caller, id) in [("a", 2), ("a", 3), ("b", 1)] {
        let result = fixture.call_as(&tenant(caller), submission(after(id, "always")));
        assert_eq!(invalid_field(result).unwrap(), "after");
    }
}

#[test]
fn the_end_of_the_wait_starts_the_deadline_and_keeps_the_submission_time() {
    let mut fixture = Fixture::with(json!({}));
    fixture.submit(json!({})).unwrap();
    let mut spec = after(1, "always");
    spec["deadlineSeconds"] = 5.into();
    let job = fixture.submit(spec).unwrap();
    let yaml = "after: [{id: 1}]
defaults: {command: [x], deadlineSeconds: 5}
tasks: [{name: list}, {name: each, itemsFrom: list}]";
    fixture.submit_yaml(yaml).unwrap();
    fixture.wait(6000);
    fixture.exit(0, "");
    let items = Exit {
        output: "a\nb".into(),
        ..exited(0)
    };
    fixture.end(1, items);
    fixture.take_over(0);
    for (millis, stopping) in [(4999, Value::Null), (1, "DeadlineExceeded".into())] {
        fixture.wait(millis);
        for id in [job, 5, 6] {
            assert_fields(
                &fixture.job(id),
                json!({ "submittedAt": time(0), "state": "Running", "stopping": stopping }),
            );
        }
    }
}

#[test]
fn a_rerun_gets_a_new_deadline_after_a_wait() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    let mut spec = after(1, "always");
    spec["deadlineSeconds"] = 5.into();
    fixture.submit(spec).unwrap();
    fixture.exit(0, "");
    fixture.exit(1, "");
    fixture.wait(60_000);
    fixture.change(2, Verb::Rerun).unwrap();
    assert_fields(
        &fixture.job(2),
        json!({ "state": "Running", "stopping": null }),
    );
}
