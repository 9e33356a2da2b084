//! Dry runs of changes to a JobQueue.

use super::*;

fn kind() -> &'static dyn AnyKind {
    all().find(|kind| kind.names().kind == "JobQueue").unwrap()
}

fn report_workers(state: &mut InitialState, workers: &Value) {
    for response in state.observed.members.values_mut() {
        let status = response.status.as_mut().unwrap();
        status.kind_status.as_mut().unwrap()["workers"] = workers.clone();
    }
}

#[test]
fn a_plan_names_the_jobs_at_risk_and_passes_an_unhealthy_worker() {
    let (next, mut state) = upgraded(kind(), &[1, 2]);
    let workers = json!({
        "worker-0": { "problem": "its disk is full" },
        "worker-1": { "runningJobs": 4, "jobs": [3, 7] },
    });
    report_workers(&mut state, &workers);
    let result = of(kind(), next, state);
    let reasons: Vec<_> = result
        .actions
        .iter()
        .map(|action| &*action.reason)
        .collect();
    let expected = [
        "draining a-job-worker-1 for up to 3600 s; jobs at risk: 3, 7 and 2 more",
        "updating a-job-worker-1 to the new revision",
        "draining a-job-worker-0, which has no jobs",
        "updating a-job-worker-0 to the new revision",
        "workers left to restart: 0",
    ];
    assert!(
        reasons.windows(expected.len()).any(|it| it == expected),
        "{reasons:#?}"
    );
    assert!(result.final_state.is_ready, "{result:#?}");
}

#[test]
fn a_recent_oom_kill_of_a_busy_worker_is_reported_to_the_leader() {
    for (reason, age_seconds, is_reported) in [
        ("OOMKilled", 1, true),
        ("OOMKilled", 60, false),
        ("Error", 1, false),
    ] {
        let mut same = resource(kind(), &[1, 3], 1);
        let (status, mut state) = running(kind(), &[1, 3]);
        same["status"] = status;
        report_workers(&mut state, &json!({ "worker-1": { "runningJobs": 2 } }));
        let now = state.observed.members["a-job-0"].at;
        let at = now - std::time::Duration::from_secs(age_seconds);
        let end = json!({ "terminated": { "exitCode": 137, "reason": reason, "finishedAt": at } });
        let containers =
            json!([{ "name": "member", "ready": true, "restartCount": 1, "lastState": end }]);
        for name in ["a-job-worker-0", "a-job-worker-1"] {
            let status = state.observed.pods.get_mut(name).unwrap().status.as_mut();
            status.unwrap().container_statuses =
                serde_json::from_value(containers.clone()).unwrap();
        }
        let desired = kind().validate(&same, &env()).unwrap();
        let actions = format!("{:?}", desired.decide(&state.observed, now).actions);
        assert_eq!(actions.contains("oomKilled"), is_reported, "{actions}");
        assert_eq!(actions.contains("worker-1"), is_reported, "{actions}");
        assert!(!actions.contains("worker-0"), "{actions}");
    }
}

#[test]
fn workers_out_of_service_are_reported_while_the_resource_stays_ready() {
    let mut same = resource(kind(), &[1, 3], 1);
    let (status, mut state) = running(kind(), &[1, 3]);
    same["status"] = status;
    let workers = json!({ "worker-0": { "problem": "no disk" }, "worker-2": { "cordoned": true } });
    report_workers(&mut state, &workers);
    let now = state.observed.members["a-job-0"].at;
    let desired = kind().validate(&same, &env()).unwrap();
    let status = desired.decide(&state.observed, now).status.json();
    assert_eq!(status["readyWorkers"], "1/3");
    assert_eq!(status["workerPools"][0]["unhealthy"], json!(["worker-0"]));
    assert_eq!(status["workerPools"][0]["cordoned"], json!(["worker-2"]));
    let conditions = status["conditions"].as_array().unwrap();
    let condition = |type_: &str| conditions.iter().find(|it| it["type"] == type_).unwrap();
    assert_eq!(
        condition("Degraded")["message"],
        "worker-0 gets no jobs: no disk"
    );
    assert_eq!(condition("Ready")["status"], "True");
}

#[test]
fn an_unusable_capacity_that_already_runs_is_managed_with_a_warning() {
    let (mut next, state) = upgraded(kind(), &[1, 1]);
    let mut running: Value =
        serde_json::from_str(next["status"]["internal"]["stableSpec"].as_str().unwrap()).unwrap();
    let capacity = json!({ "cpu": 1, "memory": "512m" });
    next["spec"]["workerPools"][0]["capacity"] = capacity.clone();
    assert!(kind().validate(&next, &env()).is_err());

    running["workerPools"][0]["capacity"] = capacity;
    next["status"]["internal"]["stableSpec"] = running.to_string().into();
    let (status, _) = settled(kind(), next.clone(), state);
    assert!(
        status["internal"]["stableSpec"]
            .as_str()
            .unwrap()
            .contains("member:2")
    );
    let conditions = status["conditions"].as_array().unwrap();
    let condition = |type_: &str| conditions.iter().find(|it| it["type"] == type_).unwrap();
    assert_eq!(condition("Ready")["status"], "True");
    assert_eq!(condition("Degraded")["reason"], "UnusableAmount");

    next["status"] = status;
    assert!(kind().validate(&next, &env()).is_ok());
    next["spec"]["workerPools"][0]["capacity"]["memory"] = json!("256m");
    assert!(kind().validate(&next, &env()).is_err());
}

#[test]
fn each_of_several_tenants_gets_a_pool_with_only_its_own_token() {
    let mut queue = resource(kind(), &[1, 1], 1);
    queue["spec"].as_object_mut().unwrap().remove("workerPools");
    queue["spec"]["tenants"] = json!([{ "name": "blue" }, { "name": "red" }]);
    let (status, state) = settled(kind(), queue, InitialState::default());
    assert_eq!(status["readyWorkers"], "4/4");
    for (own, other) in [("blue", "red"), ("red", "blue")] {
        let pod = json!(state.observed.pods[&format!("a-job-{own}-0")]).to_string();
        assert!(pod.contains(&format!("pool-{own}")) && !pod.contains(&format!("pool-{other}")));
    }
}

#[test]
fn tenants_that_shared_a_pool_before_0_7_0_still_do_in_the_spec_that_runs() {
    let mut queue = resource(kind(), &[1, 1], 1);
    queue["spec"]["tenants"] = json!([{ "name": "blue" }, { "name": "red" }]);
    let error = kind().validate(&queue, &env()).err().unwrap();
    assert!(error.to_string().contains("`shared: true`"), "{error}");

    queue["spec"].as_object_mut().unwrap().remove("tls");
    kind().convert_recorded_spec(&mut queue["spec"]);
    assert_eq!(queue["spec"]["workerPools"][0]["shared"], true);
    assert!(kind().validate(&queue, &env()).is_ok());
}
