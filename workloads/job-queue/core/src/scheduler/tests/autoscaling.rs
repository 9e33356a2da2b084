//! The workers that a set of jobs needs.

use super::*;

#[test]
fn demand_fills_the_first_pools_that_can_run_it() {
    let pools = json!([
        { "name": "small", "minReplicas": 1, "maxReplicas": 4, "capacity": { "cpu": 4 } },
        { "name": "large", "maxReplicas": 3, "capacity": { "cpu": 8 } },
    ]);
    for (count, fields, needed) in [
        (0, json!({}), [1, 0]),
        (4, json!({}), [1, 0]),
        (5, json!({}), [2, 0]),
        (16, json!({}), [4, 0]),
        (17, json!({}), [4, 1]),
        (99, json!({}), [4, 3]),
        (2, json!({ "resources": { "cpu": 5 } }), [1, 2]),
        (3, json!({ "resources": { "cpu": 4 } }), [3, 0]),
        (1, json!({ "nodeSelector": { "pool": "large" } }), [1, 1]),
        (1, json!({ "replicas": 3, "antiAffinity": "g" }), [3, 0]),
        (9, json!({ "replicas": 5, "affinity": "g" }), [1, 1]),
        (9, json!({ "queue": "removed" }), [1, 0]),
    ] {
        let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
        cluster.add(count, "a", fields.clone(), HOUR);
        cluster.run_until(SECOND);
        let sizes = workers_needed(&cluster.snapshot);
        assert_eq!(
            [sizes["small"], sizes["large"]],
            needed,
            "{count} of {fields}"
        );
    }
}

#[test]
fn fragmentation_adds_a_worker_if_the_blocked_job_could_use_it() {
    for (quota, max, affinity, needed) in [
        (99, 9, None, [4, 0]),
        (99, 3, None, [3, 1]),
        (6, 9, None, [3, 0]),
        (99, 9, Some("g"), [3, 0]),
    ] {
        let settings = json!({
            "tenants": [{ "name": "a", "quota": { "cpu": quota } }],
            "workerPools": [
                { "name": "w", "minReplicas": 3, "maxReplicas": max, "capacity": { "cpu": 4 } },
                { "name": "spare", "maxReplicas": 1, "capacity": { "cpu": 4 } },
            ],
            "scoring": "Spread",
        });
        let mut cluster = cluster(0, json!({}), settings);
        cluster.add(3, "a", json!({ "affinity": affinity }), HOUR);
        cluster.add(
            1,
            "a",
            json!({ "resources": { "cpu": 4 }, "affinity": affinity }),
            HOUR,
        );
        cluster.run_until(SECOND);
        let sizes = workers_needed(&cluster.snapshot);
        assert_eq!([sizes["w"], sizes["spare"]], needed);
    }
}

#[test]
fn different_pending_jobs_share_one_quota() {
    let settings = json!({
        "tenants": [{ "name": "a", "quota": { "cpu": 3 } }],
        "workerPools": [{ "name": "w", "maxReplicas": 9, "capacity": { "cpu": 1 } }],
    });
    let mut cluster = cluster(0, json!({}), settings);
    for timeout in 1..4 {
        cluster.add(2, "a", json!({ "timeoutSeconds": timeout }), HOUR);
    }
    cluster.run_until(SECOND);
    assert_eq!(workers_needed(&cluster.snapshot)["w"], 3);
}

#[test]
fn a_worker_that_is_out_of_service_is_replaced_while_there_is_demand() {
    for (jobs, broken, needed) in [(0, 0, 2), (1, 0, 2), (2, 0, 3), (2, 1, 3), (1, 1, 2)] {
        let pools =
            json!([{ "name": "w", "minReplicas": 2, "maxReplicas": 9, "capacity": { "cpu": 1 } }]);
        let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
        cluster.change_node(broken, |node| {
            (node.is_schedulable, node.is_out_of_service) = (false, true)
        });
        cluster.add(jobs, "a", json!({}), HOUR);
        cluster.run_until(SECOND);
        assert_eq!(workers_needed(&cluster.snapshot)["w"], needed);
    }
}
