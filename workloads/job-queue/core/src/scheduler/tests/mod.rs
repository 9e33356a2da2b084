//! Scheduling scenarios in simulated time.

mod autoscaling;
mod explanations;
mod guarantees;
mod placement;
mod pods;
mod preemption;
mod reservations;

use serde_json::{Value, json};

use super::*;
use crate::replay::Replay;

const SECOND: Millis = 1000;
const HOUR: Millis = 3600 * SECOND;

/// Tenants `a` and `b` on equal workers, unless `settings` says otherwise.
fn cluster(workers: u32, capacity: Value, settings: Value) -> Replay {
    let mut policy = json!({
        "tenants": [{ "name": "a" }, { "name": "b" }],
        "workerPools": [{ "name": "w", "minReplicas": workers, "maxReplicas": workers, "capacity": capacity }],
        "gracePeriodSeconds": 2,
        "minRunSeconds": 5,
    });
    policy
        .as_object_mut()
        .unwrap()
        .extend(settings.as_object().unwrap().clone());
    Replay::new(serde_json::from_value(policy).unwrap())
}

impl Replay {
    fn add(&mut self, count: usize, tenant: &str, fields: Value, duration: Millis) -> Vec<JobId> {
        let mut spec = json!({ "queue": "default", "resources": { "cpu": 1 } });
        spec.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let spec = serde_json::from_value(spec).unwrap();
        (0..count)
            .map(|_| self.submit(self.now, tenant, &spec, duration))
            .collect()
    }

    /// The class of a job that has not arrived yet.
    fn class_mut(&mut self, id: JobId) -> &mut Class {
        std::sync::Arc::make_mut(&mut self.jobs.get_mut(&id).unwrap().class)
    }

    fn change_node(&mut self, index: usize, change: impl FnOnce(&mut Node)) {
        let mut node = self.snapshot.nodes[index].clone();
        change(&mut node);
        self.snapshot.set_node(node);
    }

    fn running(&self, jobs: &[JobId]) -> usize {
        jobs.iter()
            .filter(|id| self.snapshot.running.contains_key(id))
            .count()
    }

    fn attempts(&self) -> usize {
        self.jobs.values().map(|job| job.starts.len()).sum()
    }

    fn nodes_of(&self, jobs: &[JobId]) -> Vec<usize> {
        jobs.iter()
            .flat_map(|id| &self.jobs[id].slots)
            .map(|slot| slot.node)
            .collect()
    }

    fn why(&self, id: JobId) -> Explanation {
        explain(&self.snapshot, self.now, id, |class| class.timeout).unwrap()
    }
}

/// The example in section 4.1 of the DRF paper.
#[test]
fn dominant_shares_are_equalised() {
    let mut cluster = cluster(1, json!({ "cpu": 9, "memory": "18Gi" }), json!({}));
    let a = cluster.add(
        9,
        "a",
        json!({ "resources": { "cpu": 1, "memory": "4Gi" } }),
        HOUR,
    );
    let b = cluster.add(
        9,
        "b",
        json!({ "resources": { "cpu": 3, "memory": "1Gi" } }),
        HOUR,
    );
    cluster.run_until(60 * SECOND);
    assert_eq!(
        (cluster.running(&a), cluster.running(&b), cluster.attempts()),
        (3, 2, 5)
    );
}

#[test]
fn weights_apply_at_each_level() {
    let tenants = json!([{ "name": "a", "weight": 2, "queues": [{ "name": "x", "weight": 3 }, { "name": "y" }] }, { "name": "b" }]);
    let mut cluster = cluster(3, json!({ "cpu": 4 }), json!({ "tenants": tenants }));
    let jobs = [("a", "x"), ("a", "y"), ("b", "default")]
        .map(|(tenant, queue)| cluster.add(20, tenant, json!({ "queue": queue }), HOUR));
    cluster.run_until(SECOND);
    assert_eq!(jobs.map(|jobs| cluster.running(&jobs)), [6, 2, 4]);
}

#[test]
fn high_priority_preempts_when_the_queue_quota_is_full_but_the_cluster_is_not() {
    let tenants = json!([{ "name": "a", "queues": [{ "quota": { "cpu": 2 } }] }]);
    let mut cluster = cluster(2, json!({ "cpu": 8 }), json!({ "tenants": tenants }));
    let low = cluster.add(3, "a", json!({ "priorityClass": "low" }), HOUR);
    cluster.run_until(SECOND);
    let high = cluster.add(1, "a", json!({ "priorityClass": "high" }), HOUR);
    cluster.run_until(6 * SECOND);
    assert_eq!(cluster.why(high[0]).blocker, Some(Blocker::Preemption));
    cluster.run_until(60 * SECOND);
    // The minimum run time, then the grace period.
    assert_eq!(cluster.jobs[&high[0]].starts, [7 * SECOND]);
    assert_eq!((cluster.running(&low), cluster.attempts()), (1, 3));
}

