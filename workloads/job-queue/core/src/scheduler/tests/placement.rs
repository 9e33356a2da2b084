//! Node filters, GPU devices, and the bounds on a round's work.

use super::*;
use crate::scheduler::ledger::Free;
use crate::scheduler::round::Round;

#[test]
fn expressions_and_tolerations_match_as_in_kubernetes() {
    let pools = json!([{ "name": "w", "minReplicas": 1, "capacity": { "cpu": 1 }, "taints": { "k": "v" } }]);
    let starts = |affinity: Value, toleration: Value| {
        let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
        cluster.add(
            1,
            "a",
            json!({ "nodeAffinity": affinity, "tolerations": [toleration] }),
            HOUR,
        );
        cluster.run_until(SECOND);
        cluster.attempts() == 1
    };
    for (operator, expected) in [
        ("In", [true, false, false]),
        ("NotIn", [false, true, true]),
        ("Exists", [true, true, false]),
        ("DoesNotExist", [false, false, true]),
    ] {
        let found = [("pool", "w"), ("pool", "x"), ("zone", "w")].map(|(key, value)| {
            let affinity = json!([{ "key": key, "operator": operator, "values": [value] }]);
            starts(affinity, json!({ "key": "k" }))
        });
        assert_eq!(found, expected, "{operator}");
    }
    for (toleration, expected) in [
        (
            json!({ "key": "k", "value": "v", "effect": "NoSchedule" }),
            true,
        ),
        (json!({ "key": "x" }), false),
        (json!({ "key": "k", "value": "x" }), false),
        (json!({ "key": "k", "effect": "NoExecute" }), false),
    ] {
        assert_eq!(starts(json!([]), toleration), expected);
    }
}

#[test]
fn a_blocked_job_does_not_block_an_equal_one_with_a_dedicated_pool() {
    let pools = json!([{ "name": "w", "minReplicas": 1, "capacity": { "cpu": 2 }, "tenant": "b" }]);
    let mut cluster = cluster(0, json!({}), json!({ "workerPools": pools }));
    let jobs = ["a", "b"].map(|tenant| cluster.add(1, tenant, json!({}), HOUR));
    cluster.run_until(SECOND);
    assert_eq!(jobs.map(|jobs| cluster.running(&jobs)), [0, 1]);
}

#[test]
fn an_affinity_group_shares_a_node_only_while_it_runs() {
    let mut cluster = cluster(2, json!({ "cpu": 4 }), json!({ "scoring": "Spread" }));
    let gang = json!({ "replicas": 2, "affinity": "g" });
    let first = cluster.add(1, "a", gang.clone(), SECOND)[0];
    cluster.run_until(2 * SECOND);
    cluster.add(1, "a", json!({ "resources": { "cpu": 3 } }), HOUR);
    let second = cluster.add(1, "a", gang, HOUR)[0];
    cluster.run_until(3 * SECOND);
    assert_eq!(cluster.nodes_of(&[first, second]), [0, 0, 1, 1]);
}

#[test]
fn gpu_capacity_is_tracked_by_device() {
    let request = |text: &str| text.parse().unwrap();
    let mut free = Free::whole(&Node {
        capacity: request("cpu=1,gpu=2"),
        ..Node::default()
    });
    assert!(free.take_exactly(&request("gpu=0.6"), 0b10));
    for (text, count, stranded, fits_on_second) in [
        ("gpu=0.4", 3, 0, true),
        ("gpu=0.5", 2, 400, false),
        ("gpu=2", 0, 1400, false),
        ("cpu=2,gpu=0.1", 0, 1400, false),
        ("cpu=1", 1, 1400, true),
    ] {
        let request = request(text);
        assert_eq!(
            (free.count(&request), free.stranded_gpu(&request)),
            (count, stranded),
            "{text}"
        );
        assert_eq!(
            free.clone().take_exactly(&request, 0b10),
            fits_on_second,
            "{text}"
        );
    }
    assert_eq!(
        [(); 2].map(|()| free.take(&request("gpu=0.4"))),
        [0b10, 0b01]
    );
}

