//! Tests of the deadline of waits, of pods that do not start, and of a voter that cannot reach its learner.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_wire::{BackupProgress, ConnectionError};
use serde_json::{Value, json};

use super::scenario::{Scenario, now};
use crate::{ErrorBudget, PodWarning};

const EXCEEDED: &str = "ProgressDeadlineExceeded";

fn stored<'s>(scenario: &'s Scenario, type_: &str) -> &'s Value {
    let conditions = scenario.resource["status"]["conditions"].as_array();
    let mut conditions = conditions.unwrap().iter();
    conditions.find(|it| it["type"] == type_).unwrap()
}

#[track_caller]
fn expect(scenario: &mut Scenario, seconds: u64, reason: &str) -> String {
    scenario.reconcile_after(seconds);
    let degraded = stored(scenario, "Degraded");
    assert_eq!(degraded["reason"], reason, "after {seconds} s: {degraded}");
    degraded["message"].as_str().unwrap().to_owned()
}

/// The founder leads alone, and its learner has received nothing.
fn joining() -> Scenario {
    let mut joining = Scenario::formed(3);
    joining.leave_configuration(2);
    joining.become_learner(1, "id-1", false);
    for ordinal in [1, 2] {
        joining.empty(ordinal, &format!("id-{ordinal}"));
        joining.serve(ordinal, false);
    }
    joining
}

fn cut_off(scenario: &mut Scenario, from: i32, to: &str) {
    let error = ConnectionError {
        address: scenario.address(to),
        message: "DNS did not respond".into(),
    };
    scenario.status(from).connection_errors = vec![error];
}

/// The kubelet accepted the pod at the scenario's start, and has not started the member.
fn set_pending(scenario: &mut Scenario, ordinal: i32, init_containers: &Value) {
    let status = json!({
        "phase": "Pending", "startTime": Timestamp::from_second(1_000_000).unwrap(),
        "initContainerStatuses": init_containers,
        "containerStatuses": [container("member", &json!({ "waiting": { "reason": "ContainerCreating" } }))],
    });
    let pod = scenario
        .observed
        .pods
        .get_mut(&format!("demo-rcl-{ordinal}"));
    pod.unwrap().status = serde_json::from_value(status).unwrap();
    scenario.start(ordinal, 0);
    scenario.silence(ordinal);
}