#[test]
fn a_heavier_queue_reclaims_a_fractional_gpu() {
    let tenants =
        json!([{ "name": "a", "queues": [{ "name": "light" }, { "name": "heavy", "weight": 3 }] }]);
    let mut cluster = cluster(
        1,
        json!({ "cpu": 64, "gpu": 1 }),
        json!({ "tenants": tenants }),
    );
    let job = |queue| json!({ "queue": queue, "resources": { "cpu": 1, "gpu": 0.25 } });
    let light = cluster.add(4, "a", job("light"), HOUR);
    cluster.run_until(10 * SECOND);
    let heavy = cluster.add(4, "a", job("heavy"), HOUR);
    cluster.run_until(300 * SECOND);
    assert_eq!(
        (
            cluster.running(&light),
            cluster.running(&heavy),
            cluster.attempts()
        ),
        (1, 3, 7)
    );
}

#[test]
fn a_late_tenant_reaches_its_share_despite_a_deep_backlog() {
    for (preemption, duration) in [(true, HOUR), (false, 20 * SECOND)] {
        let mut cluster = cluster(4, json!({ "cpu": 4 }), json!({ "preemption": preemption }));
        let early = cluster.add(10_000, "a", json!({}), duration);
        cluster.run_until(10 * SECOND);
        let late = cluster.add(100, "b", json!({}), duration);
        cluster.run_until(21 * SECOND);
        assert_eq!((cluster.running(&early), cluster.running(&late)), (8, 8));
    }
}

#[test]
fn lent_quota_is_reclaimed_and_borrowing_is_limited() {
    let tenants = json!([{ "name": "a", "quota": { "cpu": 2 }, "borrowingLimit": { "cpu": 5 } }, { "name": "b", "quota": { "cpu": 6 } }]);
    let mut cluster = cluster(2, json!({ "cpu": 4 }), json!({ "tenants": tenants }));
    let a = cluster.add(9, "a", json!({}), HOUR);
    cluster.run_until(10 * SECOND);
    assert_eq!(
        cluster.why(a[8]).message,
        "it needs cpu=1, but tenant a has a quota limit of 7 and uses 7"
    );
    let b = cluster.add(9, "b", json!({}), HOUR);
    cluster.run_until(60 * SECOND);
    assert_eq!((cluster.running(&a), cluster.running(&b)), (2, 6));
}

#[test]
fn priority_does_not_reach_across_tenants() {
    let mut cluster = cluster(1, json!({ "cpu": 2 }), json!({}));
    let low = cluster.add(1, "a", json!({ "priorityClass": "low" }), HOUR);
    cluster.add(5, "b", json!({ "priorityClass": "high" }), HOUR);
    cluster.run_until(60 * SECOND);
    assert_eq!((cluster.running(&low), cluster.attempts()), (1, 2));
}

#[test]
fn small_jobs_backfill_only_where_they_do_not_delay_a_gang() {
    let mut cluster = cluster(2, json!({ "cpu": 2 }), json!({ "preemption": false }));
    cluster.add(1, "a", json!({ "timeoutSeconds": 100 }), 100 * SECOND);
    let gang = cluster.add(1, "a", json!({ "replicas": 4 }), 10 * SECOND)[0];
    let [unbounded, long, short] = [None, Some(101), Some(50)]
        .map(|timeout| cluster.add(1, "a", json!({ "timeoutSeconds": timeout }), SECOND)[0]);
    cluster.run_until(10 * SECOND);
    let why = cluster.why(gang);
    assert_eq!(
        (why.blocker, why.position, why.expected_start),
        (Some(Blocker::Gang), Some(1), Some(100 * SECOND))
    );
    assert_eq!(cluster.why(long).blocker, Some(Blocker::Reservation));
    cluster.run_until(HOUR);
    assert_eq!(
        [short, gang, unbounded, long].map(|id| cluster.jobs[&id].starts[0] / SECOND),
        [0, 100, 110, 110]
    );
}

#[test]
fn small_jobs_do_not_keep_a_large_one_from_its_quota() {
    let mut cluster = cluster(
        1,
        json!({ "cpu": 16 }),
        json!({ "tenants": [{ "name": "a", "quota": { "cpu": 4 } }] }),
    );
    cluster.add(1, "a", json!({}), 10 * SECOND);
    let large = cluster.add(1, "a", json!({ "resources": { "cpu": 4 } }), SECOND)[0];
    cluster.add(100, "a", json!({}), 7 * SECOND);
    cluster.run_until(60 * SECOND);
    assert_eq!(cluster.jobs[&large].starts, [10 * SECOND]);
}

