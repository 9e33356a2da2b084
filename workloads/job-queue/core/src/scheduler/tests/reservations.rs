//! Which blocked jobs reserve resources, and which later jobs may backfill.

use super::*;

#[test]
fn a_job_backfills_if_it_ends_in_time_or_fits_beside_the_reservation() {
    for (capacity, quota) in [(8, 99), (99, 8), (8, 8)] {
        for (timeout, backfilled) in [(Some(30), 3), (Some(31), 1), (None, 1)] {
            let tenants = json!([{ "name": "a", "quota": { "cpu": quota } }]);
            let mut cluster = cluster(1, json!({ "cpu": capacity }), json!({ "tenants": tenants }));
            for (cpu, timeout) in [(1, 50), (2, 30), (1, 10), (1, 20)] {
                cluster.add(
                    1,
                    "a",
                    json!({ "resources": { "cpu": cpu }, "timeoutSeconds": timeout }),
                    HOUR,
                );
            }
            // It can start after 30 seconds, and then leaves one CPU.
            cluster.add(1, "a", json!({ "resources": { "cpu": 6 } }), HOUR);
            let later = cluster.add(3, "a", json!({ "timeoutSeconds": timeout }), HOUR);
            cluster.run_until(1);
            assert_eq!(
                cluster.running(&later),
                backfilled,
                "{capacity} {quota} {timeout:?}"
            );
        }
    }
}

#[test]
fn nodes_are_reserved_for_the_first_two_jobs_and_a_tenants_first_gang() {
    let names = ["p", "q", "r", "s"];
    let pools =
        names.map(|name| json!({ "name": name, "minReplicas": 1, "capacity": { "cpu": 2 } }));
    for (replicas, backfilled) in [
        ([1, 1, 1, 1], [0, 0, 1, 1]),
        ([1, 1, 2, 2], [0, 0, 0, 1]),
        ([2, 1, 2, 1], [0, 0, 1, 1]),
    ] {
        let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
        let mut add = |at: usize, replicas, cpu| {
            let fields = json!({ "nodeSelector": { "pool": names[at] }, "replicas": replicas, "resources": { "cpu": cpu } });
            cluster.add(1, "a", fields, HOUR)
        };
        for (at, replicas) in replicas.into_iter().enumerate() {
            add(at, 1, 1);
            add(at, replicas, 2 / replicas);
        }
        let later = [0, 1, 2, 3].map(|at| add(at, 1, 1));
        cluster.run_until(1);
        assert_eq!(
            later.map(|jobs| cluster.running(&jobs)),
            backfilled,
            "{replicas:?}"
        );
    }
}

#[test]
fn a_reservation_binds_other_tenants_unless_its_own_tenants_long_job_blocks_it() {
    for (owner, timeout, tenant, backfilled) in [
        ("a", 600, "b", 0),
        ("a", 601, "b", 1),
        ("a", 601, "a", 0),
        ("b", 601, "b", 0),
    ] {
        let mut cluster = cluster(1, json!({ "cpu": 4 }), json!({}));
        cluster.add(1, owner, json!({ "timeoutSeconds": timeout }), HOUR);
        cluster.add(
            1,
            "b",
            json!({ "resources": { "cpu": 2 }, "timeoutSeconds": 700 }),
            HOUR,
        );
        cluster.add(1, "a", json!({ "resources": { "cpu": 4 } }), HOUR);
        // This job waits behind the reservation, and gets one of its own.
        cluster.add(1, "a", json!({}), HOUR);
        let later = cluster.add(1, tenant, json!({}), HOUR);
        cluster.run_until(1);
        assert_eq!(
            cluster.running(&later),
            backfilled,
            "{owner} {timeout} {tenant}"
        );
    }
}