#[test]
fn a_round_starts_at_most_1000_ranks() {
    let mut cluster = cluster(1, json!({ "cpu": 2000 }), json!({}));
    cluster.add(5, "a", json!({ "replicas": 250 }), HOUR);
    for (rounds, started) in [(1, 4), (2, 5)] {
        cluster.run_until(rounds);
        assert_eq!(cluster.attempts(), started);
    }
}

#[test]
fn a_round_examines_2048_blocked_requests() {
    for (blocked, blocker) in [(2047, None), (2048, Some(Blocker::Queue))] {
        let mut cluster = cluster(1, json!({ "cpu": 2 }), json!({}));
        cluster.add(1, "a", json!({ "timeoutSeconds": 1 }), HOUR);
        for more in 0..blocked {
            cluster.add(1, "a", json!({ "resources": { "cpu": 3 + more } }), HOUR);
        }
        let id = cluster.add(1, "a", json!({}), HOUR)[0];
        cluster.run_until(1);
        let why = explain(&cluster.snapshot, 1, id, |_| None);
        assert_eq!(why.map(|why| why.blocker.unwrap()), blocker);
    }
}

#[test]
fn only_a_cluster_of_over_100_nodes_is_sampled() {
    for (workers, is_sampled) in [(100, false), (400, true)] {
        let mut cluster = cluster(workers, json!({ "cpu": 1 }), json!({}));
        let jobs = cluster.add(10, "a", json!({}), HOUR);
        cluster.run_until(1);
        assert_eq!(cluster.nodes_of(&jobs) != Vec::from_iter(0..10), is_sampled);
    }
}

#[test]
fn outdated_nodes_and_those_of_failed_attempts_are_the_last_choice() {
    for (needs_upgraded_node, nodes) in [(false, &[3, 2, 1, 0][..]), (true, &[3, 1, 0])] {
        let mut cluster = cluster(4, json!({ "cpu": 1 }), json!({}));
        cluster.change_node(2, |node| node.is_outdated = true);
        let jobs = cluster.add(4, "a", json!({}), HOUR);
        for id in &jobs {
            cluster.class_mut(*id).avoided_nodes = vec![1, 0];
            cluster.class_mut(*id).needs_upgraded_node = needs_upgraded_node;
        }
        cluster.run_until(SECOND);
        assert_eq!(cluster.nodes_of(&jobs), nodes);
    }
}

#[test]
fn a_sample_includes_the_only_upgraded_node() {
    let mut cluster = cluster(400, json!({ "cpu": 8 }), json!({}));
    (0..399).for_each(|at| cluster.change_node(at, |node| node.is_outdated = true));
    let jobs = cluster.add(8, "a", json!({}), HOUR);
    cluster.run_until(1);
    assert_eq!(cluster.nodes_of(&jobs), [399; 8]);
}

#[test]
fn a_round_visits_few_of_many_distinct_requests_and_finds_the_one_that_fits() {
    // The backlog waits for nodes, for quota, and behind a reservation of each.
    for (capacity, quota, first_cpu) in [(2, 99, 1), (99, 2, 1), (4, 99, 4), (99, 4, 4)] {
        let settings = json!({
            "tenants": [{ "name": "a", "quota": { "cpu": quota } }],
            "workerPools": [
                { "name": "w", "minReplicas": 1, "capacity": { "cpu": capacity, "memory": "1Gi" } },
                { "name": "idle", "minReplicas": 1, "capacity": { "cpu": 9, "memory": "1Gi" }, "taints": { "k": "" } },
            ],
        });
        let mut cluster = cluster(0, json!({}), settings);
        cluster.add(2, "a", json!({}), HOUR);
        cluster.add(1, "a", json!({ "resources": { "cpu": first_cpu } }), HOUR);
        for memory in 1..1000 {
            cluster.add(
                1,
                "a",
                json!({ "resources": { "cpu": 1, "memory": memory } }),
                HOUR,
            );
        }
        let small = cluster.add(1, "a", json!({ "resources": { "memory": 1 } }), HOUR);
        cluster.run_until(1);
        assert_eq!((cluster.running(&small), cluster.attempts()), (1, 3));
        let mut round = Round::new(&cluster.snapshot, 1, 0);
        round.run(None);
        assert_eq!(round.visited, 16, "{capacity} {quota}");
    }
}