#[test]
fn a_low_priority_job_finishes_under_constant_high_priority_load() {
    let mut cluster = cluster(1, json!({ "cpu": 1 }), json!({ "starvationSeconds": 30 }));
    let low = cluster.add(1, "a", json!({ "priorityClass": "low" }), 35 * SECOND)[0];
    cluster.add(1000, "a", json!({ "priorityClass": "high" }), 3 * SECOND);
    cluster.run_until(300 * SECOND);
    // It is protected for 5, 10, 20 and then 40 seconds.
    assert_eq!(
        (
            cluster.jobs[&low].starts.len(),
            cluster.jobs[&low].finished_at.is_some()
        ),
        (4, true)
    );
}

#[test]
fn a_cpu_quota_holds_whichever_tenant_has_the_gpu() {
    for holder in ["a", "b"] {
        let tenants =
            json!([{ "name": "a", "quota": { "gpu": 1 } }, { "name": "b", "quota": { "cpu": 2 } }]);
        let mut cluster = cluster(
            1,
            json!({ "cpu": 4, "gpu": 1 }),
            json!({ "tenants": tenants }),
        );
        cluster.add(1, holder, json!({ "resources": { "gpu": 1 } }), HOUR);
        cluster.add(4, "a", json!({}), HOUR);
        cluster.run_until(10 * SECOND);
        let guaranteed = cluster.add(2, "b", json!({}), HOUR);
        cluster.run_until(60 * SECOND);
        assert_eq!(
            (cluster.running(&guaranteed), cluster.attempts()),
            (2, 7),
            "{holder}"
        );
    }
}

#[test]
fn a_tenant_with_a_large_share_does_not_starve() {
    let mut cluster = cluster(
        1,
        json!({ "cpu": 4, "gpu": 1 }),
        json!({ "starvationSeconds": 10 }),
    );
    cluster.add(1, "b", json!({ "resources": { "gpu": 1 } }), HOUR);
    cluster.add(1000, "a", json!({}), SECOND);
    let job = cluster.add(1, "b", json!({}), SECOND)[0];
    cluster.run_until(15 * SECOND);
    assert!(cluster.jobs[&job].finished_at.is_some());
}

#[test]
fn gangs_that_their_own_tenant_blocks_do_not_hold_up_others() {
    let mut cluster = cluster(2, json!({ "cpu": 2 }), json!({ "preemption": false }));
    cluster.add(1, "a", json!({ "resources": { "cpu": "10m" } }), HOUR);
    for timeout in 1..10 {
        cluster.add(
            1,
            "a",
            json!({ "replicas": 4, "timeoutSeconds": timeout }),
            SECOND,
        );
    }
    cluster.run_until(SECOND);
    cluster.add(1, "b", json!({}), 10 * SECOND);
    cluster.add(1, "b", json!({}), 3 * SECOND);
    let gang = cluster.add(1, "b", json!({ "replicas": 3 }), SECOND)[0];
    cluster.add(100, "b", json!({}), 7 * SECOND);
    cluster.run_until(60 * SECOND);
    assert_eq!(cluster.jobs[&gang].starts, [11 * SECOND]);
}

#[test]
fn a_fraction_does_not_span_gpus() {
    let mut cluster = cluster(1, json!({ "cpu": 8, "gpu": 2 }), json!({}));
    let jobs = cluster.add(3, "a", json!({ "resources": { "gpu": 0.6 } }), HOUR);
    cluster.run_until(SECOND);
    assert_eq!(cluster.running(&jobs), 2);
    assert_eq!(
        [0, 1].map(|at| cluster.jobs[&jobs[at]].slots[0].gpus),
        [0b01, 0b10]
    );
}

#[test]
fn scoring_packs_spreads_or_keeps_gpus_usable() {
    for (scoring, nodes) in [("BinPack", [0, 0, 0]), ("Spread", [0, 1, 2])] {
        let mut cluster = cluster(3, json!({ "cpu": 4 }), json!({ "scoring": scoring }));
        let jobs = cluster.add(3, "a", json!({}), HOUR);
        cluster.run_until(SECOND);
        assert_eq!(cluster.nodes_of(&jobs), nodes);
    }
    // Packing both CPU jobs onto one node strands its GPU.
    for (scoring, running) in [("BinPack", 1), ("LeastFragmentation", 2)] {
        let mut cluster = cluster(
            2,
            json!({ "cpu": 4, "gpu": 1 }),
            json!({ "scoring": scoring }),
        );
        cluster.add(2, "a", json!({ "resources": { "cpu": 2 } }), HOUR);
        let gpu_jobs = cluster.add(2, "a", json!({ "resources": { "cpu": 2, "gpu": 1 } }), HOUR);
        cluster.run_until(SECOND);
        assert_eq!(cluster.running(&gpu_jobs), running, "{scoring}");
    }
}

