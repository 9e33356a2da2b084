//! Items that follow those of another task, and fan-outs that fail fast.

use super::*;

impl Fixture {
    /// The task and the item of each running job.
    fn running_steps(&self) -> String {
        let jobs = self
            .running()
            .into_iter()
            .map(|(id, _)| self.state.job(id.job));
        Vec::from_iter(jobs.map(|job| job.spec.name.clone() + job.item().unwrap_or(""))).join(" ")
    }

    fn end_step(&mut self, step: &str, code: i32) -> BTreeMap<String, String> {
        let steps = self.running_steps();
        let index = steps.split(' ').position(|it| it == step).expect(&steps);
        let env = self.running().remove(index).1.env;
        self.end(
            index,
            Exit {
                output: step.into(),
                ..exited(code)
            },
        );
        env
    }
}

fn chain(tolerated: usize) -> Fixture {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "list" },
        { "name": "a", "itemsFrom": "list", "toleratedFailures": tolerated },
        { "name": "b", "follows": "a" },
        { "name": "c", "follows": "b" },
        { "name": "merge", "dependsOn": ["c"] },
    ]);
    fixture.workflow(None, tasks).unwrap();
    fixture.exit(0, "1\n2\n3");
    fixture
}

#[test]
fn an_item_runs_ahead_of_the_others_and_a_rerun_repeats_only_its_chain() {
    let mut fixture = chain(0);
    for item in ["3", "1"] {
        fixture.end_step(&format!("a{item}"), 0);
        assert_eq!(
            fixture.end_step(&format!("b{item}"), 0)["QUORATE_INPUT_A"],
            format!("a{item}")
        );
        fixture.end_step(&format!("c{item}"), 0);
    }
    fixture.end_step("a2", 1);
    assert_eq!(
        fixture.task_states(1),
        "Succeeded Failed UpstreamFailed UpstreamFailed UpstreamFailed Failed"
    );
    fixture.change_workflow(1, Verb::Rerun);
    for step in ["a2", "b2", "c2"] {
        assert_eq!(fixture.running_steps(), step);
        fixture.end_step(step, 0);
    }
    assert_eq!(
        fixture.end_step("merge", 0)["QUORATE_INPUT_C"],
        "c1\nc2\nc3"
    );
}

#[test]
fn the_end_of_a_chain_runs_only_if_the_failures_at_its_start_are_tolerated() {
    for (tolerated, running) in [(1, ""), (2, "merge")] {
        let mut fixture = chain(tolerated);
        for (step, code) in [("a1", 1), ("a2", 1), ("a3", 0), ("b3", 0), ("c3", 0)] {
            fixture.end_step(step, code);
        }
        assert_eq!(fixture.running_steps(), running);
    }
}

#[test]
fn fail_fast_cancels_the_rest_at_the_first_excess_failure() {
    let mut fixture = Fixture::new();
    let tasks = json!([{
        "name": "a", "items": [1, 2, 3, 4, 5], "parallelism": 2,
        "toleratedFailures": 1, "failFast": true,
    }]);
    fixture.workflow(None, tasks).unwrap();
    fixture.end_step("a1", 1);
    fixture.end_step("a2", 1);
    assert_eq!(fixture.job(4)["stopping"], "Cancelled");
    fixture.end_step("a3", 143);
    assert_fields(
        &fixture.call(Request::GetWorkflow(1)).unwrap(),
        json!({ "state": "Failed", "jobCounts": { "Failed": 2, "Cancelled": 3 } }),
    );
}

#[test]
fn settings_that_cannot_work_are_refused() {
    for (mut task, field) in [
        (json!({ "follows": "single" }), "tasks[t].follows"),
        (json!({ "follows": "absent" }), "tasks[t].follows"),
        (
            json!({ "follows": "wide", "items": [1] }),
            "tasks[t].follows",
        ),
        (json!({ "follows": "wide" }), "tasks"),
        (json!({ "failFast": true }), "tasks[t].failFast"),
        (json!({ "after": [{ "id": 1 }] }), "tasks[t].after"),
    ] {
        task["name"] = "t".into();
        let tasks =
            json!([{ "name": "single" }, task, { "name": "wide", "items": vec![0; 25_000] }]);
        assert_eq!(
            invalid_field(Fixture::new().workflow(None, tasks)).unwrap(),
            field
        );
    }
}

/// Ends or cancels random jobs until none runs. No job may overlap with what it waits for.
fn run_randomly(fixture: &mut Fixture, rng: &mut fastrand::Rng) {
    while !fixture.running().is_empty() {
        let steps = fixture.running_steps();
        assert!(steps == "end" || !steps.contains("end"), "{steps}");
        assert!(
            !(steps.contains("other") && steps.contains(['b', 'c'])),
            "{steps}"
        );
        assert!(
            ['1', '2', '3']
                .iter()
                .all(|it| steps.matches(*it).count() < 2),
            "{steps}"
        );
        if rng.u8(..6) == 0 {
            let id = *rng.choice(fixture.state.rows.jobs.keys()).unwrap();
            _ = fixture.change(id, Verb::Cancel);
        } else {
            let output = rng.choice(["", "1", "1\n2\n3", "1\n2\n3"]).unwrap().into();
            let exit = Exit {
                output,
                ..exited(i32::from(rng.u8(..5) == 0))
            };
            fixture.end(rng.usize(..fixture.running().len()), exit);
        }
    }
}

#[test]
fn random_failures_cancellations_and_reruns_keep_chains_in_order_and_finish() {
    for seed in 0..100 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut tasks = json!([
            { "name": "a", "itemsFrom": "list" },
            { "name": "b", "follows": "a", "dependsOn": ["other"] },
            { "name": "c", "follows": "b" },
            { "name": "list" },
            { "name": "other" },
            { "name": "end", "dependsOn": ["c"], "when": "always" },
        ]);
        for task in tasks.as_array_mut().unwrap().iter_mut().take(3) {
            task["when"] = json!(rng.choice(["succeeded", "succeeded", "always", "failed"]));
            task["failFast"] = rng.bool().into();
            task["toleratedFailures"] = rng.u8(..2).into();
            task["parallelism"] = rng.u8(1..4).into();
        }
        let mut fixture = Fixture::new();
        fixture.workflow(None, tasks).unwrap();
        for _ in 0..3 {
            run_randomly(&mut fixture, &mut rng);
            assert!(
                fixture.state.rows.workflows[&1].finished_at.is_some(),
                "seed {seed}"
            );
            let from = rng.choice(["list", "other", "a", "b", "end"]).unwrap();
            if rng.bool()
                || fixture
                    .call(Request::ChangeWorkflow(1, Verb::Rerun))
                    .is_err()
            {
                fixture
                    .call(Request::RerunWorkflowFrom(1, from.into()))
                    .unwrap();
            }
        }
    }
}
