//! Conditions, fan-outs, and changes to running workflows.

use super::*;

impl Fixture {
    pub(super) fn submit_yaml(&mut self, yaml: &str) -> Result<Value> {
        let spec = from_value(crate::yaml::read(yaml).unwrap()).unwrap();
        self.call(Request::SubmitWorkflow(spec, None))
    }

    pub(super) fn change_workflow(&mut self, id: u64, verb: Verb) {
        self.call(Request::ChangeWorkflow(id, verb)).unwrap();
    }
}

#[test]
fn conditions_pass_failures_and_skips_downstream() {
    for (code, states) in [
        (0, "Succeeded Running Skipped Skipped Running Running"),
        (1, "Failed UpstreamFailed Running Waiting Running Running"),
    ] {
        let mut fixture = Fixture::new();
        let tasks = json!([
            { "name": "a" },
            { "name": "b", "dependsOn": ["a"] },
            { "name": "c", "dependsOn": ["a"], "when": "failed" },
            { "name": "d", "dependsOn": ["c"] },
            { "name": "e", "dependsOn": ["a"], "when": "always" },
        ]);
        let id = fixture.workflow(None, tasks).unwrap();
        assert_eq!(
            fixture.exit(code, "")["QUORATE_WORKFLOW_ID"],
            id.to_string()
        );
        assert_eq!(fixture.task_states(id), states);
    }
}

#[test]
fn a_finished_or_cancelled_workflow_takes_no_tasks() {
    let mut fixture = Fixture::new();
    let ids = [(); 2].map(|()| fixture.workflow(None, json!([{ "name": "a" }])).unwrap());
    fixture.exit(0, "");
    fixture.change_workflow(ids[1], Verb::Cancel);
    for id in ids {
        let message = format!("workflow {id} has ended, so it takes no more tasks");
        assert_eq!(
            fixture.workflow(Some(id), json!([{ "name": "b" }])),
            Err(Error::Conflict(message))
        );
    }
}

#[test]
fn added_tasks_cannot_rename_the_workflow() {
    let mut fixture = Fixture::new();
    let spec = |name, task| {
        from_value(json!({ "name": name, "tasks": [{ "name": task, "command": ["true"] }] }))
            .unwrap()
    };
    fixture
        .call(Request::SubmitWorkflow(spec("w", "a"), None))
        .unwrap();
    for (name, task, field) in [
        ("w", "b", None),
        ("", "c", None),
        ("v", "d", Some("name")),
        ("w", "a", None),
    ] {
        let result = fixture.call(Request::AddTasks(1, spec(name, task)));
        assert_eq!(invalid_field(result).as_deref(), field);
    }
}

#[test]
fn a_suspension_covers_tasks_that_are_added_during_it() {
    let mut fixture = Fixture::new();
    let id = fixture.workflow(None, json!([{ "name": "a" }])).unwrap();
    fixture.change_workflow(id, Verb::Suspend);
    fixture.exit(143, "");
    fixture
        .workflow(Some(id), json!([{ "name": "b" }]))
        .unwrap();
    assert_eq!(fixture.task_states(id), "Suspended Suspended Suspended");
    fixture.change_workflow(id, Verb::Resume);
    assert_eq!(fixture.task_states(id), "Running Running Running");
}

#[test]
fn cancelling_a_task_fails_its_dependents_and_cancelling_the_workflow_cancels_them() {
    for (cancel, states) in [
        (
            Request::ChangeJob(3, Verb::Cancel),
            "Failed Cancelled UpstreamFailed Running Running",
        ),
        (
            Request::ChangeWorkflow(1, Verb::Cancel),
            "Cancelled Cancelled Cancelled Cancelled Cancelled",
        ),
    ] {
        let mut fixture = Fixture::new();
        let tasks = json!([
            { "name": "a" },
            { "name": "b", "dependsOn": ["a"] },
            { "name": "c", "dependsOn": ["b"] },
            { "name": "d", "dependsOn": ["b"], "when": "always" },
        ]);
        fixture.workflow(None, tasks).unwrap();
        fixture.call(cancel).unwrap();
        fixture.exit(143, "");
        assert_eq!(fixture.task_states(1), states);
        assert_eq!(
            fixture.change(3, Verb::Rerun).unwrap_err().to_string(),
            "cannot rerun job 3: it is a task; rerun its workflow"
        );
    }
}

