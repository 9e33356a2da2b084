//! The limits on submissions, from both sides.

use super::*;
use crate::spec::{JobSpec, TaskSpec, WorkflowSpec};

fn text(length: usize) -> String {
    "x".repeat(length)
}

/// Completes a valid job with these fields replaced.
fn complete(fields: &Value) -> Result<JobSpec> {
    let policy = policy(json!({ "tenants": [{ "name": "a", "namespace": "ns" }] }));
    let mut fields = fields.clone();
    fields
        .as_object_mut()
        .unwrap()
        .entry("command")
        .or_insert(json!(["true"]));
    let mut spec: JobSpec = from_value(fields).unwrap();
    spec.complete(&policy, &policy.tenants[0]).map(|()| spec)
}

#[test]
fn each_field_of_a_job_is_checked() {
    let map = |count| Value::from_iter((0..count).map(|at| (format!("k{at}"), "1")));
    let affinity =
        |operator, values| json!({ "key": "k", "operator": operator, "values": vec!["v"; values] });
    let year = 365 * 86_400;
    let valid = json!({
        "name": ["", "0a-_.Z", text(63)],
        "affinity": ["g"],
        "antiAffinity": ["g"],
        "command": [["sh", ""]],
        "env": [{ "_A1": "", "QUORATE": "x" }],
        "image": ["r.io/a-b_c:1@sha256:0", text(512)],
        "resources": [{ "cpu": "10m" }, { "memory": "1Mi" }, { "gpu": 0.999 }, { "gpu": 2 }, map(15)],
        "replicas": [1, 256],
        "nodeSelector": [map(16)],
        "nodeAffinity": [[affinity("In", 1), affinity("NotIn", 16)], vec![affinity("Exists", 0); 16]],
        "tolerations": [vec![json!({ "key": "k" }); 16]],
        "queue": ["default"],
        "priorityClass": ["low"],
        "retries": [1000],
        "backoffSeconds": [0, 86_400],
        "timeoutSeconds": [1, year],
        "deadlineSeconds": [1, year],
    });
    let invalid = json!({
        "name": ["-a", "a b", "aé", text(64)],
        "affinity": ["", "a/b"],
        "antiAffinity": ["a/b"],
        "command": [[], [""], ["sh", "\0"]],
        "env": [{ "": "" }, { "1A": "" }, { "A=": "" }, { "A": "\0" }, { "CUDA_VISIBLE_DEVICES": "" }],
        "image": ["", "a b", text(513)],
        "resources": [{ "cpu": "9m" }, { "memory": "512m" }, { "memory": 1_048_575 }, { "gpu": 1.5 }, map(16)],
        "replicas": [0, 257],
        "nodeSelector": [map(17)],
        "nodeAffinity": [
            [affinity("In", 0)], [affinity("NotIn", 17)], [affinity("Exists", 1)], vec![affinity("Exists", 0); 17],
        ],
        "tolerations": [[{}], [{ "key": "" }], vec![json!({ "key": "k" }); 17]],
        "queue": ["other"],
        "priorityClass": ["urgent"],
        "retries": [1001],
        "backoffSeconds": [86_401],
        "timeoutSeconds": [0, year + 1],
        "deadlineSeconds": [0, year + 1],
    });
    for (table, is_refused) in [(valid, false), (invalid, true)] {
        for (field, values) in table.as_object().unwrap() {
            for value in values.as_array().unwrap() {
                let refused = invalid_field(complete(&json!({ field: value })));
                assert_eq!(
                    refused.as_ref(),
                    is_refused.then_some(field),
                    "{field}: {value}"
                );
            }
        }
    }
}

#[test]
fn a_pod_needs_whole_gpus_but_no_command() {
    for (gpu, refused) in [(1.0, None), (0.5, Some("resources"))] {
        let fields = json!({ "image": "x", "command": [], "resources": { "gpu": gpu } });
        assert_eq!(invalid_field(complete(&fields)).as_deref(), refused);
    }
}

#[test]
fn a_spec_may_have_32_kib() {
    let padded = |length| complete(&json!({ "command": ["true", text(length)] }));
    let room = (32 << 10) - json!(padded(0).unwrap()).to_string().len();
    assert_eq!(invalid_field(padded(room)), None);
    assert_eq!(invalid_field(padded(room + 1)).unwrap(), "command");
}

#[test]
fn defaults_come_from_the_policy() {
    let tenants = json!([{ "name": "a", "queues": [{ "name": "y" }, { "name": "x" }] }]);
    let mut fixture = Fixture::with(json!({ "tenants": tenants, "maxTimeoutSeconds": 60 }));
    assert_eq!(
        fixture.call(submission(json!({}))).unwrap()["spec"],
        json!({ "command": ["true"], "queue": "y", "resources": { "cpu": "1" }, "timeoutSeconds": 60 })
    );
    assert_eq!(
        fixture.submit(json!({ "timeoutSeconds": 61 })),
        Err(Error::invalid("timeoutSeconds", "must be 1 to 60"))
    );
    assert_eq!(
        fixture.call_as(&tenant("b"), submission(json!({}))),
        Err(Error::Conflict("tenant b is not in spec.tenants".into()))
    );
}

#[test]
fn an_idempotency_key_has_1_to_256_bytes_and_belongs_to_one_tenant() {
    let mut fixture = Fixture::new();
    let spec: WorkflowSpec =
        from_value(json!({ "tasks": [{ "name": "t", "command": ["true"] }] })).unwrap();
    let mut submit = |name, length| {
        let request = Request::SubmitWorkflow(spec.clone(), Some(text(length)));
        fixture.call_as(&tenant(name), request)
    };
    for length in [0, 257] {
        assert_eq!(
            invalid_field(submit("a", length)).unwrap(),
            "Idempotency-Key"
        );
    }
    for (name, length, id) in [("a", 1, 1), ("a", 256, 3), ("b", 1, 5), ("a", 1, 1)] {
        assert_eq!(submit(name, length).unwrap()["id"], id);
    }
}

