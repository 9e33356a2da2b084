//! The explanations that depend on a job's state, its dependencies or recent run times.

use super::*;

impl Fixture {
    fn why(&mut self, id: u64) -> Value {
        self.call(Request::ExplainJob(id)).unwrap()
    }
}

#[test]
fn backoff_and_suspension_are_explained() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({ "retries": 1 })).unwrap();
    assert_eq!(fixture.why(id)["blockedBy"], Value::Null);
    fixture.exit(3, "");
    assert_fields(
        &fixture.why(id),
        json!({ "blockedBy": "backoff", "expectedStart": time(1) }),
    );
    fixture.change(id, Verb::Suspend).unwrap();
    assert_fields(
        &fixture.why(id),
        json!({ "blockedBy": "suspended", "expectedStart": null }),
    );
}

#[test]
fn an_estimate_prefers_the_jobs_timeout_then_recent_successes_then_the_default_timeout() {
    for (timeout, runs, default, start) in [
        (None, &[][..], None, None),
        (None, &[], Some(100), Some(100)),
        (None, &[(8, 0), (16, 0), (1, 1)], Some(100), Some(25 + 9)),
        (Some(50), &[(8, 0)], Some(100), Some(8 + 50)),
    ] {
        let mut fixture = Fixture::with(json!({ "maxTimeoutSeconds": default }));
        for &(seconds, code) in runs {
            fixture.submit(json!({})).unwrap();
            fixture.wait(seconds * 1000);
            fixture.exit(code, "");
        }
        fixture
            .submit(json!({ "replicas": 8, "timeoutSeconds": timeout }))
            .unwrap();
        let id = fixture.submit(json!({})).unwrap();
        assert_fields(
            &fixture.why(id),
            json!({ "blockedBy": "capacity", "position": 1, "expectedStart": start.map(time) }),
        );
    }
}

#[test]
fn a_task_is_expected_after_its_last_running_dependency() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "a" },
        { "name": "b", "items": [1, 2], "timeoutSeconds": 30 },
        { "name": "c", "timeoutSeconds": 20 },
        { "name": "d", "dependsOn": ["a", "b", "c"] },
        { "name": "e", "dependsOn": ["d"] },
    ]);
    let id = fixture.workflow(None, tasks).unwrap();
    fixture.exit(0, "");
    fixture.exit(0, "");
    assert_fields(
        &fixture.why(id + 5),
        json!({ "blockedBy": "dependency", "message": "it waits for b (Running), c (Running)", "expectedStart": time(30) }),
    );
    assert_eq!(fixture.why(id + 6)["expectedStart"], Value::Null);
}

#[test]
fn the_jobs_of_a_removed_queue_wait_until_it_is_restored() {
    let mut fixture = Fixture::new();
    let [_, id] = [(); 2].map(|()| {
        fixture
            .submit(json!({ "resources": { "cpu": 8 } }))
            .unwrap()
    });
    fixture.state.set_policy(policy(
        json!({ "tenants": [{ "name": "a", "queues": [{ "name": "x" }] }] }),
    ));
    fixture.exit(0, "");
    assert_fields(
        &fixture.why(id),
        json!({ "blockedBy": "queue", "expectedStart": null }),
    );
    fixture.state.set_policy(policy(json!({})));
    assert_fields(
        &fixture.why(id),
        json!({ "state": "Pending", "blockedBy": null, "expectedStart": time(0) }),
    );
    assert_eq!(fixture.job(id)["state"], "Running");
}
