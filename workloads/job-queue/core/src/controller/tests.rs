//! The controller's replies and timers, against a scripted Raft member.

use quorate_store::{Batch, BatchWrite, MapStore, StateStore};
use serde_json::{Value, from_value, json};

use super::*;
use crate::api::{Caller, Request, Verb};
use crate::error::Result;
use crate::proto::{Report, SyncRequest};
use crate::storage::stored_key;

const EPOCH: u64 = 7;

struct Host {
    controller: JobController<u32>,
    now: Duration,
    version: Version,
    /// The proposals and reads that wait for a result.
    requests: Effects<u32>,
    replies: Vec<(u32, Result<Reply>)>,
    loader: Option<Loader>,
    /// For each report, whether it had figures.
    reports: Vec<bool>,
}

fn api(request: Request) -> Call {
    Call::Api(Caller::Tenant("a".into()), request)
}

fn submission() -> Call {
    api(Request::SubmitJob(
        from_value(json!({ "command": ["true"] })).unwrap(),
        None,
    ))
}

fn poll(sequence: u64, reports: Vec<Report>) -> Call {
    Call::Agent(SyncRequest {
        pool: "w".into(),
        session: vec![1; 16].into(),
        capacity: "cpu=1".into(),
        address: "127.0.0.1".into(),
        wait: true,
        sequence,
        reports,
        ..SyncRequest::default()
    })
}

fn put(store: &MapStore, key: &str, value: Vec<u8>) {
    let writes = vec![BatchWrite::Put(
        stored_key(key.as_bytes()).into(),
        value.into(),
    )];
    store.write(Batch { writes }).unwrap();
}

impl Host {
    /// It has committed its epoch.
    fn loading() -> Self {
        Self::loading_from(&MapStore::default())
    }

    fn loading_from(store: &MapStore) -> Self {
        let version = Version {
            epoch: EPOCH,
            sequence: 0,
        };
        put(store, "version", version.encode_to_vec());
        let store = Store::from(store.clone());
        let mut host = Self {
            controller: JobController::new(
                "s".into(),
                store,
                0,
                Arc::default(),
                0,
                Duration::ZERO,
                0,
            ),
            now: Duration::ZERO,
            version,
            loader: None,
            requests: Vec::new(),
            replies: Vec::new(),
            reports: Vec::new(),
        };
        let policy = json!({
            "tenants": [{ "name": "a" }],
            "workerPools": [{ "name": "w", "minReplicas": 1, "maxReplicas": 1, "capacity": { "cpu": 1 } }],
        });
        host.step(Input::Leader(Some("s".into())));
        host.event(Event::Policy(Arc::new(from_value(policy).unwrap())));
        host.commit();
        host
    }

    fn leading() -> Self {
        let mut host = Self::loading();
        host.finish_load();
        // The first batch stores the token key and the tenants' settings.
        host.commit();
        host
    }

    fn finish_load(&mut self) {
        let state = self.loader.take().unwrap().run();
        self.event(Event::Loaded(state.ok()));
    }

    fn step(&mut self, input: Input<Version, Event<u32>>) {
        let mut out = Vec::new();
        self.controller.step(input, self.now, &mut out);
        for effect in out {
            match effect {
                Effect::Output(Output::Reply(to, reply)) => self.replies.push((to, reply)),
                Effect::Output(Output::Report(report)) => self.reports.push(report.is_some()),
                Effect::Output(Output::Load(loader)) => self.loader = Some(loader),
                Effect::Output(_) => {}
                request => self.requests.push(request),
            }
        }
    }

    fn event(&mut self, event: Event<u32>) {
        self.step(Input::Event(event));
    }

    fn tick(&mut self, millis: u64) {
        self.now = Duration::from_millis(millis);
        self.step(Input::Tick);
    }

