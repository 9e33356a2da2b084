//! Kubernetes nodes, jobs with an image, and Pods that other clients create.

use super::*;
use crate::pods::{CreatedPod, ExternalPod, ObservedPod, PodGroup, PodSource, PodSync, Refusal};
use crate::scheduler::{Backend, Expression, Node, Requirements, Wait};

fn node(number: usize) -> Node {
    let capacity = || "cpu=4,pods=2".parse().unwrap();
    Node {
        name: format!("node/{number}"),
        backend: Backend::Kubernetes,
        capacity: capacity(),
        available: capacity(),
        is_schedulable: true,
        ..Node::default()
    }
}

/// A gang with a Pod for each number of CPUs.
fn group(queue: &str, cpus: &[u32]) -> PodGroup {
    let pods = cpus.iter().enumerate().map(|(at, cpu)| ExternalPod {
        name: format!("pod{at}"),
        uid: format!("uid{at}"),
        requirements: Requirements {
            backend: Backend::Kubernetes,
            resources: format!("cpu={cpu}").parse().unwrap(),
            ..Requirements::default()
        },
    });
    PodGroup {
        tenant: "a".into(),
        name: "gang".into(),
        queue: queue.into(),
        priority: 5,
        pods: pods.collect(),
        is_batch_job: false,
    }
}

fn batch_job(pods: usize) -> PodGroup {
    let mut group = group("default", &[2]);
    group.pods[0].requirements.is_delegated = true;
    PodGroup {
        pods: vec![group.pods[0].clone(); pods],
        is_batch_job: true,
        ..group
    }
}

fn created(uid: &str, requests: &str) -> CreatedPod {
    let requirements = Requirements {
        resources: requests.parse().unwrap(),
        ..Requirements::default()
    };
    CreatedPod {
        uid: uid.into(),
        requirements,
    }
}

fn first_rank(job: u64) -> ProcessId {
    ProcessId {
        job,
        attempt: 1,
        rank: 0,
    }
}

impl Fixture {
    fn on_kubernetes() -> Self {
        let mut fixture =
            Self::with(json!({ "tenants": [{ "name": "a", "namespace": "ns" }, { "name": "b" }] }));
        fixture.observe(|it| it.nodes = Some(vec![node(0)]));
        fixture
    }

    fn observe(&mut self, fill: impl FnOnce(&mut PodSync)) {
        let mut sync = PodSync::default();
        fill(&mut sync);
        self.state.sync_pods(sync);
        self.state.schedule(0);
        self.state.audit_indexes();
    }

    fn with_quota(quota: Value) -> Self {
        let tenant = json!({ "name": "a", "namespace": "ns", "quota": quota });
        let mut fixture = Self::with(json!({ "tenants": [tenant] }));
        fixture.observe(|it| it.nodes = Some(vec![node(0), node(1)]));
        fixture
    }

    /// Reports a Pod of job 1 as bound.
    fn observe_pod(&mut self, rank: u32, node: &str, requests: &str) {
        let pod = ObservedPod {
            node: Some(node.into()),
            requests: requests.parse().ok(),
        };
        self.observe(|it| it.observed = [((1, 1), [(rank, pod)].into())].into());
    }

    fn used_cpu(&mut self) -> Value {
        self.items(Request::ListTenants)[0]["used"]["cpu"].take()
    }

    fn end_pod(&mut self, id: ProcessId, exit: Exit) {
        let report = proto::Report {
            id: Some(id),
            exit: Some(exit),
            ..Default::default()
        };
        self.observe(|it| it.reports.push(report));
    }
}

#[test]
fn a_gang_binds_once_each_rank_has_its_first_pod() {
    let mut fixture = Fixture::on_kubernetes();
    fixture
        .submit(json!({ "image": "x", "replicas": 2 }))
        .unwrap();
    let pods = fixture.state.pod_plan().assignments;
    assert_eq!([&pods[1].namespace, &pods[1].node], ["ns", "node/0"]);
    assert!(matches!(&pods[1].source, PodSource::Create(it) if it.env["QUORATE_RANK"] == "1"));
    for (rank, uid, second) in [(0, "x", None), (0, "y", None), (1, "z", Some("z"))] {
        fixture.observe(|it| it.created.push((pods[rank].id, created(uid, "cpu=1"))));
        let pods = fixture.state.pod_plan().assignments;
        assert_eq!([pods[0].uid(), pods[1].uid()], [Some("x"), second]);
        assert_eq!(pods[0].may_bind, second.is_some());
    }
}

