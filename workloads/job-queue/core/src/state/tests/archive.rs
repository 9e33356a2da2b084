//! The archive: it changes no response, bounds what a takeover loads, and is searched by index.

use quorate_store::Read;

use super::*;
use crate::files::{FileCall, FileKind, FileReply, Requester};
use crate::job::JobState;
use crate::storage::Store;

impl Fixture {
    /// Archives all finished work from now on.
    fn open_archive(&mut self) {
        let store = Store::from(self.store.clone());
        self.state.open_archive(store, 0, 0);
    }

    fn archive_keys(&self) -> usize {
        let mut count = 0;
        let [start, end] = [b"archive/", b"archive0"].map(|key| stored_key(key));
        let mut visit = |_: &[u8], _: &[u8]| {
            count += 1;
            true
        };
        self.store.scan(&start, &end, &mut visit).unwrap();
        count
    }

    /// Adds cancelled workflows of 500 jobs, with the task names `task-0` and so on.
    fn add_history(&mut self, workflows: usize) {
        for number in 0..workflows {
            let items = Vec::from_iter((0..500).map(|item| item.to_string()));
            let task = with_command(json!({ "name": format!("task-{number}"), "items": items }));
            let spec = from_value(json!({ "tasks": [task] })).unwrap();
            let (state, caller) = (&mut self.state, tenant("a"));
            let workflow = state.handle(&caller, Request::SubmitWorkflow(spec, None));
            let id = workflow.unwrap()["id"].as_u64().unwrap();
            let cancel = Request::ChangeWorkflow(id, Verb::Cancel);
            state.handle(&caller, cancel).unwrap();
        }
        self.wait(0);
    }

    /// The page, and the number of index keys that were read.
    fn search(&self, filter: Filter) -> (Value, u64) {
        let search = self.state.search(&tenant("a"), &Request::ListJobs(filter));
        search.unwrap().run().unwrap()
    }
}

fn random_filter(rng: &mut fastrand::Rng, id: u64) -> Filter {
    let states = [JobState::Succeeded, JobState::Failed, JobState::Running];
    let names = ["a", "LP", "alph", "beta-", "none", ""];
    Filter {
        state: rng.choice(states).filter(|_| rng.u8(..3) == 0),
        name: rng.choice(names).filter(|_| rng.bool()).map(str::to_owned),
        queue: rng
            .choice(["default", "other"])
            .filter(|_| rng.u8(..4) == 0)
            .map(str::to_owned),
        workflow: (rng.u8(..6) == 0).then_some(id),
        before: (rng.u8(..3) == 0).then_some(id),
        since: (rng.u8(..3) == 0).then(|| rng.u64(..=id * 4)),
        limit: rng.usize(1..6),
    }
}

fn random_request(rng: &mut fastrand::Rng, last_id: u64) -> Request {
    let id = last_id.saturating_sub(rng.u64(..12));
    let name = rng.choice(["alpha", "Beta-1"]).unwrap();
    let key = rng.bool().then(|| rng.u8(..6).to_string());
    let verbs = [Verb::Cancel, Verb::Rerun, Verb::Rerun, Verb::Resume];
    let verb = rng.choice(verbs).unwrap();
    let after = match rng.choice(["succeeded", "failed", "always"]) {
        Some(when) if rng.u8(..3) == 0 => json!([{ "id": id, "when": when }]),
        _ => json!([]),
    };
    match rng.u8(..15) {
        0..3 => {
            let spec = with_command(json!({ "name": name, "after": after }));
            Request::SubmitJob(from_value(spec).unwrap(), key)
        }
        3 => {
            let tasks = [
                json!({ "name": name, "items": ["x", "y"] }),
                json!({ "name": "last", "dependsOn": [name] }),
            ];
            let spec = json!({ "name": name, "after": after, "tasks": tasks.map(with_command) });
            Request::SubmitWorkflow(from_value(spec).unwrap(), key)
        }
        4 => Request::ChangeJob(id, verb),
        5 => Request::ChangeWorkflow(id, verb),
        6 => Request::RerunWorkflowFrom(id, "last".into()),
        7 => Request::Cancel(vec![id, id + 1]),
        8 => Request::GetJob(id),
        9 => Request::ExplainJob(id),
        10 => Request::GetWorkflow(id),
        11 => Request::ListWorkflows(random_filter(rng, id)),
        _ => Request::ListJobs(random_filter(rng, id)),
    }
}

