//! Conditions, fan-outs, and changes to running workflows.

use super::*;

impl Fixture {
    fn change_workflow(&mut self, id: u64, verb: Verb) {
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
fn added_tasks_need_new_names_and_cannot_rename_the_workflow() {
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
        ("w", "a", Some("tasks[0].name")),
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
fn a_task_takes_64_kib_of_inputs_including_line_ends() {
    for (last, state) in [(4095, "Running"), (4096, "Failed")] {
        let mut fixture = Fixture::new();
        let tasks =
            json!([{ "name": "a", "items": vec![0; 17] }, { "name": "b", "dependsOn": ["a"] }]);
        let id = fixture.workflow(None, tasks).unwrap();
        for length in [0, last].into_iter().chain([4095; 15]) {
            fixture.exit(0, &"x".repeat(length));
        }
        assert_eq!(fixture.job(id + 18)["state"], state);
    }
}

#[test]
fn a_rerun_lists_items_again_and_drops_the_checkpoints_downstream() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a" },
        { "name": "b", "itemsFrom": "a", "when": "always" },
        { "name": "c", "dependsOn": ["b"], "items": ["p", "q"] },
    ]);
    let id = fixture.workflow(None, tasks).unwrap();
    for code in [1, 0, 0, 0, 0] {
        fixture.checkpoint(0, "token");
        fixture.exit(code, "x\ny");
    }
    fixture.change_workflow(id, Verb::Rerun);
    assert_eq!(fixture.exit(0, "z")["QUORATE_CHECKPOINT"], "token");
    for item in ["z", "p", "q"] {
        let env = fixture.exit(0, "");
        assert_eq!(
            (&*env["QUORATE_ITEM"], env.get("QUORATE_CHECKPOINT")),
            (item, None)
        );
    }
    assert_fields(
        &fixture.call(Request::GetWorkflow(id)).unwrap(),
        json!({ "state": "Succeeded", "jobCounts": { "Succeeded": 4 }, "finishedAt": time(0) }),
    );
}