#[test]
fn each_field_of_a_task_is_checked() {
    let names = |count| Value::from_iter((0..count).map(|at| format!("old{at}")));
    let check = |spec: Value| {
        invalid_field(
            from_value::<WorkflowSpec>(spec)
                .unwrap()
                .check(|name| name.starts_with("old")),
        )
    };
    for (mut task, field) in [
        (json!({ "dependsOn": names(256) }), None),
        (json!({ "dependsOn": names(257) }), Some("dependsOn")),
        (
            json!({ "dependsOn": ["old-a", "old.A"] }),
            Some("dependsOn"),
        ),
        (json!({ "when": "always" }), Some("when")),
        (json!({ "items": ["x"], "itemsFrom": "old" }), Some("items")),
        (json!({ "items": [] }), Some("items")),
        (json!({ "items": ["\0"] }), Some("items")),
        (json!({ "items": [text(4096)] }), None),
        (json!({ "items": [text(4097)] }), Some("items")),
    ] {
        task["name"] = "t".into();
        let expected = field.map(|field| format!("tasks[t].{field}"));
        assert_eq!(check(json!({ "tasks": [task] })), expected, "{task}");
    }
    for (spec, field) in [
        (json!({ "tasks": [] }), "tasks"),
        (json!({ "name": "a b", "tasks": [{ "name": "t" }] }), "name"),
        (json!({ "tasks": [{}] }), "tasks[0].name"),
    ] {
        assert_eq!(check(spec).unwrap(), field);
    }
}

#[test]
fn items_become_text_unless_that_could_change_their_form() {
    let items = |items| from_value::<TaskSpec>(json!({ "items": items }));
    assert_eq!(
        items(json!(["a", 7, true])).unwrap().items.unwrap(),
        ["a", "7", "true"]
    );
    assert!(
        items(json!([3.1]))
            .unwrap_err()
            .to_string()
            .contains("in quotes")
    );
}

#[test]
fn the_size_of_a_workflow_is_limited_after_fan_out() {
    let mut fixture = Fixture::with(json!({ "maxJobs": 600 }));
    let mut submit = |count, padding| {
        let task = json!({ "name": "t", "items": vec![1; count], "env": { "A": text(padding) } });
        fixture.workflow(None, json!([task]))
    };
    // 50,000 jobs pass the workflow's limit, and then meet the tenant's.
    assert!(matches!(submit(50_000, 0), Err(Error::LimitReached(_))));
    assert_eq!(invalid_field(submit(50_001, 0)).unwrap(), "tasks");
    assert_eq!(invalid_field(submit(2400, 30_000)).unwrap(), "tasks");
}

#[test]
fn max_jobs_counts_a_tenants_unfinished_jobs_and_applies_to_reruns() {
    let mut fixture = Fixture::with(json!({ "maxJobs": 1 }));
    let job = fixture.submit(json!({})).unwrap();
    fixture.exit(1, "");
    let workflow = fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
    fixture.exit(1, "");
    fixture.submit(json!({})).unwrap();
    for request in [
        submission(json!({})),
        Request::ChangeJob(job, Verb::Rerun),
        Request::ChangeWorkflow(workflow, Verb::Rerun),
    ] {
        assert!(
            matches!(fixture.call(request), Err(Error::LimitReached(message)) if message.contains("limits.maxJobs"))
        );
    }
    fixture
        .call_as(&tenant("b"), submission(json!({})))
        .unwrap();
}

#[test]
fn a_tenant_may_have_128_mib_of_unfinished_specs() {
    let state = Fixture::new().state;
    let check = |bytes| state.check_limits("a", graph::Size { jobs: 1, bytes });
    assert_eq!(check(128 << 20), Ok(()));
    assert!(matches!(
        check((128 << 20) + 1),
        Err(Error::LimitReached(_))
    ));
}

#[test]
fn the_unfinished_jobs_of_all_tenants_must_fit_the_leaders_memory() {
    let mut fixture = Fixture::new();
    fixture.state.limit_memory(Some(50 << 10));
    let tasks = |count| json!([{ "name": "t", "items": Vec::from_iter(0..count) }]);
    let error = fixture.workflow(None, tasks(13)).unwrap_err();
    assert!(error.to_string().contains("requests.memory"), "{error}");
    assert_eq!(invalid_field(Err::<(), _>(error)).as_deref(), Some("tasks"));
    let workflow = fixture.workflow(None, tasks(7)).unwrap();
    let large = || submission(json!({ "env": { "A": "a".repeat(3000) } }));
    let refusal = fixture.call_as(&tenant("b"), large());
    assert!(
        matches!(refusal, Err(Error::LimitReached(_))),
        "{refusal:?}"
    );
    fixture.call(Request::Cancel(vec![workflow])).unwrap();
    while !fixture.running().is_empty() {
        fixture.exit(143, "");
    }
    fixture.call_as(&tenant("b"), large()).unwrap();
}

#[test]
fn the_tasks_beyond_the_limit_of_a_workflow_are_not_parsed() {
    let text = format!(r#"{{"tasks":[{}null]}}"#, "{},".repeat(50_001));
    let error = serde_json::from_str::<crate::spec::WorkflowSpec>(&text).unwrap_err();
    assert!(error.to_string().contains("may have 50000 jobs"), "{error}");
}
