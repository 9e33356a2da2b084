//! The status of a fake scheduler, for `quorate plan` and the simulator.

use quorate_wire::job_queue::{Policy, WorkerRollout};
use serde::Deserialize;
use serde_json::{Value, json};

use super::constants::POLICY_FILE;
use crate::fake::merge_patch;

/// See [`crate::StatefulKind::fake_kind_status`].
pub(super) fn status(request: Option<(&str, &Value)>) -> Option<Value> {
    let patch = match request {
        None => return Some(json!({ "rollout": WorkerRollout::default() })),
        // No job waits, so each pool needs its minimum.
        Some((POLICY_FILE, file)) => {
            let policy: Policy = serde_json::from_str(file["content"].as_str()?).ok()?;
            let pools = policy.worker_pools.into_iter();
            let needed: Value = pools.map(|pool| (pool.name, pool.min_replicas)).collect();
            json!({ "neededWorkers": needed })
        }
        // The jobs on a draining worker finish at once.
        Some((WorkerRollout::PATH, body)) => {
            let draining = WorkerRollout::deserialize(body).ok()?.draining.into_iter();
            let workers: Value = draining.map(|worker| (worker, Value::Null)).collect();
            json!({ "rollout": body, "workers": workers })
        }
        Some(_) => return None,
    };
    Some(merge_patch(&patch))
}
