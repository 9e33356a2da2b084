//! The cost of scheduling on a full cluster with a deep backlog. It runs the leader's whole state, without Raft.

use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::proto::{Exit, Report, SyncRequest};
use quorate_job_queue_core::state::{Rows, State};
use serde_json::{Value, from_value, json};

use crate::Result;

const TENANTS: u32 = 10;
const ROUNDS: u64 = 1000;
/// At 2,000 placements a second, this many jobs end during a round of 25 ms.
const EXITS_PER_ROUND: usize = 50;

fn submit(state: &mut State, rng: &mut Rng) -> Result<()> {
    let spec = json!({
        "command": ["python", "train.py", "--shard", rng.u32(..).to_string()],
        "queue": rng.choice(["x", "y", "z"]),
        "priorityClass": rng.choice(["low", "normal", "normal", "high"]),
        "replicas": if rng.u8(..50) == 0 { 8 } else { 1 },
        "resources": { "cpu": 1 << rng.u8(..4), "memory": rng.choice(["2Gi", "8Gi", "16Gi"]), "gpu": rng.choice([0.0, 0.0, 0.5, 1.0]) },
    });
    state.handle(
        &Caller::Tenant(format!("t{}", rng.u32(..TENANTS))),
        Request::SubmitJob(from_value(spec)?, None),
    )?;
    Ok(())
}

fn total_attempts(state: &State) -> u32 {
    state.rows().jobs.values().map(|job| job.attempt).sum()
}

fn pending(state: &mut State) -> usize {
    state
        .report(0)
        .queues
        .iter()
        .map(|queue| queue.pending_jobs)
        .sum()
}

pub fn run(nodes: u32, backlog: usize) -> Result<()> {
    let tenants: Value = (0..TENANTS).map(|n| json!({ "name": format!("t{n}"), "weight": 1 + n % 3, "queues": [{ "name": "x" }, { "name": "y" }, { "name": "z" }] })).collect();
    let pools = json!([{ "name": "w", "minReplicas": nodes, "maxReplicas": nodes, "capacity": { "cpu": 32, "memory": "128Gi", "gpu": 4 } }]);
    let policy = json!({ "tenants": tenants, "workerPools": pools, "minRunSeconds": 5 });
    let (mut state, mut rng) = (
        State::new(Rows::default(), Arc::new(from_value(policy)?), 0),
        Rng::with_seed(1),
    );
    let worker = SyncRequest {
        pool: "w".into(),
        session: vec![0; 16].into(),
        capacity: "cpu=32,memory=128Gi,gpu=4".into(),
        address: "127.0.0.1".into(),
        ..SyncRequest::default()
    };
    (0..nodes).try_for_each(|ordinal| {
        state.sync_worker(SyncRequest {
            ordinal,
            ..worker.clone()
        })
    })?;
    while pending(&mut state) < backlog {
        (0..1000).try_for_each(|_| submit(&mut state, &mut rng))?;
        state.schedule(rng.u64(..));
        state.take_batch();
    }
    let (before, mut rounds) = (total_attempts(&state), Vec::new());
    for round in 0..ROUNDS {
        state.set_time(round * 25);
        for ordinal in rng.choose_multiple(0..nodes, EXITS_PER_ROUND) {
            let assignments = state
                .assignments(&format!("w-{ordinal}"), |_| true)
                .assignments;
            let finished = rng.choice(&assignments).and_then(|it| it.id);
            let ended = assignments.iter().filter(|it| it.stop || it.id == finished);
            let exit = |was_stopped| {
                if was_stopped {
                    Exit::interrupted("stopped")
                } else {
                    Exit {
                        code: Some(0),
                        ..Exit::default()
                    }
                }
            };
            let reports = ended.map(|it| Report {
                id: it.id,
                exit: Some(exit(it.stop)),
                ..Report::default()
            });
            state.sync_worker(SyncRequest {
                ordinal,
                reports: reports.collect(),
                ..worker.clone()
            })?;
        }
        (pending(&mut state)..backlog).try_for_each(|_| submit(&mut state, &mut rng))?;
        let started = Instant::now();
        state.schedule(rng.u64(..));
        state.take_batch();
        rounds.push(started.elapsed());
    }
    rounds.sort();
    let rate =
        f64::from(total_attempts(&state) - before) / rounds.iter().sum::<Duration>().as_secs_f64();
    let [p50, p99] = [50, 99].map(|percent| rounds[rounds.len() * percent / 100]);
    let status = std::fs::read_to_string("/proc/self/status")?;
    let peak: u64 = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next())
        .ok_or("no VmHWM")?
        .parse()?;
    println!(
        "{backlog} pending jobs, {nodes} nodes: round p50 {p50:.1?}, p99 {p99:.1?}; {rate:.0} placements/s; {} MB",
        peak * 1024 / 1_000_000
    );
    Ok(())
}
