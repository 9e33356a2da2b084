//! Demo: the real scheduler and a model of Sparrow (Ousterhout and others, SOSP 2013) run the same traces in simulated time.
//!
//! In the model, a scheduler leaves a reservation for each job at two random workers. A worker with a free slot takes its tenants'
//! reservations in turn, and the first worker to ask gets the job (late binding). Jobs live only in their scheduler's memory.

use std::collections::{BTreeSet, VecDeque};

use anyhow::Result;
use fastrand::Rng;
use quorate_job_queue_core::replay::Replay;
use quorate_kind_clients::table::lines;
use serde_json::{from_value, json};

use crate::harness::{Assertion, Harness};

const WORKERS: usize = 20;
const SLOTS: usize = 4;
const SCHEDULERS: usize = 3;
const TENANTS: [&str; 2] = ["a", "b"];
/// The assumed costs, in milliseconds.
const ROUND_TRIP: u64 = 1;
const COMMIT: u64 = 3;
const ELECTION: u64 = 1000;
const TRACE_LENGTH: u64 = 10_000;

struct Job {
    at: u64,
    tenant: usize,
    duration: u64,
}

/// When each job started. `None` if it was lost.
type Starts = Vec<Option<u64>>;

/// Random arrivals. Each tenant has a load, as a fraction of the cluster, and a mean duration.
fn trace(tenants: [(f64, u64); 2], rng: &mut Rng) -> Vec<Job> {
    let mut jobs = Vec::new();
    for (tenant, (load, mean)) in tenants.into_iter().enumerate() {
        let count = load * (WORKERS * SLOTS) as f64 * TRACE_LENGTH as f64 / mean as f64;
        jobs.extend((0..count as usize).map(|_| Job {
            at: rng.u64(..TRACE_LENGTH),
            tenant,
            duration: rng.u64(1..2 * mean),
        }));
    }
    jobs.sort_by_key(|job| job.at);
    jobs
}

fn with_leader(jobs: &[Job], failure: Option<u64>) -> Result<Starts> {
    let pools = json!([{ "name": "w", "minReplicas": WORKERS, "capacity": { "cpu": SLOTS } }]);
    let mut replay = Replay::new(from_value(
        json!({ "tenants": TENANTS.map(|name| json!({ "name": name })), "workerPools": pools, "preemption": false }),
    )?);
    replay.round_interval = COMMIT;
    let spec = from_value(json!({ "queue": "default", "resources": { "cpu": 1 } }))?;
    for job in jobs {
        replay.submit(
            job.at,
            TENANTS[job.tenant],
            &spec,
            COMMIT + ROUND_TRIP + job.duration,
        );
    }
    if let Some(at) = failure {
        replay.run_until(at);
        replay.now += ELECTION;
    }
    replay.run_until(u64::MAX);
    Ok(replay
        .jobs
        .values()
        .map(|job| Some(job.starts.first()? + COMMIT + ROUND_TRIP))
        .collect())
}

#[derive(Clone, Default)]
struct Worker {
    running: usize,
    reservations: [VecDeque<usize>; 2],
    turn: usize,
}

impl Worker {
    fn next_reservation(&mut self) -> Option<usize> {
        self.turn = 1 - self.turn;
        self.reservations[self.turn]
            .pop_front()
            .or_else(|| self.reservations[1 - self.turn].pop_front())
    }
}

fn leaderless(jobs: &[Job], failure: Option<u64>, rng: &mut Rng) -> Starts {
    let (mut workers, mut starts) = (vec![Worker::default(); WORKERS], vec![None; jobs.len()]);
    // The time, the worker, the job, and whether it ends or its reservation arrives.
    let mut events = BTreeSet::new();
    for (id, job) in jobs.iter().enumerate() {
        events.extend(
            rng.choose_multiple(0..WORKERS, 2)
                .into_iter()
                .map(|worker| (job.at + ROUND_TRIP, worker, id, false)),
        );
    }
    while let Some((now, at, id, has_ended)) = events.pop_first() {
        let worker = &mut workers[at];
        match has_ended {
            true => worker.running -= 1,
            false => worker.reservations[jobs[id].tenant].push_back(id),
        }
        while worker.running < SLOTS
            && let Some(id) = worker.next_reservation()
        {
            let is_lost = id.is_multiple_of(SCHEDULERS)
                && failure.is_some_and(|failure| (jobs[id].at..now).contains(&failure));
            if starts[id].is_none() && !is_lost {
                starts[id] = Some(now + ROUND_TRIP);
                worker.running += 1;
                events.insert((now + ROUND_TRIP + jobs[id].duration, at, id, true));
            }
        }
    }
    starts
}