    /// Lets all requests succeed, and takes the replies.
    fn commit(&mut self) -> Vec<(u32, Result<Reply>)> {
        while let Some(request) = self.requests.pop() {
            if let Effect::Propose { id, level, .. } = request {
                assert_eq!(level, MIN_FEATURE_LEVEL);
                self.version.sequence += u64::from(id == EPOCH);
                let outcome = Outcome::Applied(self.version.encode_to_vec().into());
                self.step(Input::Proposed { id, outcome });
            } else if let Effect::Read { id } = request {
                self.step(Input::Read {
                    id,
                    state: Some(self.version.into()),
                });
            }
        }
        std::mem::take(&mut self.replies)
    }

    fn call(&mut self, from: u32, call: Call) -> Vec<(u32, Result<Reply>)> {
        self.event(Event::Call(from, call));
        self.commit()
    }

    fn document(&mut self, call: Call) -> Value {
        match self.call(0, call).remove(0) {
            (0, Ok(Reply::Api(document))) => document,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn only_a_raft_leader_that_loads_its_own_epoch_takes_over() {
    for (leader, epoch, leads) in [
        ("s", EPOCH, true),
        ("s", EPOCH + 1, false),
        ("t", EPOCH, false),
    ] {
        let store = MapStore::default();
        let mut host = Host::loading_from(&store);
        host.step(Input::Leader(Some(leader.into())));
        put(
            &store,
            "version",
            Version { epoch, sequence: 0 }.encode_to_vec(),
        );
        host.finish_load();
        assert_eq!(
            host.call(0, submission()).remove(0).1.err(),
            (!leads).then_some(Error::NotLeader)
        );
        host.tick(100);
        assert_eq!(
            host.requests.len(),
            usize::from(!leads && leader == "s"),
            "further takeovers"
        );
    }
}

#[test]
fn after_a_resignation_only_proposed_changes_have_an_unknown_outcome() {
    for (first, error) in [
        (submission(), Error::OutcomeUnknown),
        (api(Request::GetUsage), Error::NotLeader),
    ] {
        let mut host = Host::leading();
        for (from, call) in (0..).zip([
            first,
            submission(),
            Call::Pods(Default::default()),
            poll(1, vec![]),
        ]) {
            host.event(Event::Call(from, call));
        }
        assert!(host.replies.is_empty());
        host.step(Input::Leader(None));
        let errors = Vec::from_iter(
            host.replies
                .into_iter()
                .map(|(_, reply)| reply.unwrap_err()),
        );
        assert_eq!(
            errors,
            [error, Error::NotLeader, Error::NotLeader, Error::NotLeader]
        );
        assert_eq!(host.reports, [true, false]);
    }
}

#[test]
fn a_failed_read_is_repeated_and_a_newer_epoch_deposes_the_leader() {
    let mut host = Host::leading();
    host.event(Event::Call(0, api(Request::GetUsage)));
    for (id, millis, requests) in [(EPOCH - 1, 100, 1), (EPOCH, 199, 1), (EPOCH, 200, 2)] {
        host.step(Input::Read { id, state: None });
        host.tick(millis);
        assert_eq!(host.requests.len(), requests);
    }
    host.version.epoch += 1;
    assert!(matches!(host.commit()[..], [(0, Err(Error::NotLeader))]));
}

#[test]
fn under_overload_the_api_is_refused_before_the_backends() {
    let mut host = Host::leading();
    host.event(Event::Call(0, submission()));
    for call in [api(Request::GetUsage), Call::Pods(Default::default())] {
        for from in 0..=2048 {
            host.event(Event::Call(from, call.clone()));
        }
        assert!(matches!(
            host.replies[..],
            [(2048, Err(Error::Overloaded(_)))]
        ));
        host.replies.clear();
    }
    assert_eq!(host.commit().len(), 1 + 4096);
}

#[test]
fn a_poll_returns_when_it_is_replaced_times_out_or_has_news() {
    let mut host = Host::leading();
    assert!(host.call(1, poll(1, vec![])).is_empty());
    assert!(matches!(
        host.call(9, poll(1, vec![]))[..],
        [(9, Err(Error::Conflict(_)))]
    ));
    assert!(matches!(
        host.call(2, poll(2, vec![]))[..],
        [(1, Err(Error::Conflict(_)))]
    ));
    for (millis, replies) in [(400, 0), (500, 1)] {
        host.tick(millis);
        assert_eq!(
            (host.commit().len(), host.reports.len()),
            (replies, 1 + replies)
        );
    }
    let mut reports = Vec::new();
    for (sequence, news) in [
        (3, submission()),
        (4, api(Request::ChangeJob(1, Verb::Cancel))),
    ] {
        assert!(host.call(1, poll(sequence, reports)).is_empty());
        let Some((1, Ok(Reply::Agent(response)))) = host.call(0, news).pop() else {
            panic!("the poll still waits")
        };
        let assignment = &response.assignments[0];
        reports = vec![Report {
            id: assignment.id,
            stopping: assignment.stop,
            ..Report::default()
        }];
    }
    assert!(reports[0].stopping);
    assert!(host.call(1, poll(5, reports)).is_empty());
}

#[test]
fn a_poll_that_lacks_an_assignment_returns_at_once() {
    let mut host = Host::leading();
    host.call(1, poll(1, vec![]));
    assert_eq!(host.call(0, submission()).len(), 2);
    // The agent has not received that response.
    let [(1, Ok(Reply::Agent(response)))] = &host.call(1, poll(2, vec![]))[..] else {
        panic!("the poll waits")
    };
    assert_eq!(response.assignments.len(), 1);
}

#[test]
fn a_silent_worker_is_avoided_and_then_removed_after_its_lease_and_a_margin() {
    for (millis, state) in [
        (2500, Some("Ready")),
        (2501, Some("Unreachable")),
        (21_500, Some("Unreachable")),
        (21_501, None),
    ] {
        let mut host = Host::leading();
        host.call(1, poll(1, vec![]));
        host.tick(millis);
        host.commit();
        assert_eq!(
            host.document(api(Request::ListNodes))["items"][0]["state"].as_str(),
            state
        );
    }
}

#[test]
fn a_leader_follows_the_wall_clock_and_the_policy() {
    let mut host = Host::leading();
    host.event(Event::WallClock(60_000));
    host.tick(250);
    assert_eq!(
        host.document(submission())["submittedAt"],
        "1970-01-01T00:01:00.250Z"
    );
    host.event(Event::Policy(Arc::default()));
    assert!(matches!(
        host.call(0, submission())[..],
        [(0, Err(Error::Conflict(_)))]
    ));
}

#[test]
fn a_delayed_reading_does_not_turn_the_clock_back_but_a_correction_does() {
    for (reading, time) in [(59_000, "00:01:00"), (30_000, "00:00:30")] {
        let mut host = Host::leading();
        host.event(Event::WallClock(60_000));
        host.event(Event::WallClock(reading));
        let job = host.document(submission());
        assert_eq!(job["submittedAt"], format!("1970-01-01T{time}.000Z"));
    }
}

#[test]
fn concurrent_callers_share_a_commit_and_wait_at_most_4_ms_for_it() {
    let mut host = Host::leading();
    for from in 0..4 {
        host.event(Event::Call(from, submission()));
    }
    assert_eq!(host.commit().len(), 1);
    assert_eq!(host.call(0, submission()).len(), 4);
    assert_eq!(host.version.sequence, 3);
    assert!(host.call(0, submission()).is_empty());
    assert_eq!(host.controller.deadline(), Duration::from_millis(4));
    host.tick(4);
    assert_eq!(host.commit().len(), 1);
    assert_eq!(host.call(0, submission()).len(), 1);
}

/// A store in which the agent of [`poll`] is registered.
fn store_with_worker() -> MapStore {
    use sha2::{Digest, Sha256};
    let worker = json!({
        "pool": "w", "ordinal": 0, "session": quorate_job_queue_formats::files::hex(&Sha256::digest([1; 16])), "capacity": { "cpu": 1 },
        "address": "127.0.0.1", "leaseMs": 9000, "isDraining": false,
    });
    let store = MapStore::default();
    put(&store, "row/worker/w-0", worker.to_string().into());
    store
}

fn running_process(checkpoint: Option<&str>) -> Vec<Report> {
    vec![Report {
        id: Some(Default::default()),
        checkpoint: checkpoint.map(str::to_owned),
        ..Report::default()
    }]
}

#[test]
fn leases_are_renewed_for_as_long_as_the_load_takes() {
    let mut host = Host::loading_from(&store_with_worker());
    for minute in 1..=5 {
        assert!(host.call(1, poll(minute, running_process(None))).is_empty());
        host.tick(minute * 60_000);
        assert!(host.replies.is_empty(), "a read must confirm the epoch");
        let [(1, Ok(Reply::Agent(response)))] = &host.commit()[..] else {
            panic!("the lease is not renewed")
        };
        assert!(response.renewal_only);
        assert_eq!((response.lease_ms, response.assignments.len()), (9000, 1));
    }
    host.finish_load();
    host.tick(301_000);
    host.commit();
    let nodes = host.document(api(Request::ListNodes));
    assert_eq!(nodes["items"][0]["state"], "Ready");
}

#[test]
fn a_takeover_renews_only_the_lease_of_a_known_session() {
    for (session, is_renewed) in [(2, false), (1, true)] {
        let mut host = Host::loading_from(&store_with_worker());
        let Call::Agent(mut request) = poll(1, running_process(Some("step 4"))) else {
            unreachable!()
        };
        request.session = vec![session; 16].into();
        host.event(Event::Call(1, Call::Agent(request)));
        host.tick(100);
        assert_eq!(host.commit()[0].1.is_ok(), is_renewed);
    }
}

#[test]
fn a_superseded_takeover_renews_nothing_and_abandons_its_load() {
    let mut host = Host::loading_from(&store_with_worker());
    host.call(1, poll(1, running_process(None)));
    host.version.epoch += 1;
    host.tick(100);
    assert!(matches!(host.commit()[..], [(1, Err(Error::NotLeader))]));
    let result = host.loader.take().unwrap().run();
    assert!(matches!(result, Err(ReadError::Deposed)));
}

#[test]
fn a_leader_that_cannot_read_the_archive_resigns_instead_of_replying() {
    let store = MapStore::default();
    let row = json!({
        "partition": 0, "submissions": 0, "jobs": 0, "specBytes": 0, "logBytes": 0,
        "logFileBytes": 0, "resultFileBytes": 0, "minFinished": [0, 0], "minLog": 0,
    });
    put(&store, "row/archive/a", row.to_string().into());
    let mut host = Host::loading_from(&store);
    host.finish_load();
    host.commit();
    let get = || api(Request::GetJob(1));
    assert!(matches!(
        host.call(0, get())[..],
        [(0, Err(Error::NotFound(_)))]
    ));
    store.damage();
    assert!(matches!(
        host.call(0, get())[..],
        [(0, Err(Error::NotLeader))]
    ));
    assert!(host.controller.state().is_none());
}

#[test]
fn calls_are_committed_between_two_steps_of_archiving() {
    let store = MapStore::default();
    for id in 1..=2500 {
        let job = json!({ "id": id, "revision": id, "tenant": "a", "state": "Cancelled", "finishedAt": 0 });
        put(
            &store,
            &format!("row/job/{id:016x}"),
            job.to_string().into(),
        );
    }
    let mut host = Host::loading_from(&store);
    host.finish_load();
    let in_memory = |host: &Host| host.controller.state().unwrap().0.rows().jobs.len();
    assert_eq!(in_memory(&host), 1500);
    host.tick(4000);
    assert_eq!(host.call(0, api(Request::GetUsage)).len(), 1);
    assert_eq!(in_memory(&host), 1500);
    host.tick(5000);
    assert_eq!(in_memory(&host), 500);
}
