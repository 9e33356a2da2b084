//! How attempts end, and what users may do to a job in each state.

use super::*;

#[test]
fn a_retry_starts_clean_and_keeps_the_past_attempt() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({ "retries": 1 })).unwrap();
    fixture.wait(2000);
    fixture.checkpoint(0, "half");
    fixture.exit(3, "partial");
    fixture.wait(1000);
    assert_fields(
        &fixture.job(id),
        json!({
            "state": "Running", "nodes": ["w-0"], "startedAt": time(3), "finishedAt": null,
            "exitCode": null, "message": "", "output": "", "checkpoint": "half", "item": null,
            "pastAttempts": [{
                "attempt": 1, "node": "w-0", "startedAt": time(0), "finishedAt": time(2),
                "outcome": "Failed", "message": "it exited with code 3",
            }],
        }),
    );
}

#[test]
fn backoff_doubles_up_to_ten_minutes_and_ten_attempts_are_listed() {
    for (exit, retries, first) in [(exited(1), 11, 1000), (Exit::interrupted("gone"), 0, 100)] {
        let mut fixture = Fixture::with(json!({ "maxLostAttempts": 12 }));
        let id = fixture.submit(json!({ "retries": retries })).unwrap();
        for earlier in 0..11 {
            fixture.end(0, exit.clone());
            fixture.wait(Millis::min(first << earlier, 600_000) - 1);
            assert_eq!(fixture.running(), []);
            fixture.wait(1);
        }
        assert_eq!(
            column(&fixture.job(id)["pastAttempts"], "attempt"),
            Value::from_iter(2..=11)
        );
    }
}

#[test]
fn outputs_and_checkpoints_must_fit_into_a_variable() {
    for (value, is_valid) in [
        ("x".repeat(4096), true),
        ("x".repeat(4097), false),
        ("\0".into(), false),
    ] {
        let mut fixture = Fixture::new();
        let ids = [(); 2].map(|()| fixture.submit(json!({})).unwrap());
        fixture.exit(0, &value);
        fixture.checkpoint(0, &value);
        fixture.exit(0, "");
        for (id, field) in ids.into_iter().zip(["output", "checkpoint"]) {
            let job = fixture.job(id);
            assert_eq!(job["state"], if is_valid { "Succeeded" } else { "Failed" });
            assert_eq!(job[field] == value, is_valid);
            assert_eq!(job["message"].as_str().unwrap().contains(field), !is_valid);
        }
    }
}

#[test]
fn a_gang_has_the_results_of_rank_0_and_the_code_of_its_first_failure() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({ "replicas": 3 })).unwrap();
    fixture.checkpoint(0, "first");
    fixture.checkpoint(1, "second");
    fixture.exit(0, "first");
    assert_eq!(fixture.job(id)["stopping"], Value::Null);
    fixture.exit(7, "second");
    assert_eq!(fixture.job(id)["stopping"], "Failed");
    fixture.exit(143, "third");
    assert_fields(
        &fixture.job(id),
        json!({ "exitCode": 7, "message": "it exited with code 7", "output": "first", "checkpoint": "first" }),
    );
}

#[test]
fn a_workers_error_is_shortened_and_safe_to_print() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({})).unwrap();
    fixture.end(0, Exit::failed(format!("\x1b{}", "é".repeat(300))));
    assert_eq!(fixture.job(id)["message"], format!(" {}", "é".repeat(255)));
}

