//! Scenarios for the leader's state, with one scripted worker. After every step, a state loaded from the store must be equal.

mod archive;
mod attempts;
mod backfill;
mod billing;
mod cancellation;
mod crons;
mod downtime;
mod explanations;
mod fan_outs;
mod files;
mod followers;
mod fuzz;
mod history;
mod job_access;
mod log_frames;
mod maintenance;
mod pods;
mod predecessors;
mod queries;
mod skipped_times;
mod tenants;
mod validation;
mod webhooks;
mod workers;
mod workflows;

use quorate_store::{Batch, BatchWrite, MapStore, StateStore};
use serde_json::{Value, from_value, json};

use super::*;
use crate::api::{Caller, Filter, Request, Verb};
use crate::error::{Error, Result};
use crate::proto::write::Operation;
use crate::proto::{self, Exit, Launch, ProcessId, SyncRequest};
use crate::storage::{Journal, read_log, read_records, stored_key};

struct Fixture {
    state: State,
    store: MapStore,
}

fn sync_request(session: u8, reports: Vec<proto::Report>) -> SyncRequest {
    SyncRequest {
        pool: "w".into(),
        session: vec![session; 16].into(),
        capacity: "cpu=8".into(),
        address: "127.0.0.1".into(),
        reports,
        ..SyncRequest::default()
    }
}

fn with_command(mut fields: Value) -> Value {
    fields["command"] = json!(["true"]);
    fields
}

/// Tenants `a` and `b`, and a pool of one or two workers, unless `settings` says otherwise.
fn policy(settings: Value) -> Arc<Policy> {
    let mut policy = json!({
        "tenants": [{ "name": "a" }, { "name": "b" }],
        "workerPools": [{ "name": "w", "minReplicas": 1, "maxReplicas": 2, "capacity": { "cpu": 8 } }],
    });
    for (name, value) in settings.as_object().unwrap() {
        policy[name] = value.clone();
    }
    Arc::new(from_value(policy).unwrap())
}

fn tenant(name: &str) -> Caller {
    Caller::Tenant(name.into())
}

fn submission(fields: Value) -> Request {
    Request::SubmitJob(from_value(with_command(fields)).unwrap(), None)
}

fn exited(code: i32) -> Exit {
    Exit {
        code: Some(code),
        ..Exit::default()
    }
}

/// The timestamp of a second in the fixture's first hour.
fn time(seconds: u64) -> String {
    format!("1970-01-01T00:{:02}:{:02}.000Z", seconds / 60, seconds % 60)
}

/// One field of each item.
fn column(items: &Value, field: &str) -> Value {
    items
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item[field].clone())
        .collect()
}

/// Compares only the fields that `expected` has.
#[track_caller]
fn assert_fields(document: &Value, expected: Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(document.get(name), Some(value), "{name} in {document}");
    }
}

/// The field that a request was refused for, or `None` if it succeeded.
#[track_caller]
fn invalid_field<T>(result: Result<T>) -> Option<String> {
    match result.err()? {
        Error::Invalid { field, .. } => Some(field),
        other => panic!("{other:?}"),
    }
}

impl Fixture {
    fn new() -> Self {
        Self::with(json!({ "maxFinishedJobs": 3, "maxRecords": 4 }))
    }

    fn with(settings: Value) -> Self {
        let mut state = State::new(Rows::default(), policy(settings), 0);
        state.reconcile_tenants(None);
        state.ensure_token_key(&[7; 32]);
        state.sync_worker(sync_request(1, Vec::new())).unwrap();
        Self {
            state,
            store: MapStore::default(),
        }
    }

    /// Replaces the state by that of a new leader, after an outage of this length.
    fn take_over(&mut self, outage: Millis) {
        let rows = Rows::load(&self.store).unwrap().1;
        self.state = State::new(rows, self.state.policy.clone(), self.state.now + outage);
    }

