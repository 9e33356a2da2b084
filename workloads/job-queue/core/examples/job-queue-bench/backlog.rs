//! The scheduler's cost per job while it drains a backlog, with a round after each exit.

use std::time::{Duration, Instant};

use fastrand::Rng;
use quorate_job_queue_core::replay::Replay;
use serde_json::{Value, from_value, json};

use crate::Result;

type Request = fn(u32, &mut Rng) -> Value;

pub fn run() -> Result<()> {
    let requests: [(&str, Request); 3] = [
        ("equal requests", |_, _| json!({ "cpu": 1 })),
        (
            "distinct memory",
            |number, _| json!({ "cpu": 1, "memory": (64 << 20) + number }),
        ),
        (
            "random CPU and memory",
            |_, rng| json!({ "cpu": format!("{}m", rng.u32(100..2000)), "memory": rng.u64(64 << 20..8 << 30) }),
        ),
    ];
    for (name, request) in requests {
        let (small, large) = (time_per_job(3000, request)?, time_per_job(30_000, request)?);
        println!("{name}: {small:.1?} per job in a backlog of 3,000, {large:.1?} in one of 30,000");
    }
    Ok(())
}

fn time_per_job(jobs: u32, request: Request) -> Result<Duration> {
    let pools =
        json!([{ "name": "w", "minReplicas": 2, "capacity": { "cpu": 16, "memory": "64Gi" } }]);
    let policy = json!({ "tenants": [{ "name": "a" }], "workerPools": pools });
    let (mut replay, mut rng) = (Replay::new(from_value(policy)?), Rng::with_seed(1));
    for number in 0..jobs {
        let spec = json!({ "queue": "default", "resources": request(number, &mut rng) });
        replay.submit(0, "a", &from_value(spec)?, rng.u64(500..1500));
    }
    let started = Instant::now();
    replay.run_until(u64::MAX);
    Ok(started.elapsed() / jobs)
}