fn wait_percentile(jobs: &[Job], starts: &Starts, percent: usize) -> u64 {
    let mut waits: Vec<_> = jobs
        .iter()
        .zip(starts)
        .filter_map(|(job, start)| Some((*start)? - job.at))
        .collect();
    waits.sort_unstable();
    waits[waits.len() * percent / 100]
}

/// The first tenant's percentage of the CPU time until the last arrival.
fn first_share(jobs: &[Job], starts: &Starts) -> u64 {
    let mut used = [0, 0];
    for (job, start) in jobs.iter().zip(starts) {
        used[job.tenant] += start.map_or(0, |start| {
            job.duration.min(TRACE_LENGTH.saturating_sub(start))
        });
    }
    100 * used[0] / (used[0] + used[1])
}

fn longest_pause(starts: &Starts) -> u64 {
    let times = Vec::from_iter(BTreeSet::from_iter(
        starts.iter().flatten().filter(|at| **at < TRACE_LENGTH),
    ));
    times
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .max()
        .unwrap_or(0)
}

pub(super) fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    harness.say(format!("{WORKERS} workers of {SLOTS} slots; assumed: round trip {ROUND_TRIP} ms, commit {COMMIT} ms, election {ELECTION} ms"));
    let (mut rng, mut rows) = (
        Rng::with_seed(1),
        vec![
            ["MEASURE", "LEADER", "LEADERLESS"]
                .map(String::from)
                .to_vec(),
        ],
    );
    let mut compare = |name: &str, tenants, failure, measure: &dyn Fn(&[Job], &Starts) -> u64| {
        let jobs = trace(tenants, &mut rng);
        let results = [
            with_leader(&jobs, failure)?,
            leaderless(&jobs, failure, &mut rng),
        ]
        .map(|starts| measure(&jobs, &starts));
        rows.push(vec![
            name.into(),
            results[0].to_string(),
            results[1].to_string(),
        ]);
        anyhow::Ok(results)
    };
    let (overload, failure) = ([(1.0, 200), (1.0, 800)], Some(TRACE_LENGTH / 2));
    let idle = compare(
        "median wait at 30% load, ms",
        [(0.15, 400); 2],
        None,
        &|jobs, starts| wait_percentile(jobs, starts, 50),
    )?;
    let busy = compare(
        "p99 wait at 85% load, ms",
        [(0.425, 400); 2],
        None,
        &|jobs, starts| wait_percentile(jobs, starts, 99),
    )?;
    let share = compare(
        "share of the tenant with shorter jobs, % (50 is fair)",
        overload,
        None,
        &first_share,
    )?;
    let pause = compare(
        "longest pause when a scheduler dies, ms",
        overload,
        failure,
        &|_, starts| longest_pause(starts),
    )?;
    let lost = compare(
        "queued jobs lost with it",
        overload,
        failure,
        &|_, starts| starts.iter().filter(|start| start.is_none()).count() as u64,
    )?;
    lines(&rows)
        .lines()
        .for_each(|line| harness.say(format!("    {line}")));
    Ok(vec![
        Assertion::new(
            idle[1] < idle[0] && busy[0] < busy[1],
            "sampling is faster on an idle cluster, and the leader on a busy one",
        ),
        Assertion::new(
            share[0].abs_diff(50) < share[1].abs_diff(50),
            "the leader's shares are fairer than turns at each worker",
        ),
        Assertion::new(
            pause[1] < pause[0] && lost[0] == 0 && lost[1] > 0,
            "a lost leader pauses scheduling; a lost sampler loses its queue",
        ),
    ])
}