    fn wait(&mut self, millis: Millis) {
        let state = &mut self.state;
        state.now += millis;
        // Pruning first lets the same step collect the files of the deleted jobs.
        state.prune_history();
        state.maintain();
        state.run_timers();
        state.schedule(0);
        state.advance_history(false);
        let key = |key: String| stored_key(key.as_bytes()).into();
        let writes = state
            .take_batch()
            .writes
            .into_iter()
            .map(|write| match write.operation {
                Some(Operation::Put(value)) => BatchWrite::Put(key(write.key), value),
                Some(Operation::DeleteUntil(end)) => {
                    BatchWrite::DeleteRange(key(write.key), key(end))
                }
                None => BatchWrite::Delete(key(write.key)),
            });
        self.store
            .write(Batch {
                writes: writes.collect(),
            })
            .unwrap();
        assert!(state.take_read_error().is_none());
        let loaded = State::new(
            Rows::load(&self.store).unwrap().1,
            state.policy.clone(),
            state.now,
        );
        state
            .tenants
            .retain(|_, index| *index != TenantIndex::default());
        assert_eq!(
            (&loaded.rows, &loaded.tenants, &loaded.graphs),
            (&state.rows, &state.tenants, &state.graphs)
        );
        assert_eq!(
            (&loaded.timers, &loaded.jobs_on_node),
            (&state.timers, &state.jobs_on_node)
        );
    }

    fn call_as(&mut self, caller: &Caller, request: Request) -> Result<Value> {
        let response = self.state.handle(caller, request);
        self.wait(0);
        response
    }

    fn call(&mut self, request: Request) -> Result<Value> {
        self.call_as(&tenant("a"), request)
    }

    fn items(&mut self, request: Request) -> Value {
        self.call(request).unwrap()["items"].take()
    }

    fn change(&mut self, id: u64, verb: Verb) -> Result<Value> {
        self.call(Request::ChangeJob(id, verb))
    }

    fn submit(&mut self, fields: Value) -> Result<u64> {
        Ok(self.call(submission(fields))?["id"].as_u64().unwrap())
    }

    fn records(&self, journal: Journal) -> Value {
        read_records(&self.store, journal, "a", 0, 100)
            .unwrap()
            .into()
    }

    /// Ends the running process at this index.
    fn end(&mut self, index: usize, exit: Exit) {
        let report = proto::Report {
            exit: Some(exit),
            ..Default::default()
        };
        self.report(self.running()[index].0, report);
    }

    fn checkpoint(&mut self, index: usize, token: &str) {
        let report = proto::Report {
            checkpoint: Some(token.into()),
            ..Default::default()
        };
        self.report(self.running()[index].0, report);
    }

    fn workflow(&mut self, to: Option<u64>, tasks: Value) -> Result<u64> {
        let tasks: Value = tasks
            .as_array()
            .unwrap()
            .iter()
            .cloned()
            .map(with_command)
            .collect();
        let spec = from_value(json!({ "tasks": tasks })).unwrap();
        let request = match to {
            Some(id) => Request::AddTasks(id, spec),
            None => Request::SubmitWorkflow(spec, None),
        };
        Ok(self.call(request)?["id"].as_u64().unwrap())
    }

    fn running(&self) -> Vec<(ProcessId, Launch)> {
        let assignments = self
            .state
            .assignments("w-0", |_| false)
            .assignments
            .into_iter();
        assignments
            .map(|it| (it.id.unwrap(), it.launch.unwrap()))
            .collect()
    }

    fn report(&mut self, id: ProcessId, report: proto::Report) {
        self.state
            .sync_worker(sync_request(
                1,
                vec![proto::Report {
                    id: Some(id),
                    ..report
                }],
            ))
            .unwrap();
        self.wait(0);
    }

    /// Ends the first running process, and returns its environment.
    fn exit(&mut self, code: i32, output: &str) -> BTreeMap<String, String> {
        let (id, launch) = self.running().remove(0);
        self.report(
            id,
            proto::Report {
                exit: Some(Exit {
                    code: Some(code),
                    output: output.into(),
                    ..Exit::default()
                }),
                ..Default::default()
            },
        );
        launch.env
    }

    fn job(&mut self, id: u64) -> Value {
        self.call(Request::GetJob(id)).unwrap()
    }