fn container(name: &str, state: &Value) -> Value {
    json!({ "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state })
}

fn starting(init_containers: &Value) -> Scenario {
    let mut starting = Scenario::nothing();
    starting.make_pods(3);
    (0..3).for_each(|ordinal| set_pending(&mut starting, ordinal, init_containers));
    starting
}

#[test]
fn a_wait_without_progress_is_degraded_with_the_connection_error() {
    let mut joining = joining();
    cut_off(&mut joining, 0, "demo-rcl-1");
    expect(&mut joining, 0, "Healthy");
    expect(&mut joining, 59, "Healthy");
    assert_eq!(joining.reconcile_after(60), [EXCEEDED]);
    let reported = joining.resource["status"].clone();
    assert!(joining.reconcile_after(600).is_empty());
    assert_eq!(joining.resource["status"], reported);
    let message = expect(&mut joining, 601, EXCEEDED);
    for part in [
        "demo-rcl-1 has not caught up",
        "demo-rcl-0 cannot reach demo-rcl-1.",
        "DNS did not respond",
    ] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(stored(&joining, "Ready")["reason"], EXCEEDED);
    assert_eq!(stored(&joining, "Progressing")["reason"], "Joining");

    joining.observed = Scenario::formed(3).observed;
    expect(&mut joining, 602, "Healthy");
    assert!(joining.resource["status"]["wait"].is_null());
}

#[test]
fn a_new_state_is_progress_and_a_repeated_one_is_not() {
    let mut joining = joining();
    for (seconds, serves) in [(0, false), (50, true), (70, false), (109, true)] {
        joining.serve(2, serves);
        expect(&mut joining, seconds, "Healthy");
    }
    expect(&mut joining, 110, EXCEEDED);
    joining.resource["metadata"]["generation"] = json!(2);
    expect(&mut joining, 111, "Healthy");
}

#[test]
fn recovery_takes_as_long_as_it_advances() {
    let mut joining = joining();
    expect(&mut joining, 0, "Healthy");
    joining.status(1).is_recovering = true;
    expect(&mut joining, 3600, "Healthy");
    joining.status(1).is_recovering = false;
    expect(&mut joining, 3601, "Healthy");
    expect(&mut joining, 3661, EXCEEDED);
}

#[test]
fn intended_waits_have_no_deadline() {
    let mut paused = joining();
    paused.resource["spec"]["paused"] = json!(true);
    paused.reconcile_after(0);
    expect(&mut paused, 3600, "Healthy");
    for (is_burning, reason) in [(Some(true), "Healthy"), (None, EXCEEDED)] {
        let mut gated = Scenario::formed(3);
        gated.outdate([0, 1, 2]);
        gated.set_partition(3);
        gated.observed.budget = Some(ErrorBudget {
            remaining: None,
            is_burning,
        });
        gated.reconcile_after(0);
        expect(&mut gated, 3600, reason);
    }
}

#[test]
fn a_known_cause_keeps_its_reason_and_gains_the_connection_error() {
    let mut leaderless = Scenario::formed(3);
    leaderless.lose_leader();
    (0..3).for_each(|ordinal| leaderless.serve(ordinal, false));
    cut_off(&mut leaderless, 0, "demo-rcl-1");
    leaderless.reconcile_after(0);
    let message = expect(&mut leaderless, 3600, "NoLeader");
    assert_eq!(
        message.matches("DNS did not respond").count(),
        1,
        "{message}"
    );
}

#[test]
fn a_stateful_set_that_stays_terminating_is_the_cause_of_a_lost_quorum() {
    let mut formed = Scenario::formed(3);
    formed.reconcile_after(0);
    formed.set().metadata.deletion_timestamp = Some(Time(now()));
    formed.observed.pods.clear();
    formed.observed.members.clear();
    for seconds in [1, 3600] {
        let message = expect(&mut formed, seconds, "StatefulSetTerminating");
        assert!(message.contains("demo-rcl is being deleted"), "{message}");
        assert_eq!(stored(&formed, "Ready")["reason"], "StatefulSetTerminating");
    }
    formed.set().metadata.deletion_timestamp = None;
    expect(&mut formed, 3601, "NoLeader");
}

#[test]
fn an_image_pull_gets_ten_minutes() {
    let mut pulling = starting(&json!([]));
    let mut upgrading = Scenario::formed(3);
    upgrading.break_at_update(2);
    set_pending(&mut upgrading, 2, &json!([]));
    for (scenario, reason) in [(&mut pulling, EXCEEDED), (&mut upgrading, "UpgradeStopped")] {
        expect(scenario, 0, "Healthy");
        expect(scenario, 599, "Healthy");
        expect(scenario, 601, reason);
    }
}

#[test]
fn a_failing_init_container_is_named() {
    let mut init = container(
        "inject",
        &json!({ "terminated": { "exitCode": 1, "message": "no vault" } }),
    );
    expect(&mut starting(&json!([init])), 0, "Healthy");
    init["restartCount"] = json!(2);
    let message = expect(&mut starting(&json!([init])), 0, "PodNotStarting");
    assert!(
        message.contains("init container inject") && message.ends_with("no vault"),
        "{message}"
    );
    init["ready"] = json!(true);
    expect(&mut starting(&json!([init])), 0, "Healthy");
}

#[test]
fn a_lasting_warning_of_the_kubelet_is_quoted() {
    let missing = r#"MountVolume.SetUp failed for volume "auth" : secret "nowhere" not found"#;
    for (event, message, seconds, reason) in [
        ("FailedMount", missing, 60, "DependencyUnavailable"),
        (
            "FailedCreatePodSandBox",
            "no address is left",
            180,
            "PodNotStarting",
        ),
    ] {
        let mut starting = starting(&json!([]));
        let warning = PodWarning {
            reason: event.into(),
            message: message.into(),
        };
        starting
            .observed
            .pod_warnings
            .insert("demo-rcl-1".into(), warning);
        expect(&mut starting, seconds - 1, "Healthy");
        assert!(expect(&mut starting, seconds, reason).ends_with(message));
    }
}

#[test]
fn a_deleted_secret_degrades_a_ready_resource() {
    let mut formed = Scenario::formed(3);
    formed.observed.missing_objects = vec![("Secret", "password".into())];
    assert!(expect(&mut formed, 0, "DependencyUnavailable").contains("Secret password"));
    assert_eq!(stored(&formed, "Ready")["status"], "True");
    let reported = stored(&formed, "Degraded").clone();
    formed.reconcile_after(5);
    assert_eq!(*stored(&formed, "Degraded"), reported);
    formed.observed.missing_objects.clear();
    expect(&mut formed, 10, "Healthy");
}

#[test]
fn a_warning_is_added_once_to_another_cause() {
    let failed = json!({ "terminated": { "exitCode": 1, "message": "no vault" } });
    let mut init = container("inject", &failed);
    init["restartCount"] = json!(2);
    let mut starting = starting(&json!([init]));
    starting.observed.missing_objects = vec![("ConfigMap", "settings".into())];
    for seconds in [0, 5] {
        let message = expect(&mut starting, seconds, "PodNotStarting");
        assert!(message.contains("no vault"), "{message}");
        assert_eq!(message.matches("ConfigMap settings").count(), 1);
    }
    starting.observed.missing_objects.clear();
    assert!(expect(&mut starting, 10, "PodNotStarting").ends_with("no vault"));
}

#[test]
fn a_load_balancer_without_an_address_degrades_after_ten_minutes() {
    let mut formed = Scenario::formed(3);
    let mut service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": { "name": "demo-rcl-client", "creationTimestamp": now() },
        "spec": { "type": "LoadBalancer" },
    });
    formed.observed.objects = vec![crate::Object::of(service.clone()).unwrap()];
    expect(&mut formed, 599, "Healthy");
    assert!(expect(&mut formed, 600, "NoExternalAddress").contains("demo-rcl-client"));
    assert_eq!(stored(&formed, "Ready")["status"], "True");
    service["status"] = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } });
    formed.observed.objects = vec![crate::Object::of(service).unwrap()];
    expect(&mut formed, 601, "Healthy");
}

