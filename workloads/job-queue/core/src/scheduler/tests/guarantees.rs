//! What a quota guarantees against other tenants' reservations and jobs.

use super::*;

/// The minimum run time, the grace period, and the interval of rounds.
const PREEMPTION_DELAY: Millis = 7500;

/// Two workers of two CPUs, and tenants `a`, `b` and `c`. A quota of 0 stands for none.
fn shared(quotas: [u32; 3], mut settings: Value) -> Replay {
    let tenants = ["a", "b", "c"].into_iter().zip(quotas);
    settings["tenants"] = tenants
        .map(|(name, cpu)| match cpu {
            0 => json!({ "name": name }),
            _ => json!({ "name": name, "quota": { "cpu": cpu } }),
        })
        .collect();
    cluster(2, json!({ "cpu": 2 }), settings)
}

/// Adds jobs of one CPU that never all end at once.
fn add_stream(cluster: &mut Replay, tenant: &str) {
    for number in 0..300 {
        cluster.add(1, tenant, json!({}), 3000 + 137 * (number % 7));
    }
}

fn wait_of(cluster: &Replay, id: JobId) -> Millis {
    let job = &cluster.jobs[&id];
    job.starts
        .first()
        .map_or(Millis::MAX, |at| at - job.submitted_at)
}

#[test]
fn a_waiting_gang_holds_up_no_guaranteed_or_short_job_and_no_tenant_for_ever() {
    for (quotas, timeout, wait) in [
        ([0, 0, 2], Some(5), 0),
        ([0, 0, 2], None, 0),
        ([1, 4, 2], None, 0),
        ([0, 0, 0], Some(5), 0),
        ([0, 0, 0], None, 8 * SECOND),
    ] {
        let mut cluster = shared(quotas, json!({ "starvationSeconds": 10 }));
        cluster.add(1, "a", json!({}), 300 * SECOND);
        cluster.run_until(SECOND);
        let gang = cluster.add(1, "b", json!({ "replicas": 4 }), SECOND)[0];
        // It waits behind the gang, with a reservation of its own.
        cluster.add(1, "b", json!({ "replicas": 3 }), SECOND);
        cluster.run_until(2 * SECOND);
        let message = cluster.why(gang).message;
        assert_eq!(message.contains("it borrows"), quotas[1] == 0, "{message}");
        let job = cluster.add(1, "c", json!({ "timeoutSeconds": timeout }), SECOND)[0];
        cluster.run_until(HOUR);
        assert_eq!(wait_of(&cluster, job), wait, "{quotas:?} {timeout:?}");
        assert_eq!(cluster.jobs[&gang].starts, [300 * SECOND]);
    }
}

#[test]
fn a_queues_quota_holds_against_the_reservation_of_a_sibling() {
    let queues = json!([{ "name": "default" }, { "name": "sure", "quota": { "cpu": 1 } }]);
    let settings =
        json!({ "tenants": [{ "name": "a", "queues": queues }], "starvationSeconds": 1 });
    let mut cluster = cluster(2, json!({ "cpu": 2 }), settings);
    cluster.add(1, "a", json!({}), HOUR);
    cluster.add(1, "a", json!({ "replicas": 4 }), HOUR);
    cluster.run_until(5 * SECOND);
    let job = cluster.add(1, "a", json!({ "queue": "sure" }), HOUR)[0];
    cluster.run_until(6 * SECOND);
    assert_eq!(wait_of(&cluster, job), 0);
}

#[test]
fn guaranteed_work_starts_within_the_preemption_delay_whatever_borrowers_do() {
    for seed in 0..60 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut cluster = shared([0, 0, 4], json!({ "starvationSeconds": rng.u32(1..30) }));
        for _ in 0..40 {
            let (seconds, replicas) = ([1, 3, 4, 100][rng.usize(..4)], rng.choice([1, 1, 1, 2, 4]));
            let spec = json!({
                "queue": "default",
                "resources": { "cpu": 1 },
                "replicas": replicas,
                "priorityClass": rng.choice(["low", "normal", "high"]),
                "timeoutSeconds": rng.bool().then_some(seconds),
            });
            let (tenant, spec) = (
                rng.choice(["a", "b"]).unwrap(),
                serde_json::from_value(spec).unwrap(),
            );
            cluster.submit(rng.u64(..40 * SECOND), tenant, &spec, seconds * SECOND);
        }
        cluster.run_until(rng.u64(..30 * SECOND));
        // A preemption in progress ends first.
        let delay =
            PREEMPTION_DELAY + 2 * SECOND * u64::from(!cluster.snapshot.nominations.is_empty());
        let (count, replicas, cpu) = [(4, 1, 1), (2, 1, 2), (1, 1, 2), (1, 4, 1)][rng.usize(..4)];
        let jobs = cluster.add(
            count,
            "c",
            json!({ "replicas": replicas, "resources": { "cpu": cpu } }),
            HOUR,
        );
        // Neither does it matter how often they were preempted themselves.
        jobs.iter()
            .for_each(|id| cluster.class_mut(*id).may_preempt = false);
        cluster.run_until(cluster.now + delay + 1);
        assert_eq!(cluster.running(&jobs), count, "seed {seed}");
    }
}

#[test]
fn a_borrower_keeps_its_minimum_run_time_and_explain_says_so() {
    let mut cluster = shared([0, 4, 0], json!({}));
    cluster.add(1, "a", json!({}), HOUR);
    cluster.run_until(SECOND);
    let gang = cluster.add(1, "b", json!({ "replicas": 4 }), HOUR)[0];
    cluster.run_until(2 * SECOND);
    let why = cluster.why(gang);
    assert!(why.message.contains("minRunSeconds"), "{why:?}");
    assert_eq!(why.expected_start, Some(7 * SECOND));
    cluster.run_until(9 * SECOND);
    assert_eq!(cluster.jobs[&gang].starts, [7 * SECOND]);
}

#[test]
fn a_guaranteed_gang_does_not_starve_when_quotas_exceed_the_capacity() {
    for preemption in [true, false] {
        let mut cluster = shared(
            [0, 4, 3],
            json!({ "starvationSeconds": 10, "preemption": preemption }),
        );
        add_stream(&mut cluster, "c");
        cluster.run_until(SECOND);
        let gang = cluster.add(1, "b", json!({ "replicas": 4 }), 60 * SECOND)[0];
        cluster.run_until(100 * SECOND);
        assert!(wait_of(&cluster, gang) <= 14 * SECOND + PREEMPTION_DELAY);
        assert_eq!(cluster.jobs[&gang].starts.len(), 1);
    }
}

#[test]
fn later_jobs_do_not_reclaim_the_quota_that_their_tenant_saves_for_a_gang() {
    let mut cluster = shared([0, 4, 0], json!({ "minRunSeconds": 0 }));
    cluster.add(1, "b", json!({}), 10 * SECOND);
    cluster.add(9, "a", json!({}), HOUR);
    cluster.run_until(SECOND);
    let gang = cluster.add(1, "b", json!({ "replicas": 4 }), SECOND)[0];
    add_stream(&mut cluster, "b");
    cluster.run_until(20 * SECOND);
    assert_eq!(cluster.jobs[&gang].starts, [12 * SECOND]);
}