    fn task_states(&mut self, id: u64) -> String {
        let workflow = self.call(Request::GetWorkflow(id)).unwrap();
        let all = workflow["tasks"]
            .as_array()
            .unwrap()
            .iter()
            .chain([&workflow]);
        all.map(|it| it["state"].as_str().unwrap())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

#[test]
fn retries_back_off_and_each_attempt_is_metered() {
    let mut fixture = Fixture::new();
    let id = fixture
        .submit(json!({ "retries": 2, "backoffSeconds": 2, "resources": { "cpu": "500m" } }))
        .unwrap();
    for (attempt, backoff) in [("1", 2000), ("2", 4000), ("3", 1)] {
        fixture.wait(3000);
        assert_eq!(fixture.exit(7, "")["QUORATE_ATTEMPT"], attempt);
        fixture.wait(backoff - 1);
        assert_eq!(fixture.running(), []);
        fixture.wait(1);
    }
    let job = fixture.job(id);
    assert_eq!(json!([job["state"], job["exitCode"]]), json!(["Failed", 7]));
    assert_eq!(
        fixture.call(Request::GetUsage).unwrap()["items"][0]["resourceSeconds"],
        json!({ "cpu": 4.5 })
    );
}

#[test]
fn a_stale_or_foreign_result_is_refused() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({})).unwrap();
    let first = fixture.running()[0].0;
    let success = proto::Report {
        id: Some(first),
        exit: Some(Exit {
            code: Some(0),
            ..Exit::default()
        }),
        ..Default::default()
    };
    assert!(matches!(
        fixture
            .state
            .sync_worker(sync_request(2, vec![success.clone()])),
        Err(Error::Conflict(_))
    ));
    fixture
        .state
        .sync_worker(SyncRequest {
            ordinal: 1,
            ..sync_request(2, vec![success.clone()])
        })
        .unwrap();
    fixture.state.expire_worker("w-0");
    fixture.wait(100);
    for _ in 0..2 {
        fixture.report(first, success.clone());
    }
    let job = fixture.job(id);
    assert_eq!(json!([job["state"], job["attempt"]]), json!(["Running", 2]));
}

#[test]
fn a_suspended_job_resumes_from_its_checkpoint_and_times_out() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({ "timeoutSeconds": 5, "retries": 9, "deadlineSeconds": 20, "backoffSeconds": 60 })).unwrap();
    fixture.call(Request::ChangeJob(id, Verb::Suspend)).unwrap();
    let exit = Some(Exit {
        code: Some(0),
        ..Exit::interrupted("stopped")
    });
    fixture.report(
        fixture.running()[0].0,
        proto::Report {
            checkpoint: Some("step 4".into()),
            exit,
            ..Default::default()
        },
    );
    assert_eq!(fixture.job(id)["state"], "Suspended");
    fixture.call(Request::ChangeJob(id, Verb::Resume)).unwrap();
    fixture.wait(5000);
    assert_eq!(fixture.job(id)["stopping"], "TimedOut");
    assert_eq!(fixture.exit(143, "")["QUORATE_CHECKPOINT"], "step 4");
    fixture.wait(15_000);
    assert_eq!(fixture.job(id)["message"], "its deadline passed");
}

#[test]
fn a_workflow_fans_out_passes_outputs_and_reruns_only_what_failed() {
    let mut fixture = Fixture::new();
    let tasks = json!([
        { "name": "list" },
        { "name": "each", "itemsFrom": "list" },
        { "name": "sum", "dependsOn": ["each"] },
        { "name": "alert", "dependsOn": ["sum"], "when": "failed" },
    ]);
    let id = fixture.workflow(None, tasks).unwrap();
    assert_eq!(
        fixture.call(Request::ExplainJob(id + 2)).unwrap()["message"],
        "it waits for list (Running)"
    );
    fixture.exit(0, "x\ny");
    assert_eq!(fixture.exit(0, "1")["QUORATE_ITEM"], "x");
    fixture.exit(1, "");
    fixture.exit(0, "");
    assert_eq!(
        fixture.task_states(id),
        "Succeeded Failed UpstreamFailed Succeeded Failed"
    );
    fixture
        .call(Request::ChangeWorkflow(id, Verb::Rerun))
        .unwrap();
    fixture
        .workflow(
            Some(id),
            json!([{ "name": "last", "dependsOn": ["alert"], "when": "always" }]),
        )
        .unwrap();
    assert_eq!(fixture.exit(0, "2")["QUORATE_ITEM"], "y");
    assert_eq!(fixture.exit(0, "")["QUORATE_INPUT_EACH"], "1\n2");
    fixture.exit(0, "");
    assert_eq!(
        fixture.task_states(id),
        "Succeeded Succeeded Succeeded Skipped Succeeded Succeeded"
    );
}

