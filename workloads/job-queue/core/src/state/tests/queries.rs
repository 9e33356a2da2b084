//! Lists, summaries and metrics, and what each caller sees of them.

use super::*;

fn page(limit: usize) -> Filter {
    Filter {
        limit,
        ..Filter::default()
    }
}

/// Tenant `a` runs jobs 1 and 2 in queues `x` and `y`, and job 3 is pending in `x`. Tenant `b` runs job 4.
fn busy() -> Fixture {
    let mut fixture = Fixture::with(json!({ "preemption": false, "tenants": [
        {
            "name": "a", "weight": 2, "quota": { "cpu": 4 }, "borrowingLimit": { "cpu": 1 },
            "queues": [{ "name": "x" }, { "name": "y" }],
        },
        { "name": "b" },
    ] }));
    for (name, queue, cpu) in [
        ("a", "x", 1),
        ("a", "y", 3),
        ("a", "x", 2),
        ("b", "default", 2),
    ] {
        let job = submission(json!({ "queue": queue, "resources": { "cpu": cpu } }));
        fixture.call_as(&tenant(name), job).unwrap();
    }
    fixture
}

#[test]
fn only_the_administrator_lists_other_tenants() {
    let mut fixture = busy();
    for (caller, expected) in [
        (tenant("a"), json!([["a"], ["x", "y"], [3, 2, 1]])),
        (
            Caller::Admin(Some("b".into())),
            json!([["b"], ["default"], [4]]),
        ),
        (
            Caller::Admin(None),
            json!([["a", "b"], ["x", "y", "default"], [4, 3, 2, 1]]),
        ),
    ] {
        let lists = [
            (Request::ListTenants, "name"),
            (Request::ListQueues, "name"),
            (Request::ListJobs(page(9)), "id"),
        ]
        .map(|(request, field)| {
            column(&fixture.call_as(&caller, request).unwrap()["items"], field)
        });
        assert_eq!(json!(lists), expected, "{caller:?}");
    }
}

#[test]
fn the_administrator_cannot_submit() {
    let mut fixture = Fixture::new();
    let id = fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
    for request in [
        submission(json!({})),
        Request::SubmitWorkflow(Default::default(), None),
        Request::AddTasks(id, Default::default()),
        crons::put("c", "* * * * *", "Allow"),
    ] {
        let result = fixture.call_as(&Caller::Admin(Some("a".into())), request);
        assert_eq!(invalid_field(result).unwrap(), "Authorization");
    }
}

#[test]
fn a_tenants_figures_are_the_sums_over_its_queues() {
    let mut fixture = busy();
    assert_eq!(
        fixture.items(Request::ListTenants),
        json!([{
            "name": "a", "tenant": "a", "weight": 2, "quota": { "cpu": "4" }, "limit": { "cpu": "5" },
            "used": { "cpu": "4" }, "dominantShare": 0.5, "runningJobs": 2,
            "pendingDemand": { "cpu": "2" }, "pendingJobs": 1,
        }])
    );
    assert_fields(
        &fixture.items(Request::ListQueues)[1],
        json!({ "tenant": "a", "used": { "cpu": "3" }, "runningJobs": 1, "pendingJobs": 0 }),
    );
}

#[test]
fn a_report_has_the_gauges_and_counts_each_attempt_once() {
    let mut fixture = busy();
    fixture.end(2, exited(0));
    fixture.wait(700);
    let report = fixture.state.report(7);
    assert_eq!(
        json!([
            report.epoch,
            report.capacity,
            report.allocated,
            report.workers,
            report.outcomes
        ]),
        json!([7, { "cpu": "8" }, { "cpu": "4" }, { "w": 1 }, { "Succeeded": 1 }])
    );
    let queue = &report.queues[0];
    assert_eq!(queue.names, ["a", "x"]);
    assert_eq!(
        (queue.pending_jobs, queue.running_jobs, queue.head_wait),
        (1, 1, 700)
    );
    assert_eq!(
        json!([queue.demand, queue.dominant_share]),
        json!([{ "cpu": "2" }, 0.125])
    );
    assert!(fixture.state.report(7).outcomes.is_empty());
}

#[test]
fn jobs_are_filtered_and_paged_newest_first() {
    let mut fixture = busy();
    for _ in 0..2 {
        fixture
            .workflow(None, json!([{ "name": "t", "replicas": 2 }]))
            .unwrap();
    }
    let filter = |set: fn(&mut Filter)| {
        let mut filter = page(5);
        set(&mut filter);
        filter
    };
    for (filter, ids, more) in [
        (page(5), json!([8, 6, 3, 2, 1]), false),
        (page(4), json!([8, 6, 3, 2]), true),
        (filter(|it| it.before = Some(3)), json!([2, 1]), false),
        (
            filter(|it| (it.before, it.since) = (Some(3), Some(0))),
            json!([1, 2]),
            false,
        ),
        (filter(|it| it.queue = Some("y".into())), json!([2]), false),
        (filter(|it| it.workflow = Some(5)), json!([6]), false),
        (
            filter(|it| it.state = "running".parse().ok()),
            json!([2, 1]),
            false,
        ),
    ] {
        let list = fixture.call(Request::ListJobs(filter.clone())).unwrap();
        assert_eq!(column(&list["items"], "id"), ids, "{filter:?}");
        assert_fields(
            &list,
            json!({ "more": more, "revision": fixture.job(8)["revision"] }),
        );
    }
}

#[test]
fn a_watch_resumes_in_the_order_of_changes_across_tenants() {
    let mut fixture = busy();
    fixture.change(3, Verb::Cancel).unwrap();
    let mut since = Some(0);
    for ids in [json!([1, 2, 4]), json!([3]), json!([])] {
        let request = Request::ListJobs(Filter { since, ..page(3) });
        let list = fixture.call_as(&Caller::Admin(None), request).unwrap();
        assert_eq!(column(&list["items"], "id"), ids);
        since = list["revision"].as_u64();
    }
}

#[test]
fn workflows_are_filtered_and_paged_newest_first() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.workflow(None, json!([{ "name": "t" }])).unwrap();
    }
    fixture.exit(1, "");
    for (state, before, ids, more) in [
        ("", None, json!([5, 3]), true),
        ("", Some(5), json!([3, 1]), false),
        ("failed", None, json!([1]), false),
    ] {
        let filter = Filter {
            state: state.parse().ok(),
            before,
            ..page(2)
        };
        let list = fixture.call(Request::ListWorkflows(filter)).unwrap();
        assert_eq!(column(&list["items"], "id"), ids);
        assert_eq!(list["more"], more);
    }
}