#[test]
fn a_fan_out_skips_empty_lines_and_respects_max_jobs() {
    for (output, counts) in [
        ("\n", json!({ "Succeeded": 1 })),
        ("x\n\ny\n", json!({ "Running": 2 })),
        ("x\ny\nz", json!({ "Failed": 1 })),
    ] {
        let mut fixture = Fixture::with(json!({ "maxJobs": 3 }));
        let id = fixture
            .workflow(
                None,
                json!([{ "name": "a" }, { "name": "b", "itemsFrom": "a" }]),
            )
            .unwrap();
        fixture.exit(0, output);
        assert_eq!(
            fixture.call(Request::GetWorkflow(id)).unwrap()["tasks"][1]["jobCounts"],
            counts
        );
    }
}

#[test]
fn a_rerun_lists_items_again_and_drops_the_checkpoints_downstream() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a" },
        { "name": "list", "dependsOn": ["a"], "when": "always" },
        { "name": "b", "itemsFrom": "list" },
        { "name": "c", "dependsOn": ["b"], "items": ["p", "q"] },
    ]);
    let id = fixture.workflow(None, tasks).unwrap();
    for code in [1, 0, 0, 0, 0, 0] {
        fixture.checkpoint(0, "token");
        fixture.exit(code, "x\ny");
    }
    fixture.change_workflow(id, Verb::Rerun);
    assert_eq!(fixture.exit(0, "")["QUORATE_CHECKPOINT"], "token");
    fixture.exit(0, "z");
    for item in ["z", "p", "q"] {
        let env = fixture.exit(0, "");
        assert_eq!(
            (&*env["QUORATE_ITEM"], env.get("QUORATE_CHECKPOINT")),
            (item, None)
        );
    }
    assert_fields(
        &fixture.call(Request::GetWorkflow(id)).unwrap(),
        json!({ "state": "Succeeded", "jobCounts": { "Succeeded": 5 }, "finishedAt": time(0) }),
    );
}

#[test]
fn a_cleanup_behind_cancelled_tasks_waits_for_the_task_before_them() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a" },
        { "name": "b", "dependsOn": ["a"] },
        { "name": "c", "dependsOn": ["b"] },
        { "name": "d", "dependsOn": ["c"], "when": "always" },
    ]);
    fixture.workflow(None, tasks).unwrap();
    fixture.change(3, Verb::Cancel).unwrap();
    fixture.change(4, Verb::Cancel).unwrap();
    assert_eq!(
        fixture.call(Request::ExplainJob(5)).unwrap()["message"],
        "it waits for a (Running)"
    );
    fixture.exit(0, "");
    assert_eq!(
        fixture.task_states(1),
        "Succeeded Cancelled Cancelled Running Running"
    );
}

#[test]
fn adding_the_same_tasks_again_changes_nothing() {
    let mut fixture = Fixture::new();
    fixture.workflow(None, json!([{ "name": "a" }])).unwrap();
    let tasks = json!([
        { "name": "b", "items": ["x", "y"], "parallelism": 1 },
        { "name": "c", "itemsFrom": "a" },
    ]);
    fixture.workflow(Some(1), tasks.clone()).unwrap();
    fixture.exit(0, "p\nq");
    let before = fixture.state.rows.jobs.clone();
    fixture.workflow(Some(1), tasks.clone()).unwrap();
    for (field, value) in [
        ("items", json!(["x"])),
        ("retries", json!(1)),
        ("parallelism", json!(2)),
        ("dependsOn", json!(["a"])),
    ] {
        let mut tasks = tasks.clone();
        tasks[0][field] = value;
        assert_eq!(
            invalid_field(fixture.workflow(Some(1), tasks)).unwrap(),
            "tasks[0].name"
        );
    }
    assert_eq!(fixture.state.rows.jobs, before);
}

#[test]
fn parameters_and_defaults_reach_all_tasks_unless_overridden() {
    let mut fixture = Fixture::new();
    let yaml = "
        parameters: {run-date: 2027-01-01}
        defaults: {command: [x], retries: 3, env: {A: 1, B: 1}}
        tasks: [{name: a, retries: 0, env: {B: 2}}]";
    fixture.submit_yaml(yaml).unwrap();
    fixture.workflow(Some(1), json!([{ "name": "b" }])).unwrap();
    for b in ["2", "1"] {
        assert_fields(
            &json!(fixture.exit(1, "")),
            json!({ "A": "1", "B": b, "QUORATE_PARAM_RUN_DATE": "2027-01-01" }),
        );
    }
    assert_eq!(fixture.task_states(1), "Failed Pending Running");
}