#[test]
fn a_cleanup_task_waits_for_the_dependencies_of_an_expired_task() {
    let mut fixture = Fixture::new();
    let tasks = json!([{ "name": "a" }, { "name": "b", "dependsOn": ["a"], "deadlineSeconds": 1 }, { "name": "c", "dependsOn": ["b"], "when": "always" }]);
    let id = fixture.workflow(None, tasks).unwrap();
    fixture.wait(2000);
    assert_eq!(fixture.running().len(), 1);
    fixture.exit(0, "");
    assert_eq!(fixture.task_states(id), "Succeeded Failed Running Running");
}

#[test]
fn invalid_submissions_are_refused_by_name_and_leave_nothing() {
    let mut fixture = Fixture::new();
    for (tasks, error) in [
        (
            json!([{ "name": "a", "dependsOn": ["b"] }, { "name": "b", "dependsOn": ["c"] }, { "name": "c", "itemsFrom": "b" }]),
            "cycle: b -> c -> b",
        ),
        (
            json!([{ "name": "a", "dependsOn": ["z"] }]),
            r#"tasks[a].dependsOn: there is no task "z""#,
        ),
        (
            json!([{ "name": "a" }, { "name": "a" }]),
            "there is another task a",
        ),
        (
            json!([{ "name": "a" }, { "name": "b", "resources": { "cpu": 9 } }]),
            "it needs cpu=9 on one node, and the largest has cpu=8",
        ),
        (json!([{ "name": "a", "replicas": 17 }]), "at most 16 fit"),
        (
            json!([{ "name": "a", "image": "x" }]),
            "image: needs Kubernetes",
        ),
        (
            json!([{ "name": "a", "env": { "QUORATE_ATTEMPT": "9" } }]),
            "is reserved",
        ),
    ] {
        let message = fixture.workflow(None, tasks).unwrap_err().to_string();
        assert!(message.contains(error), "{message}");
    }
    assert_eq!(fixture.state.rows.counters.last_id, 0);
}

#[test]
fn a_tenant_cannot_see_or_change_the_jobs_of_another() {
    let mut fixture = Fixture::new();
    let workflow = fixture
        .workflow(None, json!([{ "name": "a", "retries": 1 }]))
        .unwrap();
    fixture.exit(1, "");
    let (job, other) = (workflow + 1, Caller::Tenant("b".into()));
    for request in [
        Request::GetJob(job),
        Request::ExplainJob(job),
        Request::ChangeJob(job, Verb::Cancel),
        Request::GetWorkflow(workflow),
        Request::ChangeWorkflow(workflow, Verb::Cancel),
        Request::AddTasks(workflow, Default::default()),
    ] {
        assert!(matches!(
            fixture.state.handle(&other, request),
            Err(Error::NotFound(_))
        ));
    }
    let all = Filter {
        limit: 10,
        ..Filter::default()
    };
    for request in [
        Request::ListJobs(all.clone()),
        Request::ListWorkflows(all.clone()),
        Request::ListJobs(Filter {
            since: Some(0),
            ..all
        }),
        Request::GetUsage,
    ] {
        assert_eq!(
            fixture.state.handle(&other, request.clone()).unwrap()["items"],
            json!([])
        );
        assert_ne!(fixture.call(request).unwrap()["items"], json!([]));
    }
}

#[test]
fn an_idempotency_key_stands_for_one_request() {
    let mut fixture = Fixture::new();
    let mut submit = |fields| {
        fixture
            .call(Request::SubmitJob(
                from_value(with_command(fields)).unwrap(),
                Some("k".into()),
            ))
            .map(|job| job["id"].clone())
    };
    assert_eq!(
        [submit(json!({})), submit(json!({}))],
        [Ok(json!(1)), Ok(json!(1))]
    );
    assert!(matches!(
        submit(json!({ "retries": 1 })),
        Err(Error::Conflict(_))
    ));
}

