//! The simulation that runs a plan for each kind.

use anyhow::{Result, bail};
use quorate_lab_plan::Plan;

use crate::cache::Cache;
use crate::commit_log::CommitLog;
use crate::geo_store::GeoStore;
use crate::job_queue::JobQueue;
use crate::kv_store::KvStore;
use crate::plan::{Simulated, Target, run};
use crate::raft::Raft;
use crate::rate_limiter::RateLimiter;

/// Runs a plan on simulated time. The same plan and seed give the same result.
///
/// # Errors
/// The first setting of the plan that the simulator does not have.
pub fn simulate(plan: &Plan, seed: u64) -> Result<Simulated> {
    match plan.target.name() {
        "RaftCluster" => run::<Raft>(plan, seed, Raft::FEATURES),
        "Cache" => run::<Cache>(plan, seed, Cache::FEATURES),
        "CommitLog" => run::<CommitLog>(plan, seed, CommitLog::FEATURES),
        "GeoStore" => run::<GeoStore>(plan, seed, GeoStore::FEATURES),
        "JobQueue" => run::<JobQueue>(plan, seed, JobQueue::FEATURES),
        "KvStore" => run::<KvStore>(plan, seed, KvStore::FEATURES),
        "RateLimiter" => run::<RateLimiter>(plan, seed, RateLimiter::FEATURES),
        other => bail!("target: the simulator has no `{other}`"),
    }
}