#[test]
fn settings_are_validated() {
    for (workflow, task, field) in [
        ("parameters: {a-b: 1, A_B: 2}", "", "parameters"),
        ("parameters: {a b: 1}", "", "parameters[\"a b\"]"),
        ("defaults: {name: a}", "", "defaults.name"),
        ("defaults: {retry: 1}", "", "defaults.retry"),
        ("parallelism: 0", "", "parallelism"),
        ("", "parallelism: 2", "tasks[t].parallelism"),
        ("", "parallelism: 0, items: [a]", "tasks[t].parallelism"),
        ("", "toleratedFailures: 1", "tasks[t].toleratedFailures"),
        ("", "allowFailure: true, when: failed", "tasks[t].when"),
    ] {
        let mut fixture = Fixture::new();
        let yaml = format!("{workflow}\ntasks: [{{name: t, command: [x], {task}}}]");
        assert_eq!(invalid_field(fixture.submit_yaml(&yaml)).unwrap(), field);
    }
}

#[test]
fn an_allowed_failure_runs_the_fallback_and_the_workflow_succeeds() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a", "allowFailure": true },
        { "name": "fallback", "dependsOn": ["a"], "when": "failed" },
        { "name": "next", "dependsOn": ["a"] },
    ]);
    fixture.workflow(None, tasks).unwrap();
    for code in [1, 0, 0] {
        fixture.exit(code, "");
    }
    assert_eq!(
        fixture.task_states(1),
        "Failed Succeeded Succeeded Succeeded"
    );
    fixture.change_workflow(1, Verb::Rerun);
    fixture.change(2, Verb::Cancel).unwrap();
    fixture.exit(143, "");
    fixture.exit(0, "");
    assert_eq!(
        fixture.task_states(1),
        "Cancelled Succeeded UpstreamFailed Failed"
    );
}

#[test]
fn a_rerun_from_a_task_keeps_the_results_before_it() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a", "allowFailure": true },
        { "name": "list", "dependsOn": ["a"] },
        { "name": "b", "itemsFrom": "list" },
        { "name": "c", "dependsOn": ["b"] },
    ]);
    fixture.workflow(None, tasks).unwrap();
    let rerun = |from: &str| Request::RerunWorkflowFrom(1, from.into());
    for code in [1, 0, 0, 0, 0] {
        assert!(matches!(fixture.call(rerun("b")), Err(Error::Conflict(_))));
        fixture.exit(code, "x\ny");
    }
    assert_eq!(invalid_field(fixture.call(rerun("z"))).unwrap(), "from");
    fixture.call(rerun("b")).unwrap();
    assert_eq!(
        fixture.task_states(1),
        "Failed Succeeded Running Waiting Running"
    );
    assert_eq!(fixture.exit(0, "p")["QUORATE_ITEM_INDEX"], "0");
    assert_eq!(fixture.exit(0, "q")["QUORATE_ITEM_INDEX"], "1");
    assert_eq!(fixture.exit(0, "")["QUORATE_INPUT_B"], "p\nq");
}

#[test]
fn a_task_that_ends_without_an_attempt_in_a_rerun_keeps_no_files() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "first" },
        { "name": "list", "dependsOn": ["first"], "when": "always" },
        { "name": "each", "itemsFrom": "list", "outputs": ["*"] },
        { "name": "fallback", "dependsOn": ["first"], "when": "failed" },
    ]);
    fixture.workflow(None, tasks).unwrap();
    for (id, code) in [(2, 1), (3, 0), (4, 0), (5, 0)] {
        let files = json!([{ "attempt": 1, "rank": 0, "outputs": { "sha256": "0", "size": 1 } }]);
        fixture
            .state
            .update(id, |job| job.files = from_value(files).unwrap());
        fixture.exit(code, "x");
    }
    fixture.change_workflow(1, Verb::Rerun);
    fixture.exit(0, "");
    fixture.exit(0, "");
    assert_eq!(
        fixture.task_states(1),
        "Succeeded Succeeded Succeeded Skipped Succeeded"
    );
    assert_eq!(
        [2, 4, 5].map(|id| fixture.state.job(id).files.len()),
        [1, 0, 0]
    );
}
