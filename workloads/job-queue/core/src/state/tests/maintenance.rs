//! Broken workers, cordons, drains and rollouts.

use super::*;
use crate::api::NodeVerb;

fn with_workers(count: u32) -> Fixture {
    let pools = json!([{ "name": "w", "minReplicas": count, "maxReplicas": count, "capacity": { "cpu": 8 } }]);
    let mut fixture = Fixture::with(json!({ "workerPools": pools, "maxLostAttempts": 2 }));
    for ordinal in 0..count {
        fixture
            .state
            .sync_worker(SyncRequest {
                ordinal,
                ..sync_request(1, Vec::new())
            })
            .unwrap();
    }
    fixture
}

fn change(
    fixture: &mut Fixture,
    name: &str,
    verb: NodeVerb,
    timeout: Option<u64>,
) -> Result<Value> {
    fixture.call_as(
        &Caller::Admin(None),
        Request::ChangeNode(name.into(), verb, timeout),
    )
}

fn roll(fixture: &mut Fixture, outdated: &[&str], draining: &[&str]) {
    let rollout = json!({ "id": "r1", "outdated": outdated, "draining": draining });
    fixture.state.set_rollout(from_value(rollout).unwrap());
    fixture.wait(0);
}

#[test]
fn a_retry_prefers_another_node() {
    for exit in [exited(1), Exit::interrupted("no scratch folder")] {
        let mut fixture = with_workers(2);
        let id = fixture.submit(json!({ "retries": 1 })).unwrap();
        fixture.end(0, exit);
        fixture.state.audit_indexes();
        fixture.wait(1000);
        assert_eq!(fixture.job(id)["nodes"], json!(["w-1"]));
    }
}

#[test]
fn a_gang_avoids_the_node_of_the_rank_that_failed() {
    let mut fixture = with_workers(3);
    let id = fixture
        .submit(json!({ "replicas": 2, "antiAffinity": "g" }))
        .unwrap();
    fixture.state.expire_worker("w-1");
    fixture.sync(|it| it.ordinal = 1).unwrap();
    fixture.exit(143, "");
    fixture.wait(100);
    assert_eq!(fixture.job(id)["nodes"], json!(["w-0", "w-2"]));
}

#[test]
fn lost_attempts_are_capped_and_one_job_takes_out_no_worker() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({})).unwrap();
    for _ in 0..10 {
        fixture.end(0, Exit::interrupted("gone"));
        assert_eq!(fixture.nodes("state"), json!(["Ready"]));
        fixture.wait(60_000);
    }
    let message = "10 attempts were lost (scheduling.maxLostAttempts); the last: gone";
    assert_fields(
        &fixture.job(id),
        json!({ "state": "Failed", "message": message }),
    );
}

#[test]
fn jobs_that_are_lost_together_are_retried_apart() {
    for max_lost_attempts in [2, 10] {
        let mut fixture = Fixture::with(json!({ "maxLostAttempts": max_lost_attempts }));
        let [culprit, bystander] = [(); 2].map(|()| fixture.submit(json!({})).unwrap());
        let mut has_waited = false;
        while fixture.job(culprit)["state"] != "Failed" {
            if fixture.running().iter().any(|(id, _)| id.job == culprit) {
                let explained = fixture.call(Request::ExplainJob(bystander)).unwrap();
                has_waited |= explained["message"]
                    .to_string()
                    .contains("has lost attempts");
                fixture.state.expire_worker("w-0");
                fixture.sync(|_| {}).unwrap();
            } else {
                fixture.exit(0, "");
            }
            fixture.wait(60_000);
        }
        assert!(has_waited);
        assert_ne!(fixture.job(bystander)["state"], "Failed");
    }
}

#[test]
fn a_worker_gets_no_jobs_while_it_reports_a_problem() {
    let mut fixture = Fixture::new();
    fixture
        .sync(|it| it.problem = "disk\x1bfull".into())
        .unwrap();
    fixture.submit(json!({})).unwrap();
    assert_fields(
        &fixture.items(Request::ListNodes)[0],
        json!({ "state": "Unhealthy", "message": "disk full", "runningJobs": 0 }),
    );
    let report = fixture.state.report(0);
    assert!(report.worker_statuses["w-0"].problem.is_some());
    assert_eq!(report.needed_workers["w"], 2);
    fixture.sync(|_| {}).unwrap();
    fixture.wait(0);
    assert_eq!(fixture.running().len(), 1);
}