#[test]
fn a_scheduled_backup_degrades_from_its_failed_retry_until_it_succeeds() {
    let s3 = json!({ "bucket": "b", "secretName": "keys" });
    let mut formed =
        Scenario::formed_of(3, json!({ "backup": { "schedule": "@hourly", "s3": s3 } }));
    let at = |seconds| json!(now() + std::time::Duration::from_secs(seconds));
    formed.resource["metadata"]["creationTimestamp"] = at(0);
    let due = formed.desired().pools[0].backup.config.due.unwrap() - now().as_second();
    let due = due.unsigned_abs();
    let attempt = |formed: &mut Scenario, start: u64, error: Option<&str>| {
        formed.resource["status"]["backup"]["scheduled"] = json!({
            "request": "create", "name": "b", "members": ["demo-rcl-1"], "startTime": at(start),
            "completionTime": error.map(|_| at(start)), "error": error,
        });
    };
    formed.status(1).backup = Some(BackupProgress::default());
    attempt(&mut formed, due, Some("403 Forbidden"));
    expect(&mut formed, due + 1, "Healthy");
    attempt(&mut formed, due + 60, Some("403 Forbidden"));
    assert!(expect(&mut formed, due + 61, "BackupFailed").ends_with("403 Forbidden"));
    let retry = due + 120;
    formed.reconcile_after(retry);
    let scheduled = &formed.resource["status"]["backup"]["scheduled"];
    assert!(
        scheduled["startTime"] == at(retry) && scheduled["error"].is_null(),
        "{scheduled}"
    );
    assert!(expect(&mut formed, due + 121, "BackupFailed").ends_with("403 Forbidden"));
    formed.resource["status"]["backup"]["lastSuccessTime"] = at(due + 120);
    expect(&mut formed, due + 122, "Healthy");
}

#[test]
fn an_unreachable_learner_does_not_hold_up_the_upgrade() {
    let mut growing = Scenario::formed(5);
    growing.become_learner(4, "id-4", false);
    growing.empty(4, "id-4");
    growing.outdate([0, 1, 2, 3, 4]);
    growing.set_partition(5);
    assert_eq!(growing.step(), "replicas 5 partition 5");
    cut_off(&mut growing, 0, "demo-rcl-4");
    assert_eq!(growing.step(), "replicas 5 partition 4");
}

#[test]
fn a_corrected_cluster_domain_restarts_all_members_and_keeps_the_learner() {
    let mut moved = joining();
    for member in &mut moved.status(0).groups[0].configuration.members {
        member.address = member.address.replace("cluster.local", "wrong.example");
    }
    moved.outdate([0, 1, 2]);
    moved.set_partition(3);
    assert_eq!(moved.step(), "replicas 3 partition 0");
    moved.set_partition(0);
    let deletions = "delete pod demo-rcl-2, delete pod demo-rcl-1, delete pod demo-rcl-0";
    assert_eq!(moved.step(), format!("replicas 3 partition 0, {deletions}"));
    let running = moved.observed.pods.clone();
    for pod in moved.observed.pods.values_mut() {
        pod.metadata
            .deletion_timestamp
            .clone_from(&pod.metadata.creation_timestamp);
    }
    assert_eq!(moved.step(), "replicas 3 partition 0");
    moved.observed.pods = running;
    moved.outdate([]);
    assert_eq!(moved.step(), "replicas 3 partition 0");
    assert!(moved.message("Progressing").contains("its former address"));
}