#[test]
fn a_pod_that_cannot_start_stops_only_its_own_attempt() {
    let mut fixture = Fixture::on_kubernetes();
    let job = fixture.submit(json!({ "image": "x" })).unwrap();
    for (attempt, stop) in [(0, None), (1, Some("no image"))] {
        let id = ProcessId {
            job,
            attempt,
            rank: 0,
        };
        fixture.observe(|it| it.failing.push((id, "no image".into())));
        assert_eq!(
            fixture.state.pod_plan().assignments[0].stop.as_deref(),
            stop
        );
    }
}

#[test]
fn the_backend_neither_sees_nor_ends_a_workers_process() {
    let mut fixture = Fixture::on_kubernetes();
    let id = fixture.submit(json!({})).unwrap();
    assert!(fixture.state.pod_plan().assignments.is_empty());
    fixture.end_pod(fixture.running()[0].0, exited(0));
    assert_eq!(fixture.job(id)["state"], "Running");
}

#[test]
fn a_pod_beyond_a_nodes_count_starts_as_soon_as_a_node_joins() {
    let mut fixture = Fixture::on_kubernetes();
    for _ in 0..3 {
        fixture.submit(json!({ "image": "x" })).unwrap();
    }
    assert_eq!(fixture.state.pod_plan().assignments.len(), 2);
    fixture.observe(|it| it.nodes = Some(vec![node(0), node(1)]));
    assert_eq!(fixture.state.pod_plan().assignments.len(), 3);
}

#[test]
fn only_tenants_with_a_namespace_see_kubernetes_nodes() {
    let mut fixture = Fixture::on_kubernetes();
    let cordoned = Node {
        is_schedulable: false,
        ..node(1)
    };
    fixture.observe(|it| it.nodes = Some(vec![cordoned]));
    let both = json!(["Ready", "Unschedulable"]);
    for (caller, states) in [
        (tenant("a"), &both),
        (Caller::Admin(None), &both),
        (tenant("b"), &json!(["Ready"])),
    ] {
        let nodes = fixture.call_as(&caller, Request::ListNodes).unwrap();
        assert_eq!(column(&nodes["items"], "state"), *states);
    }
}

#[test]
fn removed_nodes_are_dropped_from_the_snapshot_only_in_bulk() {
    // A worker and one node remain, which allows for 1,004 entries.
    for (nodes, entries) in [(1003, 1004), (1004, 2)] {
        let mut fixture = Fixture::on_kubernetes();
        fixture.observe(|it| it.nodes = Some((0..nodes).map(node).collect()));
        fixture.observe(|it| it.nodes = Some(vec![node(0)]));
        fixture.wait(0);
        assert_eq!(fixture.state.snapshot.nodes().len(), entries);
    }
}

#[test]
fn external_pods_are_one_job_that_only_their_owner_stops_or_retries() {
    let mut fixture = Fixture::on_kubernetes();
    for _ in 0..2 {
        fixture.observe(|it| it.groups.push(group("default", &[1, 2])));
    }
    assert_fields(
        &fixture.job(1),
        json!({ "name": "gang", "priority": 5, "replicas": 2 }),
    );
    assert_eq!(
        fixture.items(Request::ListTenants)[0]["used"],
        json!({ "cpu": "3" })
    );
    assert_eq!(
        column(&fixture.records(Journal::Audit), "actor"),
        json!(["kubernetes"])
    );
    assert!(matches!(
        fixture.change(1, Verb::Cancel),
        Err(Error::Conflict(_))
    ));
    for uid in ["uid0", "uid1"] {
        let pod = fixture.state.pod_plan().assignments.remove(0);
        assert_eq!(
            (pod.uid(), pod.may_bind, &pod.stop),
            (Some(uid), true, &None)
        );
        fixture.end_pod(pod.id, exited(1));
    }
    assert_eq!(fixture.job(1)["state"], "Failed");
}

