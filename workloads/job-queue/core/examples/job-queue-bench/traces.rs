//! The quality of schedules, in simulated time.

use fastrand::Rng;
use quorate_job_queue_core::replay::Replay;
use serde_json::{Value, from_value, json};

use crate::Result;

const MINUTE: u64 = 60_000;

/// The baseline of Kueue's scheduler performance test: 5 cohorts of 6 queues, with 500 jobs each. Kueue admits against quota
/// alone, so each cohort gets one node of its quota's size.
pub fn kueue_baseline() -> Result<()> {
    let cohorts = ["a", "b", "c", "d", "e"];
    let queues: Value = (0..6).map(|n| json!({ "name": n.to_string(), "quota": { "cpu": 20 }, "borrowingLimit": { "cpu": 100 } })).collect();
    let mut replay = Replay::new(from_value(json!({
        "tenants": cohorts.map(|name| json!({ "name": name, "quota": { "cpu": 120 }, "queues": queues })),
        "workerPools": cohorts.map(|name| json!({ "name": name, "minReplicas": 1, "capacity": { "cpu": 120 }, "tenant": name })),
    }))?);
    replay.round_interval = 5;
    let mut arrivals = Vec::new();
    for (count, interval, cpu, duration, class) in [
        (350, 100, 1, 200, "low"),
        (100, 500, 5, 500, "normal"),
        (50, 1200, 20, 1000, "high"),
    ] {
        arrivals.extend((0..count).map(|n| (n * interval, cpu, duration, class)));
    }
    arrivals.sort_unstable();
    for (at, cpu, duration, class) in arrivals {
        for (cohort, queue) in cohorts
            .iter()
            .flat_map(|cohort| (0..6).map(move |queue| (cohort, queue)))
        {
            replay.submit(at, cohort, &from_value(json!({ "queue": queue.to_string(), "priorityClass": class, "resources": { "cpu": cpu } }))?, duration);
        }
    }
    replay.run_until(u64::MAX);
    let ends: Option<Vec<_>> = replay.jobs.values().map(|job| job.finished_at).collect();
    let end = ends
        .and_then(|ends| ends.into_iter().max())
        .ok_or("a job did not finish")?;
    println!(
        "Kueue's baseline, {} jobs: {:.1} s simulated (66 s is ideal; Kueue's 351 s includes its API server)",
        replay.jobs.len(),
        end as f64 / 1000.0
    );
    Ok(())
}

/// Four backlogged tenants with mixed sizes, gangs, priorities and durations. Preempted work does not count as useful.
pub fn mixed(scoring: &str) -> Result<()> {
    let (weights, window) = (
        [("a", 1), ("b", 1), ("c", 2), ("d", 4)],
        10 * MINUTE..30 * MINUTE,
    );
    let mut replay = Replay::new(from_value(json!({
        "tenants": weights.map(|(name, weight)| json!({ "name": name, "weight": weight })),
        "workerPools": [{ "name": "w", "minReplicas": 50, "capacity": { "cpu": 32, "memory": "128Gi", "gpu": 4 } }],
        "scoring": scoring,
    }))?);
    replay.round_interval = 1000;
    let mut rng = Rng::with_seed(1);
    for at in (0..window.end).step_by(200) {
        let (cpu, seconds) = (1 << rng.u8(..5), (10.0 * 60_f64.powf(rng.f64())) as u64);
        let spec = json!({
            "queue": "default",
            "priorityClass": if rng.u8(..50) == 0 { "high" } else { "normal" },
            "replicas": if rng.u8(..30) == 0 { 8 } else { 1 },
            "resources": { "cpu": cpu, "memory": format!("{}Gi", cpu * rng.u32(1..6)), "gpu": rng.choice([0.0, 0.0, 0.25, 0.5, 1.0, 2.0]) },
            "timeoutSeconds": rng.bool().then_some(seconds.next_power_of_two()),
        });
        replay.submit(
            at,
            weights[rng.usize(..4)].0,
            &from_value(spec)?,
            seconds * 1000,
        );
    }
    let mut deviations = Vec::new();
    for at in window.clone().step_by(10_000) {
        replay.run_until(at);
        let snapshot = &replay.snapshot;
        let shares: Vec<_> = snapshot
            .queues()
            .map(|([tenant, _], _)| snapshot.usage(tenant).dominant_share(snapshot.total()))
            .collect();
        let per_weight = shares.iter().sum::<f64>()
            / f64::from(weights.iter().map(|(_, weight)| weight).sum::<u32>());
        deviations.extend(
            shares
                .iter()
                .zip(weights)
                .map(|(share, (_, weight))| (share - per_weight * f64::from(weight)).abs()),
        );
    }
    // Until every attempt from the window has finished or was preempted.
    replay.run_until(window.end + 11 * MINUTE);
    let useful = ["cpu", "memory", "gpu"].map(|name| {
        let within = |at: u64| at.clamp(window.start, window.end);
        let used = replay.jobs.values().filter_map(|job| {
            Some(
                job.class.total.get(name) as f64
                    * (within(job.finished_at?) - within(*job.starts.last()?)) as f64,
            )
        });
        format!(
            "{name} {:.1}%",
            100.0 * used.sum::<f64>()
                / (replay.snapshot.total().get(name) as f64 * (window.end - window.start) as f64)
        )
    });
    let preemptions: usize = replay
        .jobs
        .values()
        .map(|job| job.starts.len().saturating_sub(1))
        .sum();
    let deviation = 100.0 * deviations.iter().sum::<f64>() / deviations.len() as f64;
    println!(
        "mixed trace, {scoring}: useful {}; {preemptions} preemptions; mean deviation from the DRF share {deviation:.1} points",
        useful.join(", ")
    );
    Ok(())
}
