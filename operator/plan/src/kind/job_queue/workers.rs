//! Lists the worker pools of a JobQueue. A pool that was removed from the spec stays, with size 0, until it is drained.

use quorate_api::{JobQueue, JobQueueWorkerPool};
use serde_json::{Value, json};

use super::constants::SCHEDULERS;
use super::sizing;
use crate::common::owner::component;
use crate::pool::PoolName;
use crate::{ShortName, StoredObjects};

/// One worker pool.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Workers {
    pub pool: PoolName,
    /// Includes the derived capacity or requests.
    pub spec: JobQueueWorkerPool,
    pub is_removed: bool,
}

/// The name by which the schedulers know a worker.
pub(super) fn worker_name(pool: &str, ordinal: i32) -> String {
    format!("{pool}-{ordinal}")
}

/// The pools of the spec, then the removed ones that the status lists.
pub(super) fn workers(resource: &JobQueue) -> Vec<Workers> {
    let listed = resource.spec.pools();
    let recorded = resource
        .status
        .iter()
        .flat_map(|status| &status.worker_pools);
    let removed = recorded.filter(|pool| listed.iter().all(|listed| listed.name != pool.name));
    let removed = removed.map(|pool| {
        (
            JobQueueWorkerPool {
                min_replicas: 0,
                ..JobQueueWorkerPool::named(&pool.name)
            },
            true,
        )
    });
    let all = listed
        .iter()
        .map(|pool| (sizing::derive(pool, &resource.spec.resources), false))
        .chain(removed);
    all.filter_map(|(spec, is_removed)| {
        let name = ShortName::new(&spec.name)?;
        Some(Workers {
            pool: PoolName { name, tag: name },
            spec,
            is_removed,
        })
    })
    .collect()
}

/// Adds every StatefulSet that requests workers to the status, so that a lost status cannot orphan a removed pool.
pub(super) fn restore_status(resource: &mut Value, objects: StoredObjects<'_>) {
    for (set_name, set) in objects.stateful_sets {
        let has_pods = set
            .spec
            .as_ref()
            .is_some_and(|spec| spec.replicas != Some(0));
        let name = component(&set.metadata)
            .filter(|name| *name != &*SCHEDULERS.name && set_name.ends_with(name));
        let Some(name) = name.filter(|_| has_pods) else {
            continue;
        };
        let mut pools = resource["status"]["workerPools"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        if pools.iter().all(|pool| pool["name"] != name) {
            pools.push(json!({ "name": name }));
            resource["status"]["workerPools"] = pools.into();
        }
    }
}