#[test]
fn filters_place_and_explain() {
    let pools = json!([
        { "name": "plain", "minReplicas": 2, "capacity": { "cpu": 8, "licence": 1 } },
        { "name": "ssd", "minReplicas": 1, "capacity": { "cpu": 8 }, "taints": { "ssd": "" } },
        { "name": "private", "minReplicas": 1, "capacity": { "cpu": 8 }, "tenant": "b" },
    ]);
    for (fields, nodes, blocker) in [
        (
            json!({ "nodeSelector": { "pool": "ssd" }, "tolerations": [{ "key": "ssd" }] }),
            &[2, 2, 2][..],
            None,
        ),
        (
            json!({ "nodeSelector": { "pool": "ssd" } }),
            &[],
            Some(Blocker::Taint),
        ),
        (
            json!({ "nodeAffinity": [{ "key": "pool", "operator": "NotIn", "values": ["plain", "ssd"] }] }),
            &[],
            Some(Blocker::Selector),
        ),
        (
            json!({ "resources": { "licence": 1 } }),
            &[0, 1],
            Some(Blocker::Capacity),
        ),
        (
            json!({ "antiAffinity": "x" }),
            &[0, 1],
            Some(Blocker::Affinity),
        ),
        (
            json!({ "affinity": "x", "resources": { "cpu": 3 } }),
            &[0, 0],
            Some(Blocker::Affinity),
        ),
    ] {
        let mut cluster = cluster(
            0,
            json!({}),
            json!({ "workerPools": pools, "scoring": "Spread" }),
        );
        let jobs = cluster.add(3, "a", fields.clone(), HOUR);
        cluster.run_until(SECOND);
        assert_eq!(cluster.nodes_of(&jobs), nodes, "{fields}");
        assert_eq!(
            explain(&cluster.snapshot, SECOND, jobs[2], |_| None).and_then(|why| why.blocker),
            blocker,
            "{fields}"
        );
    }
}

#[test]
fn demand_beyond_a_quota_adds_no_workers() {
    let pools =
        json!([{ "name": "w", "minReplicas": 1, "maxReplicas": 50, "capacity": { "cpu": 2 } }]);
    let mut cluster = cluster(
        0,
        json!({}),
        json!({ "workerPools": pools, "tenants": [{ "name": "a", "quota": { "cpu": 7 } }] }),
    );
    cluster.add(100, "a", json!({}), HOUR);
    cluster.run_until(SECOND);
    assert_eq!(workers_needed(&cluster.snapshot)["w"], 4);
}

/// With jobs that never end and no minimum run time, only the rules themselves can stop a preemption loop.
#[test]
fn preemption_settles_within_capacity_and_quotas() {
    let soaks = std::env::var_os("QUORATE_SOAK").is_some();
    for seed in 0..if soaks { 200 } else { 40 } {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut share = |name| json!({ "name": name, "weight": rng.u32(1..4), "quota": { "cpu": rng.u32(0..6) }, "borrowingLimit": { "cpu": rng.u32(4..16) } });
        let tenants = ["a", "b", "c"].map(|name| {
            let mut tenant = share(name);
            tenant["queues"] = json!([share("x"), share("y")]);
            tenant
        });
        let mut cluster = cluster(
            3,
            json!({ "cpu": 4, "gpu": 2 }),
            json!({ "tenants": tenants, "minRunSeconds": 0, "gracePeriodSeconds": 1 }),
        );
        for _ in 0..25 {
            let fields = json!({
                "queue": rng.choice(["x", "y"]),
                "priorityClass": rng.choice(["low", "normal", "high"]),
                "replicas": rng.choice([1, 1, 1, 2, 3]),
                "antiAffinity": rng.choice([None, None, Some("x")]),
                "resources": { "cpu": rng.u32(1..4), "gpu": rng.choice([0.0, 0.0, 0.3, 0.5, 1.0, 2.0]) },
            });
            cluster.add(1, rng.choice(["a", "b", "c"]).unwrap(), fields, HOUR);
            cluster.run_until(cluster.now + rng.u64(1..SECOND));
            let snapshot = &cluster.snapshot;
            assert!(
                snapshot
                    .node_usage()
                    .all(|(node, used)| used.count_in(&node.capacity) > 0),
                "seed {seed}"
            );
            assert!(
                snapshot
                    .accounts()
                    .iter()
                    .enumerate()
                    .all(|(id, account)| snapshot.usage(id).get("cpu") <= account.limit.get("cpu")),
                "seed {seed}"
            );
        }
        cluster.run_until(35 * SECOND);
        let settled = cluster.attempts();
        cluster.run_until(40 * SECOND);
        assert_eq!(cluster.attempts(), settled, "seed {seed}");
    }
}