#[test]
fn preempted_external_pods_are_not_placed_again() {
    let mut fixture = Fixture::on_kubernetes();
    fixture.observe(|it| it.groups.push(group("default", &[4])));
    fixture
        .submit(json!({ "image": "x", "priorityClass": "high" }))
        .unwrap();
    fixture.wait(30_000);
    fixture.end_pod(
        fixture.state.pod_plan().assignments[0].id,
        Exit::interrupted("deleted"),
    );
    assert_fields(
        &fixture.job(1),
        json!({ "state": "Failed", "message": "it was preempted by job 2" }),
    );
}

#[test]
fn a_pending_group_is_replaced_when_it_changes() {
    for (next, state, jobs) in [
        (Some(group("default", &[9])), "Pending", 1),
        (Some(group("default", &[9, 9])), "Cancelled", 2),
        (Some(group("other", &[9])), "Cancelled", 2),
        (None, "Cancelled", 1),
    ] {
        let mut fixture = Fixture::on_kubernetes();
        fixture.observe(|it| it.groups.push(group("default", &[9])));
        fixture.observe(|it| it.groups.extend(next));
        assert_eq!(fixture.job(1)["state"], state);
        assert_eq!(fixture.state.rows().jobs.len(), jobs);
    }
}

#[test]
fn a_resized_pod_counts_and_is_billed_at_each_size() {
    let mut fixture = Fixture::with_quota(json!({ "cpu": "2" }));
    fixture.observe(|it| it.groups.push(group("default", &[1])));
    fixture.wait(1000);
    fixture.observe_pod(0, "node/0", "cpu=3");
    let next = fixture.submit(json!({ "image": "x" })).unwrap();
    assert_eq!(fixture.used_cpu(), "3");
    assert_eq!(fixture.job(next)["state"], "Pending");
    let revision = fixture.job(1)["revision"].take();
    fixture.observe_pod(0, "node/0", "cpu=3");
    assert_eq!(fixture.job(1)["revision"], revision);
    fixture.wait(1000);
    fixture.end_pod(first_rank(1), exited(0));
    assert_eq!(fixture.job(next)["state"], "Running");
    assert_eq!(
        fixture.records(Journal::Usage)[0]["resourceSeconds"]["cpu"],
        4.0
    );
}

#[test]
fn a_job_is_placed_again_as_admitted_within_its_attempt() {
    let mut fixture = Fixture::on_kubernetes();
    let labelled = Node {
        labels: [("pool".into(), "b".into())].into(),
        ..node(1)
    };
    let mut pod = created("x", "cpu=3");
    pod.requirements.selector_terms =
        vec![labelled.labels.iter().map(Expression::equals).collect()];
    let id = fixture.submit(json!({ "image": "x" })).unwrap();
    fixture.observe(|it| it.nodes = Some(vec![node(0), labelled]));
    for uid in [None, Some("x")] {
        fixture.observe(|it| it.created.push((first_rank(id), pod.clone())));
        assert_eq!(fixture.state.pod_plan().assignments[0].uid(), uid);
    }
    assert_fields(
        &fixture.job(id),
        json!({ "attempt": 1, "nodes": ["node/1"], "pastAttempts": [] }),
    );
    assert_eq!(fixture.used_cpu(), "3");
}

#[test]
fn a_pod_that_is_admitted_above_the_quota_fails_its_job() {
    let mut fixture = Fixture::with_quota(json!({ "memory": "256Mi" }));
    let id = fixture.submit(json!({ "image": "x" })).unwrap();
    fixture.observe(|it| {
        it.created
            .push((first_rank(id), created("x", "memory=1Gi")))
    });
    let job = fixture.job(id);
    assert_eq!(job["state"], "Failed");
    assert!(job["message"].to_string().contains("memory=1Gi"), "{job}");
}

#[test]
fn a_refused_pod_uses_no_attempt() {
    let mut fixture = Fixture::on_kubernetes();
    let id = fixture
        .submit(json!({ "image": "x", "retries": 3 }))
        .unwrap();
    for _ in 0..20 {
        fixture.observe(|it| {
            it.refused
                .push((first_rank(id), Refusal::Temporary("full".into())))
        });
        assert_fields(
            &fixture.job(id),
            json!({ "state": "Pending", "attempt": 0 }),
        );
        fixture.wait(60_000);
    }
    fixture.observe(|it| {
        it.refused
            .push((first_rank(id), Refusal::Permanent("too large".into())))
    });
    assert_fields(
        &fixture.job(id),
        json!({ "state": "Failed", "message": "its Pod was refused: too large" }),
    );
}

