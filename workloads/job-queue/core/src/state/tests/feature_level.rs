//! Feature level 1 writes only what release 3 reads, so that an upgrade can be rolled back.

use super::*;
use crate::api::NodeVerb;
use crate::storage::scan;

/// The fields that release 3 accepts in the object at a path. `None` for a map with free keys.
fn release_3_fields(path: &str) -> Option<&'static str> {
    Some(match path {
        "counters" => "lastId revision",
        "job" => {
            "id tenant spec state attempt lease task log namespace pods idempotency priority \
             revision size submittedAt finishedAt retryAt isSuspended nomination failures losses \
             preemptions pastAttempts exitCode message output checkpoint"
        }
        "job.spec" | "cron.spec.job" => {
            "name command image env resources replicas queue priorityClass nodeSelector \
             nodeAffinity tolerations affinity antiAffinity retries backoffSeconds timeoutSeconds \
             deadlineSeconds"
        }
        "job.lease" => "startedAt ranks stop",
        "job.lease.ranks" | "job.nomination" => "node gpus podUid logOffset outcome",
        "job.log" | "tenant.usageRecords" | "tenant.auditRecords" => "start end",
        "job.pastAttempts" => "attempt node startedAt finishedAt outcome message",
        "job.task" => "workflow dependsOn when itemsFrom item",
        "workflow" => "tenant name idempotency submittedAt finishedAt isCancelled isSuspended",
        "cron" => "tenant name spec nextAt lastJob message",
        "cron.spec" => "schedule concurrencyPolicy job",
        "worker" => "pool ordinal session capacity address leaseMs isDraining",
        "tenant" => "usageRecords auditRecords queues",
        "tenant.queues.default" => "attempts resourceTime runTime",
        "job.spec.resources"
        | "cron.spec.job.resources"
        | "worker.capacity"
        | "tenant.queues"
        | "tenant.queues.default.resourceTime" => return None,
        _ => panic!("release 3 has no {path}"),
    })
}

fn check_fields(path: &str, value: &Value) {
    for item in value.as_array().into_iter().flatten() {
        check_fields(path, item);
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let is_known = release_3_fields(path).is_none_or(|all| all.split(' ').any(|it| it == name));
        assert!(is_known, "release 3 has no {path}.{name}");
        check_fields(&format!("{path}.{name}"), value);
    }
}

fn check_store(fixture: &Fixture) {
    let check = |key: &str, value: &[u8]| {
        match key.split('/').collect::<Vec<_>>()[..] {
            ["row", kind, ..] if release_3_fields(kind).is_some() => {
                check_fields(kind, &serde_json::from_slice(value).unwrap())
            }
            ["log" | "usage" | "audit", _, _] => {}
            _ => panic!("release 3 has no {key}"),
        }
        Ok(true)
    };
    scan(&fixture.store, "".."~", check).unwrap();
}

#[test]
fn level_1_writes_only_the_rows_and_fields_of_release_3() {
    let mut fixture = Fixture::at_level(1, json!({ "prices": { "cpu": 1 } }));
    fixture
        .submit(json!({ "replicas": 2, "retries": 1 }))
        .unwrap();
    fixture.end(1, exited(1));
    let tasks =
        json!([{ "name": "list", "items": ["a", "b"] }, { "name": "each", "itemsFrom": "list" }]);
    let workflow = fixture.workflow(None, tasks).unwrap();
    fixture
        .workflow(Some(workflow), json!([{ "name": "added" }]))
        .unwrap();
    fixture
        .call(crons::put("c", "* * * * *", "Forbid"))
        .unwrap();
    fixture
        .sync(|it| (it.problem, it.secrets) = ("broken".into(), vec!["db".into()]))
        .unwrap();
    for step in 0..20 {
        check_store(&fixture);
        let log = proto::Report {
            log: "text".into(),
            ..Default::default()
        };
        fixture.report(fixture.running()[0].0, log);
        match step {
            3 => fixture.end(0, Exit::interrupted("gone")),
            _ => _ = fixture.exit(0, "x\ny"),
        }
        fixture.state.record_renewal("w-0");
        fixture.wait(60_000);
    }
    assert_eq!(fixture.task_states(workflow), ["Succeeded"; 4].join(" "));
    fixture.state.set_policy(policy(json!({ "tenants": [] })));
    fixture.wait(600_000);
    check_store(&fixture);
}

#[test]
fn level_1_refuses_new_features_by_name() {
    let mut fixture = Fixture::at_level(1, json!({}));
    let fields = json!({
        "workingDir": "a", "inputArchive": "0".repeat(64), "outputs": [], "secrets": ["a"],
        "secretEnv": { "A": { "secret": "a", "key": "b" } }, "volumes": ["a"], "webhooks": [{ "name": "a" }],
    });
    for (field, value) in fields.as_object().unwrap() {
        let message = fixture
            .submit(json!({ field: value }))
            .unwrap_err()
            .to_string();
        assert!(
            message.starts_with(&format!("{field}: needs feature level 2")),
            "{message}"
        );
    }
    let cordon = Request::ChangeNode("w-0".into(), NodeVerb::Cordon, None);
    fixture.call_as(&Caller::Admin(None), cordon).unwrap_err();
    check_store(&fixture);
}

#[test]
fn level_2_refuses_what_release_4_cannot_read() {
    let mut fixture = Fixture::at_level(2, json!({}));
    fixture
        .call(crons::put("c", "* * * * *", "Forbid"))
        .unwrap();
    let id = fixture.submit(json!({})).unwrap();
    let cron = json!({
        "schedule": "@daily", "timeParameters": { "d": "%F" }, "timeOffset": "-1d", "job": {},
    });
    let period = json!({ "from": "1970-01-01", "to": "1970-01-01" });
    for result in [
        fixture.call(submission(json!({ "after": [{ "id": id }] }))),
        fixture.submit_yaml("{after: [{id: 1}], tasks: []}"),
        fixture.submit_yaml("tasks: [{name: b, follows: a}]"),
        fixture.submit_yaml("tasks: [{name: a, items: [x], failFast: true}]"),
        fixture.call(Request::PutCron("c".into(), from_value(cron).unwrap())),
        fixture.call(Request::BackfillCron(
            "c".into(),
            from_value(period).unwrap(),
            None,
        )),
    ] {
        let message = result.unwrap_err().to_string();
        assert!(message.contains("needs feature level 3"), "{message}");
    }
}