#[test]
fn the_first_reason_to_stop_stands_unless_a_later_one_ends_the_job() {
    for (before, verb, after, code, state, message) in [
        (0, Verb::Suspend, 1000, 143, "Suspended", "it was suspended"),
        (
            1000,
            Verb::Suspend,
            0,
            143,
            "Failed",
            "it ran past its timeoutSeconds",
        ),
        (
            1000,
            Verb::Cancel,
            1000,
            143,
            "Cancelled",
            "it was cancelled",
        ),
        (2000, Verb::Cancel, 0, 143, "Failed", "its deadline passed"),
        (0, Verb::Cancel, 0, 0, "Succeeded", ""),
    ] {
        let mut fixture = Fixture::new();
        let id = fixture
            .submit(json!({ "timeoutSeconds": 1, "deadlineSeconds": 2 }))
            .unwrap();
        fixture.wait(before);
        fixture.change(id, verb).unwrap();
        fixture.wait(after);
        fixture.exit(code, "");
        assert_fields(
            &fixture.job(id),
            json!({ "state": state, "message": message }),
        );
    }
}

#[test]
fn each_state_allows_only_some_verbs() {
    use Verb::{Cancel, Rerun, Resume, Suspend};
    for (state, code, allowed) in [
        ("Running", None, &[Cancel, Suspend, Resume][..]),
        ("Succeeded", Some(0), &[]),
        ("Failed", Some(1), &[Rerun]),
        ("Cancelled", Some(143), &[Cancel, Rerun]),
    ] {
        for verb in [Cancel, Suspend, Resume, Rerun] {
            let mut fixture = Fixture::new();
            fixture.submit(json!({})).unwrap();
            fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
            let job: fn(Verb) -> Request = |verb| Request::ChangeJob(1, verb);
            let objects = [
                ("job 1", job),
                ("workflow 2", |verb| Request::ChangeWorkflow(2, verb)),
            ];
            for (_, change) in objects {
                if state == "Cancelled" {
                    fixture.call(change(Cancel)).unwrap();
                }
                if let Some(code) = code {
                    fixture.exit(code, "");
                }
            }
            for (object, change) in objects {
                let conflict =
                    Error::Conflict(format!("cannot {verb} {object}: its state is {state}"));
                assert_eq!(
                    fixture.call(change(verb)).err(),
                    (!allowed.contains(&verb)).then_some(conflict)
                );
            }
        }
    }
}

#[test]
fn a_rerun_gets_new_retries_and_a_new_deadline() {
    let mut fixture = Fixture::new();
    let id = fixture
        .submit(json!({ "retries": 1, "backoffSeconds": 9, "deadlineSeconds": 5 }))
        .unwrap();
    fixture.exit(1, "old");
    fixture.change(id, Verb::Suspend).unwrap();
    fixture.wait(5000);
    assert_fields(
        &fixture.change(id, Verb::Rerun).unwrap(),
        json!({ "state": "Pending", "finishedAt": null, "exitCode": null, "message": "", "output": "" }),
    );
    fixture.change(id, Verb::Resume).unwrap();
    assert_eq!(fixture.job(id)["stopping"], Value::Null);
    fixture.exit(1, "");
    fixture.wait(4999);
    assert_eq!(fixture.job(id)["state"], "Pending");
    fixture.wait(1);
    assert_fields(
        &fixture.job(id),
        json!({ "state": "Failed", "finishedAt": time(10) }),
    );
}

#[test]
fn a_victim_learns_only_its_own_tenants_job_ids_and_is_then_safe_for_twice_as_long() {
    for (name, message) in [
        ("a", "it was preempted by job 2"),
        (
            "b",
            "it was preempted, because another tenant reclaimed its share",
        ),
    ] {
        let mut fixture = Fixture::new();
        let id = fixture
            .submit(json!({ "resources": { "cpu": 8 } }))
            .unwrap();
        for min_run in [30_000, 60_000] {
            fixture
                .call_as(
                    &tenant(name),
                    submission(json!({ "priorityClass": "high" })),
                )
                .unwrap();
            fixture.wait(min_run - 1);
            assert_eq!(fixture.job(id)["stopping"], Value::Null);
            fixture.wait(1);
            fixture.exit(143, "");
            assert_eq!(fixture.job(id)["state"], "Pending");
            fixture.exit(0, "");
        }
        assert_fields(
            &fixture.job(id)["pastAttempts"][0],
            json!({ "outcome": "Preempted", "message": message }),
        );
    }
}