#[test]
fn a_worker_that_keeps_losing_jobs_is_quarantined_for_longer_each_time() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.submit(json!({})).unwrap();
    }
    for quarantine in [30_000, 60_000] {
        for _ in 0..3 {
            fixture.end(0, Exit::interrupted("broken"));
        }
        fixture.wait(quarantine - 1);
        assert_eq!(
            fixture.nodes("message"),
            json!(["it lost 3 jobs in a row: broken"])
        );
        assert_eq!(fixture.running(), []);
        fixture.wait(1);
    }
    assert_eq!(fixture.running().len(), 3);
}

#[test]
fn a_cordon_outlasts_the_worker_and_the_leader() {
    let mut fixture = with_workers(1);
    change(&mut fixture, "w-0", NodeVerb::Cordon, None).unwrap();
    fixture.state.expire_worker("w-0");
    assert_eq!(fixture.nodes("state"), json!(["Cordoned"]));
    fixture.take_over(0);
    fixture.sync(|_| {}).unwrap();
    fixture.submit(json!({})).unwrap();
    assert_eq!(fixture.running(), []);
    change(&mut fixture, "w-0", NodeVerb::Uncordon, None).unwrap();
    assert_eq!(fixture.running().len(), 1);
    assert_eq!(
        column(&fixture.records(Journal::Audit), "action"),
        json!(["cordon", "submit", "uncordon"])
    );
}

#[test]
fn only_the_administrator_changes_a_node_and_only_a_worker() {
    let mut fixture = Fixture::new();
    let request = Request::ChangeNode("w-0".into(), NodeVerb::Drain, None);
    assert!(matches!(fixture.call(request), Err(Error::Forbidden(_))));
    for (name, timeout, error) in [
        ("w-2", None, "does not exist"),
        ("w-00", None, "does not exist"),
        ("node/n", None, "use kubectl drain"),
        ("w-0", Some(u64::MAX), "must be at most"),
    ] {
        let message = change(&mut fixture, name, NodeVerb::Drain, timeout)
            .unwrap_err()
            .to_string();
        assert!(message.contains(error), "{message}");
    }
}

#[test]
fn a_drain_requeues_jobs_at_its_deadline_and_does_not_count_as_a_loss() {
    let mut fixture = with_workers(1);
    let id = fixture.submit(json!({})).unwrap();
    for _ in 0..3 {
        change(&mut fixture, "w-0", NodeVerb::Drain, Some(5)).unwrap();
        fixture.wait(4999);
        let node = change(&mut fixture, "w-0", NodeVerb::Drain, None).unwrap();
        assert_eq!(node["state"], "Draining");
        assert_eq!(fixture.job(id)["stopping"], Value::Null);
        fixture.wait(1);
        fixture.exit(143, "");
        assert_eq!(fixture.nodes("state"), json!(["Drained"]));
        change(&mut fixture, "w-0", NodeVerb::Uncordon, None).unwrap();
    }
    assert_fields(
        &fixture.job(id),
        json!({ "state": "Running", "attempt": 4 }),
    );
}

#[test]
fn a_job_that_a_rollout_interrupted_waits_for_an_upgraded_worker() {
    let mut fixture = with_workers(2);
    let id = fixture.submit(json!({})).unwrap();
    roll(&mut fixture, &["w-0", "w-1"], &["w-0"]);
    assert_eq!(fixture.nodes("state"), json!(["Draining", "Ready"]));
    fixture.end(0, Exit::interrupted("the worker shut down"));
    fixture.take_over(1000);
    roll(&mut fixture, &["w-0", "w-1"], &["w-0"]);
    fixture.state.audit_indexes();
    assert_eq!(fixture.job(id)["state"], "Pending");
    roll(&mut fixture, &["w-1"], &[]);
    assert_eq!(
        fixture.state.report(0).worker_statuses["w-0"].interrupted_job,
        Some(id)
    );
}

#[test]
fn jobs_prefer_upgraded_workers_and_an_abandoned_rollout_stops_draining() {
    let mut fixture = with_workers(3);
    roll(&mut fixture, &["w-0", "w-1"], &["w-1"]);
    let id = fixture.submit(json!({})).unwrap();
    assert_eq!(fixture.job(id)["nodes"], json!(["w-2"]));
    fixture.wait(WorkerRollout::DRAIN_TTL_MS);
    assert_eq!(fixture.nodes("state"), json!(["Ready", "Ready", "Ready"]));
}
