//! Audit and usage records, stored logs, and their retention.

use super::*;

impl Fixture {
    fn write_log(&mut self, index: usize, log_offset: u64, text: &str) {
        let report = proto::Report {
            log_offset,
            log: text.to_owned().into(),
            ..Default::default()
        };
        self.report(self.running()[index].0, report);
    }

    fn log(&self, id: u64) -> String {
        String::from_utf8(read_log(&self.store, id, 0).unwrap().0).unwrap()
    }
}

#[test]
fn every_change_is_audited_with_its_actor() {
    let mut fixture = Fixture::with(json!({}));
    fixture.submit(json!({})).unwrap();
    fixture.change(1, Verb::Rerun).unwrap_err();
    fixture
        .call_as(&Caller::Admin(None), Request::ChangeJob(1, Verb::Cancel))
        .unwrap();
    fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
    fixture.workflow(Some(2), json!([{ "name": "u" }])).unwrap();
    fixture
        .call(Request::ChangeWorkflow(2, Verb::Suspend))
        .unwrap();
    fixture.call(crons::put("c", "* * * * *", "Allow")).unwrap();
    fixture.wait(60_000);
    fixture.call(Request::DeleteCron("c".into())).unwrap();
    let expected = [
        (1, 0, "tenants/a", "submit", "jobs/1"),
        (2, 0, "admin", "cancel", "jobs/1"),
        (3, 0, "tenants/a", "submit", "workflows/2"),
        (4, 0, "tenants/a", "addTasks", "workflows/2"),
        (5, 0, "tenants/a", "suspend", "workflows/2"),
        (6, 0, "tenants/a", "put", "crons/c"),
        (7, 60, "crons/c", "submit", "jobs/5"),
        (8, 60, "tenants/a", "delete", "crons/c"),
    ];
    let expected = expected.map(|(sequence, at, actor, action, object)| {
        json!({ "sequence": sequence, "tenant": "a", "time": time(at), "actor": actor, "action": action, "object": object })
    });
    assert_eq!(fixture.records(Journal::Audit), json!(expected));
    assert_eq!(
        read_records(&fixture.store, Journal::Audit, "a", 2, 3).unwrap(),
        expected[2..5]
    );
}

#[test]
fn usage_is_the_request_of_all_ranks_times_the_length_of_the_lease() {
    let mut fixture = Fixture::new();
    fixture
        .submit(json!({ "replicas": 2, "resources": { "cpu": 3 } }))
        .unwrap();
    for _ in 0..2 {
        fixture.wait(1250);
        fixture.exit(0, "");
    }
    assert_fields(
        &fixture.records(Journal::Usage)[0],
        json!({ "seconds": 2.5, "resourceSeconds": { "cpu": 15.0 } }),
    );
    assert_eq!(
        fixture.items(Request::GetUsage),
        json!([{ "tenant": "a", "queue": "default", "attempts": 1, "resourceSeconds": { "cpu": 15.0 } }])
    );
}

#[test]
fn a_result_stays_for_ten_seconds_whatever_the_limit() {
    let mut fixture = Fixture::with(json!({ "maxFinishedJobs": 0 }));
    let id = fixture.submit(json!({})).unwrap();
    fixture.exit(0, "result");
    fixture.wait(9999);
    assert_eq!(fixture.job(id)["output"], "result");
    fixture.wait(1);
    assert_eq!(
        fixture.call(Request::GetJob(id)),
        Err(Error::NotFound("job 1".into()))
    );
}

#[test]
fn a_log_ignores_repeats_notes_gaps_and_keeps_its_last_mebibyte() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(json!({})).unwrap();
    for (offset, text) in [(0, "ab"), (0, "ab"), (0, "a"), (2, "c"), (8, "d")] {
        fixture.write_log(0, offset, text);
    }
    let expected = "abc\n[5 bytes of output were dropped]\nd";
    assert_eq!(fixture.log(id), expected);
    fixture.write_log(0, 9, &"x".repeat(1 << 20));
    assert_eq!(fixture.log(id).len(), 1 << 20);
    assert_eq!(fixture.job(id)["logBytes"], expected.len() + (1 << 20));
}

#[test]
fn beyond_max_log_bytes_the_logs_of_running_jobs_are_deleted_last() {
    let mut fixture = Fixture::with(json!({ "maxLogBytes": 4 }));
    let ids = [(); 2].map(|()| fixture.submit(json!({})).unwrap());
    fixture.write_log(1, 0, "xy");
    fixture.end(1, exited(0));
    for (text, logs) in [
        ("ab", ["ab", "xy"]),
        ("abc", ["abc", ""]),
        ("abcde", ["", ""]),
    ] {
        fixture.write_log(0, 0, text);
        assert_eq!(ids.map(|id| fixture.log(id)), logs);
    }
}

#[test]
fn rows_of_a_newer_release_fail_the_load() {
    for (key, row) in [("row/novel/1", "{}"), ("row/job/1", r#"{"novel":1}"#)] {
        let fixture = Fixture::new();
        let writes = vec![BatchWrite::Put(
            stored_key(key.as_bytes()).into(),
            row.into(),
        )];
        fixture.store.write(Batch { writes }).unwrap();
        assert!(
            Rows::load(&fixture.store)
                .unwrap_err()
                .to_string()
                .contains(key)
        );
    }
}

#[test]
fn a_workflow_counts_as_one_finished_job() {
    let mut fixture = Fixture::new();
    let earlier = fixture.submit(json!({})).unwrap();
    let tasks = json!([{ "name": "t", "items": ["a", "b", "c", "d"] }]);
    let workflow = fixture.workflow(None, tasks).unwrap();
    for expected in [[true, true], [false, true], [false, false]] {
        fixture.submit(json!({})).unwrap();
        while !fixture.running().is_empty() {
            fixture.exit(1, "");
        }
        fixture.wait(15_000);
        let requests = [Request::GetJob(earlier), Request::GetWorkflow(workflow)];
        assert_eq!(requests.map(|it| fixture.call(it).is_ok()), expected);
    }
    assert_eq!(fixture.state.rows.jobs.len(), 3);
}
