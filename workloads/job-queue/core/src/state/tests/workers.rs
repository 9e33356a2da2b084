//! The registration of workers, their assignments, and the size of their pools.

use super::*;

type Edit = fn(&mut SyncRequest);

impl Fixture {
    pub(super) fn sync(&mut self, edit: Edit) -> Result<()> {
        let mut request = sync_request(1, Vec::new());
        edit(&mut request);
        self.state.sync_worker(request)
    }

    pub(super) fn nodes(&mut self, field: &str) -> Value {
        column(&self.items(Request::ListNodes), field)
    }

    fn needed(&mut self) -> u32 {
        self.state.report(0).needed_workers["w"]
    }
}

#[test]
fn a_registration_is_validated() {
    let cases: [(Edit, _); _] = [
        (|it| it.pool = "other".into(), Some("pool")),
        (|it| it.ordinal = 999, None),
        (|it| it.ordinal = 1000, Some("ordinal")),
        (|it| it.session.truncate(15), Some("session")),
        (|it| it.address = "host".into(), Some("address")),
        (|it| it.capacity = "cpu=many".into(), Some("capacity")),
        (|it| it.capacity = ",".repeat(8192), None),
        (|it| it.capacity = ",".repeat(8193), Some("capacity")),
    ];
    for (edit, field) in cases {
        assert_eq!(invalid_field(Fixture::new().sync(edit)).as_deref(), field);
    }
}

#[test]
fn an_unchanged_worker_causes_no_write() {
    let mut fixture = Fixture::new();
    fixture.wait(0);
    fixture.sync(|_| {}).unwrap();
    assert_eq!(fixture.state.take_batch().writes, []);
}

#[test]
fn a_worker_offers_the_lesser_of_its_own_capacity_and_its_pools() {
    let mut fixture = Fixture::new();
    fixture.sync(|it| it.capacity = "cpu=4".into()).unwrap();
    assert_eq!(fixture.nodes("available"), json!([{ "cpu": "4" }]));
    fixture
        .sync(|it| it.capacity = "cpu=16,gpu=1".into())
        .unwrap();
    assert_eq!(fixture.nodes("available"), json!([{ "cpu": "8" }]));
}

#[test]
fn a_dedicated_pool_is_hidden_from_other_tenants() {
    for (owner, names) in [("a", json!(["w-0"])), ("b", json!([]))] {
        let pools = json!([{ "name": "w", "capacity": { "cpu": 8 }, "tenant": owner }]);
        assert_eq!(
            Fixture::with(json!({ "workerPools": pools })).nodes("name"),
            names
        );
    }
}

#[test]
fn a_silent_worker_takes_jobs_as_soon_as_it_calls_again() {
    let mut fixture = Fixture::new();
    fixture.state.mark_silent("w-0");
    fixture.submit(json!({})).unwrap();
    assert_eq!(fixture.nodes("state"), json!(["Unreachable"]));
    assert_eq!(fixture.running(), []);
    fixture.sync(|_| {}).unwrap();
    fixture.state.schedule(0);
    assert_eq!(fixture.running().len(), 1);
}

#[test]
fn a_draining_worker_leaves_after_its_last_job() {
    let mut fixture = Fixture::new();
    fixture.submit(json!({})).unwrap();
    fixture.sync(|it| it.draining = true).unwrap();
    assert_eq!(fixture.nodes("state"), json!(["Draining"]));
    fixture.exit(0, "");
    fixture.sync(|it| it.draining = true).unwrap();
    assert_eq!(fixture.nodes("state"), json!([]));
}

#[test]
fn a_pool_grows_at_once_and_shrinks_after_the_delay_when_its_last_worker_is_idle() {
    let mut fixture = Fixture::new();
    for _ in 0..2 {
        fixture
            .submit(json!({ "resources": { "cpu": 8 } }))
            .unwrap();
    }
    assert_eq!(fixture.needed(), 2);
    fixture.sync(|it| it.ordinal = 1).unwrap();
    fixture.wait(5000);
    fixture.exit(0, "");
    // A new leader keeps the size that it finds.
    let mut successor = State::new(fixture.state.rows().clone(), policy(json!({})), 0);
    assert_eq!(
        successor.handle(&tenant("a"), Request::ListNodes).unwrap()["items"][1]["state"],
        "Ready"
    );
    for (millis, state) in [(59_999, "Ready"), (1, "Draining")] {
        fixture.wait(millis);
        assert_eq!(fixture.nodes("state"), json!(["Ready", state]));
        assert_eq!(fixture.needed(), 2);
    }
    fixture.state.expire_worker("w-1");
    fixture.sync(|it| it.ordinal = 1).unwrap();
    assert_eq!(fixture.needed(), 1);
}