#[test]
fn the_archive_changes_no_response_and_no_retention() {
    let mut archived_jobs = 0;
    for seed in 0..8 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let settings = json!({ "maxFinishedJobs": 5, "maxLogBytes": 9 });
        let mut fixtures = [(); 2].map(|()| Fixture::with(settings.clone()));
        fixtures[1].open_archive();
        for step in 0..300 {
            let last_id = fixtures[0].state.rows.counters.last_id;
            let request = random_request(&mut rng, last_id);
            let callers = [tenant("a"), tenant("a"), tenant("b"), Caller::Admin(None)];
            let caller = rng.choice(callers).unwrap();
            let code = rng.i32(0..4);
            let millis = rng.u64(..2000);
            let [plain, archived] = fixtures.each_mut().map(|fixture| {
                let response = fixture.call_as(&caller, request.clone());
                if let Some((id, _)) = fixture.running().first().filter(|_| code < 2) {
                    let report = proto::Report {
                        log: "ab".into(),
                        exit: Some(exited(code)),
                        ..Default::default()
                    };
                    fixture.report(*id, report);
                }
                fixture.wait(millis);
                let logs = (1..=last_id).map(|id| read_log(&fixture.store, id, 0).unwrap());
                (response, Vec::from_iter(logs))
            });
            assert_eq!(plain, archived, "seed {seed}, step {step}: {request:?}");
        }
        archived_jobs += fixtures[1].state.archived_jobs;
    }
    assert!(archived_jobs > 200, "{archived_jobs}");
}

#[test]
fn an_older_history_is_archived_in_steps_and_across_a_takeover() {
    let mut fixture = Fixture::with(json!({}));
    fixture.add_history(5);
    fixture.submit(json!({})).unwrap();
    fixture.open_archive();
    assert_eq!(fixture.archive_keys(), 0);
    let filter = Filter {
        name: Some("SK-1".into()),
        limit: 3,
        ..Filter::default()
    };
    let (expected, _) = fixture.search(filter.clone());
    assert_eq!(column(&expected["items"], "id"), json!([1002, 1001, 1000]));
    for (loaded_jobs, has_backlog) in [(1501, true), (501, true), (1, false)] {
        fixture.wait(0);
        let report = fixture.state.report(0);
        assert_eq!(report.archive_progress.is_some(), has_backlog);
        fixture.take_over(0);
        fixture.open_archive();
        assert_eq!(fixture.state.rows.jobs.len(), loaded_jobs);
        assert_eq!(fixture.search(filter.clone()).0, expected);
    }
}