#[test]
fn only_jobs_with_quota_are_shown_to_autoscalers() {
    let mut fixture = Fixture::with_quota(json!({ "cpu": "2" }));
    for _ in 0..3 {
        fixture
            .submit(json!({ "image": "x", "resources": { "gpu": "1" } }))
            .unwrap();
    }
    fixture.observe(|it| it.groups.push(group("default", &[3])));
    let plan = fixture.state.pod_plan();
    assert_eq!(
        Vec::from_iter(plan.placeholders.iter().map(|it| it.job)),
        [1, 2]
    );
    assert_eq!(plan.waits["uid0"], Wait::Quota);
}

#[test]
fn an_ended_pod_of_an_external_gang_frees_its_quota() {
    let mut fixture = Fixture::on_kubernetes();
    fixture.observe(|it| it.groups.push(group("default", &[1, 2])));
    fixture.end_pod(first_rank(1), exited(1));
    fixture.observe_pod(1, "node/0", "cpu=2");
    assert_eq!(fixture.used_cpu(), "2");
}

#[test]
fn a_batch_job_follows_its_pods_and_is_queued_again_when_it_grows() {
    let mut fixture = Fixture::with_quota(json!({ "cpu": "2" }));
    fixture.observe(|it| it.groups.push(batch_job(1)));
    fixture.wait(1000);
    fixture.observe_pod(0, "node/1", "cpu=2");
    assert_eq!(fixture.job(1)["nodes"], json!(["node/1"]));
    fixture.wait(1000);
    fixture.observe(|it| it.groups.push(batch_job(2)));
    assert!(fixture.state.pod_plan().batch_jobs[0].stop.is_some());
    fixture.observe(|it| {
        it.groups.push(batch_job(2));
        it.reports.push(proto::Report {
            id: Some(first_rank(1)),
            exit: Some(Exit::interrupted("suspended")),
            ..Default::default()
        });
    });
    assert_fields(
        &fixture.job(2),
        json!({ "state": "Pending", "replicas": 2 }),
    );
    // The second before the binding is free.
    assert_eq!(
        fixture.records(Journal::Usage)[0]["resourceSeconds"]["cpu"],
        2.0
    );
}

#[test]
fn a_batch_job_stays_held_through_changes_until_it_is_resumed_or_deleted() {
    let mut fixture = Fixture::on_kubernetes();
    let change = |fixture: &mut Fixture, verb| fixture.state.change_job(1, verb).unwrap();
    let hold = |fixture: &mut Fixture, ranks: u32| {
        change(fixture, Verb::Suspend);
        let assignment = fixture.state.pod_plan().batch_jobs.remove(0);
        assert_eq!((assignment.ranks, assignment.stop.is_some()), (ranks, true));
        let reports = (0..ranks).map(|rank| proto::Report {
            id: Some(ProcessId {
                rank,
                ..assignment.id
            }),
            exit: Some(Exit::interrupted("its Job was suspended")),
            ..Default::default()
        });
        fixture.observe(|it| it.reports = reports.collect());
    };
    fixture.observe(|it| it.groups = vec![batch_job(2)]);
    hold(&mut fixture, 2);
    for groups in [Vec::new(), vec![batch_job(1)]] {
        fixture.observe(|it| {
            it.groups = groups;
            it.batch_job_uids = Some(["uid0".to_owned()].into());
        });
        let plan = fixture.state.pod_plan();
        assert_eq!((plan.held["uid0"], plan.batch_jobs.len()), (1, 0));
    }
    change(&mut fixture, Verb::Resume);
    fixture.observe(|it| it.groups = vec![batch_job(1)]);
    hold(&mut fixture, 1);
    fixture.observe(|it| it.batch_job_uids = Some(BTreeSet::new()));
    assert_eq!(fixture.job(1)["state"], "Cancelled");
}
