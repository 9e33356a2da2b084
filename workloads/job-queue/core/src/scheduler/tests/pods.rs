//! Jobs whose nodes kube-scheduler picks, and what pending Pods wait for.

use super::*;

/// One Kubernetes node with two CPUs.
fn kubernetes(tenants: Value) -> Replay {
    let mut cluster = cluster(
        1,
        json!({ "cpu": 2, "pods": 9 }),
        json!({ "tenants": tenants }),
    );
    cluster.change_node(0, |node| node.backend = Backend::Kubernetes);
    cluster
}

fn add_delegated(cluster: &mut Replay, count: usize, tenant: &str) -> Vec<JobId> {
    let jobs = cluster.add(count, tenant, json!({ "image": "x" }), HOUR);
    for id in &jobs {
        cluster.class_mut(*id).ranks[0].0.is_delegated = true;
    }
    jobs
}

#[test]
fn a_delegated_job_needs_only_quota() {
    let mut cluster = kubernetes(json!([{ "name": "a", "quota": { "cpu": 3 } }]));
    let jobs = add_delegated(&mut cluster, 4, "a");
    cluster.run_until(SECOND);
    let unbound = cluster.snapshot.node_index(UNBOUND_NODE);
    assert_eq!(cluster.nodes_of(&jobs), [0, 0, unbound]);
    assert_eq!(cluster.why(jobs[3]).blocker, Some(Blocker::Quota));
}

#[test]
fn a_guaranteed_delegated_job_preempts_and_no_borrower_is_admitted_meanwhile() {
    let mut cluster = kubernetes(json!([{ "name": "a", "quota": { "cpu": 1 } }, { "name": "b" }]));
    add_delegated(&mut cluster, 2, "b");
    cluster.run_until(SECOND);
    let [borrower, guaranteed] = ["b", "a"].map(|tenant| add_delegated(&mut cluster, 1, tenant));
    cluster.run_until(7 * SECOND);
    assert_eq!(cluster.running(&borrower), 0);
    cluster.run_until(8 * SECOND);
    assert_eq!(cluster.nodes_of(&guaranteed), [0]);
}

#[test]
fn only_the_pods_that_the_quota_covers_wait_for_capacity() {
    let mut cluster = kubernetes(json!([{ "name": "a", "quota": { "cpu": 3 } }]));
    cluster.add(4, "a", json!({ "image": "x" }), HOUR);
    cluster.add(1, "a", json!({}), HOUR);
    cluster.run_until(SECOND);
    assert_eq!(
        pod_waits(&cluster.snapshot),
        [(3, Wait::Capacity), (4, Wait::Quota)].into()
    );
}