#[test]
fn a_search_reads_only_the_blocks_that_may_match() {
    let mut fixture = Fixture::with(json!({}));
    fixture.open_archive();
    fixture.add_history(4);
    fixture.wait(0);
    fixture.wait(0);
    assert_eq!(fixture.state.rows.jobs.len(), 0);
    let all = Filter {
        limit: 10,
        ..Filter::default()
    };
    let revision = fixture.state.rows.counters.revision;
    type Select<'a> = &'a dyn Fn(&mut Filter);
    // There are 8 blocks of IDs. A page reads 11 entries.
    let cases: [(Select<'_>, usize, u64); 6] = [
        (&|_| {}, 10, 1 + 11),
        (&|it| it.name = Some("absent".into()), 0, 8),
        (&|it| it.state = Some(JobState::Failed), 0, 8),
        (&|it| it.name = Some("task-0".into()), 10, 8 + 11 + 11),
        (&|it| it.workflow = Some(1), 10, 8 + 11 + 11),
        (&|it| it.since = Some(revision), 0, 1),
    ];
    for (select, items, max_keys) in cases {
        let mut filter = all.clone();
        select(&mut filter);
        let (page, keys_read) = fixture.search(filter.clone());
        assert_eq!(page["items"].as_array().unwrap().len(), items, "{filter:?}");
        assert!(keys_read <= max_keys, "{filter:?} reads {keys_read} keys");
    }
}

#[test]
fn an_archived_job_keeps_its_files_and_retention_leaves_no_key() {
    let mut fixture = Fixture::with(json!({}));
    fixture.open_archive();
    fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
    assert!(fixture.upload(Some(FileKind::Stdout), 1, 1));
    fixture.exit(0, "");
    let find = FileCall::FindJobFile {
        requester: Requester::User(Some("a".into())),
        job: 2,
        kind: FileKind::Stdout,
        attempt: None,
        rank: 0,
    };
    for _ in 0..2 {
        fixture.wait(60_000);
        assert!(fixture.state.rows.jobs.is_empty() && fixture.state.rows.blobs.is_empty());
        fixture.state.handle_files(find.clone()).unwrap();
    }
    fixture
        .state
        .set_policy(policy(json!({ "maxFinishedJobs": 0 })));
    fixture.wait(60_000);
    assert_eq!(fixture.archive_keys(), 0);
    assert!(fixture.state.rows.blobs.is_empty());
}

#[test]
fn a_tenant_that_reuses_a_name_inherits_nothing_from_the_archive() {
    let mut fixture = Fixture::with(json!({}));
    fixture.open_archive();
    let spec = from_value(with_command(json!({}))).unwrap();
    let submit = Request::SubmitJob(spec, Some("key".into()));
    fixture.call(submit.clone()).unwrap();
    fixture.exit(0, "");
    fixture.wait(0);
    assert_eq!(fixture.call(submit.clone()).unwrap()["id"], 1);
    assert!(fixture.state.rows.jobs.is_empty());
    for settings in [json!({ "tenants": [{ "name": "b" }] }), json!({})] {
        fixture.state.set_policy(policy(settings));
    }
    assert!(fixture.call(Request::GetJob(1)).is_err());
    assert_eq!(fixture.call(submit).unwrap()["id"], 2);
    let job = fixture.call_as(&Caller::Admin(None), Request::GetJob(1));
    assert_eq!(job.unwrap()["tenant"], "a.removed-1");
}

#[test]
fn archived_files_are_listed_and_evicted_like_those_in_memory() {
    let [plain, archived] = [false, true].map(|has_archive| {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut fixture = Fixture::with(json!({ "maxFileBytes": 1600 << 10 }));
        if has_archive {
            fixture.open_archive();
        }
        let mut listings = Vec::new();
        for number in 0..60 {
            fixture.submit(json!({ "outputs": ["result"] })).unwrap();
            let kind = rng.choice([FileKind::Stdout, FileKind::Outputs]);
            fixture.upload(kind, number, rng.u64(20..200));
            fixture.exit(0, "");
            fixture.wait(1000);
            let list = FileCall::ListObjects {
                from: String::new(),
            };
            let Ok(FileReply::Objects { objects, .. }) = fixture.state.handle_files(list) else {
                unreachable!()
            };
            let mut backed_up = 0;
            let count = |_| {
                backed_up += 1;
                true
            };
            Rows::scan_objects(&fixture.store, count).unwrap();
            assert_eq!(backed_up, objects.len());
            listings.push(objects);
        }
        assert_eq!(fixture.state.rows.blobs.is_empty(), has_archive);
        listings
    });
    assert!((5..30).contains(&plain[59].len()));
    assert_eq!(plain, archived);
}