#[test]
fn ties_go_to_the_lowest_ordinal_whichever_worker_registered_first() {
    let pools =
        json!([{ "name": "w", "minReplicas": 3, "maxReplicas": 3, "capacity": { "cpu": 8 } }]);
    let mut fixture = Fixture::with(json!({ "workerPools": pools }));
    fixture.sync(|it| it.ordinal = 2).unwrap();
    fixture
        .sync(|it| (it.ordinal, it.address) = (1, "127.0.0.2".into()))
        .unwrap();
    let id = fixture
        .submit(json!({ "replicas": 2, "antiAffinity": "g" }))
        .unwrap();
    assert_eq!(fixture.job(id)["nodes"], json!(["w-0", "w-1"]));
    assert_eq!(
        fixture.running()[0].1.env["QUORATE_HOSTS"],
        "127.0.0.1,127.0.0.2"
    );
}

#[test]
fn a_rank_is_launched_once_with_its_variables_and_limits() {
    let pools = json!([{ "name": "w", "maxReplicas": 1, "capacity": { "cpu": 8, "gpu": 4, "memory": "1Gi" } }]);
    let mut fixture = Fixture::with(json!({ "workerPools": pools }));
    fixture
        .sync(|it| it.capacity = "cpu=8,gpu=4,memory=1Gi".into())
        .unwrap();
    let job =
        json!({ "replicas": 2, "env": { "A": "b" }, "resources": { "gpu": 2, "memory": "1Mi" } });
    fixture.submit(job).unwrap();
    let response = fixture.state.assignments("w-0", |id| id.rank == 0);
    assert_eq!(
        (response.lease_ms, response.grace_period_ms),
        (20_000, 10_000)
    );
    assert_eq!(response.assignments[0].launch, None);
    let launch = response.assignments[1].launch.as_ref().unwrap();
    assert_eq!((launch.cpu_millis, launch.memory_bytes), (1000, 1 << 20));
    assert_eq!(
        json!(launch.env),
        json!({
            "A": "b", "CUDA_VISIBLE_DEVICES": "2,3", "QUORATE_HOSTS": "127.0.0.1,127.0.0.1",
            "QUORATE_JOB_ID": "1", "QUORATE_ATTEMPT": "1", "QUORATE_RANK": "1", "QUORATE_REPLICAS": "2",
        })
    );
}

#[test]
fn a_response_carries_about_2_mib_of_launches() {
    let mut fixture = Fixture::new();
    let job = json!({ "replicas": 80, "resources": { "cpu": "10m" }, "env": { "A": "x".repeat(32_000) } });
    fixture.submit(job).unwrap();
    let assignments = fixture.state.assignments("w-0", |_| false).assignments;
    assert_eq!(assignments.len(), 80);
    assert_eq!(assignments.iter().flat_map(|it| &it.launch).count(), 64);
}

#[test]
fn an_attempt_names_the_oom_kill_of_its_worker_unless_that_has_called_since() {
    for has_called in [false, true] {
        let mut fixture = Fixture::new();
        let id = fixture.submit(json!({})).unwrap();
        fixture.wait(0);
        let node = fixture.job(id)["nodes"][0].as_str().unwrap().to_owned();
        fixture
            .state
            .set_rollout(quorate_wire::job_queue::WorkerRollout {
                oom_killed: [node.clone()].into(),
                ..Default::default()
            });
        if has_called {
            let (process, _) = fixture.running().remove(0);
            fixture.report(process, proto::Report::default());
        }
        fixture.state.expire_worker(&node);
        let message = fixture.job(id)["message"].to_string();
        assert_eq!(message.contains("OOMKilled"), !has_called, "{message}");
    }
}