#[test]
fn a_cron_job_does_not_overlap_and_its_history_is_bounded() {
    let mut fixture = Fixture::new();
    fixture
        .call(Request::PutCron(
            "tick".into(),
            from_value(json!({ "schedule": "* * * * *", "job": { "command": ["true"] } })).unwrap(),
        ))
        .unwrap();
    for _ in 0..6 {
        fixture.wait(600_000);
        fixture.wait(60_000);
        assert_eq!(fixture.running().len(), 1);
        // The second chunk repeats a byte.
        for (log_offset, log) in [(0, "ab"), (1, "bc")] {
            fixture.report(
                fixture.running()[0].0,
                proto::Report {
                    log_offset,
                    log: log.into(),
                    ..Default::default()
                },
            );
        }
        fixture.exit(0, "");
    }
    assert_eq!(
        Vec::from_iter(fixture.state.rows.jobs.keys().copied()),
        [4, 5, 6]
    );
    assert_eq!(
        [3, 4].map(|id| read_log(&fixture.store, id, 1).unwrap().0),
        [&b""[..], b"bc"]
    );
    let records = read_records(&fixture.store, Journal::Usage, "a", 0, 100).unwrap();
    assert_eq!(
        Value::from_iter(records.iter().map(|record| record["job"].clone())),
        json!([3, 4, 5, 6])
    );
}

/// Random requests, some with malformed fields, must neither panic nor leave a job unfinished.
#[test]
fn random_requests_keep_the_state_consistent() {
    let values = json!([0, 1, 2, -1, 1e30, u64::MAX, "", "a", "b", "é\0", "always", "failed", ["a"], ["a", "b"], { "cpu": "1e99" }, { "cpu": 8 }, null]);
    let fields = [
        "dependsOn",
        "itemsFrom",
        "items",
        "when",
        "replicas",
        "retries",
        "deadlineSeconds",
        "timeoutSeconds",
        "resources",
        "affinity",
    ];
    for seed in 0..30 {
        let (mut rng, mut fixture) = (fastrand::Rng::with_seed(seed), Fixture::new());
        for _ in 0..150 {
            let id = fixture
                .state
                .rows
                .counters
                .last_id
                .saturating_sub(rng.u64(..8));
            let verb = rng
                .choice([
                    Verb::Cancel,
                    Verb::Suspend,
                    Verb::Resume,
                    Verb::Rerun,
                    Verb::Rerun,
                ])
                .unwrap();
            let mut tasks = [
                json!({ "name": "a" }),
                json!({ "name": "b", "itemsFrom": "a", "when": "always" }),
                json!({ "name": "c", "dependsOn": ["b"] }),
            ];
            tasks[rng.usize(..3)][rng.choice(fields).unwrap()] =
                rng.choice(values.as_array().unwrap()).unwrap().clone();
            let schedule: String = (0..5)
                .map(|_| {
                    rng.choice(["* ", "*/0 ", "9-1 ", "L ", "5#9 ", "31W ", "2 ", "-", "é"])
                        .unwrap()
                })
                .collect();
            let cron =
                from_value::<crate::spec::CronSpec>(json!({ "schedule": schedule, "job": {} }));
            _ = cron.unwrap().parse_schedule().map(|it| it.next_after(0));
            match rng.u8(..8) {
                0 => {
                    _ = from_value(json!({ "tasks": tasks.map(with_command) }))
                        .map(|spec| fixture.call(Request::SubmitWorkflow(spec, None)))
                }
                1 => {
                    _ = fixture
                        .call(Request::ChangeJob(id, verb))
                        .and(fixture.call(Request::ExplainJob(id)))
                }
                2..5 => _ = fixture.call(Request::ChangeWorkflow(id, verb)),
                _ if fixture.running().is_empty() => fixture.wait(rng.u64(..2000)),
                _ => _ = fixture.exit(rng.i32(0..2), rng.choice(["", "x\ny"]).unwrap()),
            }
        }
        for id in Vec::from_iter(fixture.state.graphs.keys().copied()) {
            _ = fixture.call(Request::ChangeWorkflow(id, Verb::Resume));
        }
        for _ in 0..4 {
            fixture.wait(60_000);
            while !fixture.running().is_empty() {
                fixture.exit(0, "");
            }
        }
        assert!(
            fixture
                .state
                .rows
                .workflows
                .values()
                .all(|workflow| workflow.finished_at.is_some()),
            "seed {seed}"
        );
    }
}
