//! Matches what a worker pool offers to jobs with what its pods request.
//!
//! The API server fills in the defaults of both, so a value at its default counts as missing. If
//! both are missing, both stay: the default capacity would not fit small nodes as a request, and
//! the default request would fit no job as a capacity.

use quorate_api::{JobQueue, JobQueueWorkerPool, Resources, quantity};
use quorate_wire::job_queue::{Amounts, CPU, MEMORY};
use serde::Deserialize;
use serde_json::Value;

use super::constants::CAPACITY_VARIABLE;
use crate::StoredObjects;
use crate::common::canonical;
use crate::common::owner::component;

/// The pool with the missing one of `capacity` and `resources` derived from the other. `shared` is
/// `spec.resources`.
pub(super) fn derive(written: &JobQueueWorkerPool, shared: &Resources) -> JobQueueWorkerPool {
    let has_capacity = capacity(written) != capacity(&JobQueueWorkerPool::named(""));
    let mut resources = written.resources.as_ref().unwrap_or(shared).clone();
    let requests = canonical::resources(&resources).requests;
    let defaults = Resources::default().requests;
    let has_requests = defaults
        .iter()
        .any(|(name, amount)| requests.get(name) != Some(amount));
    let mut pool = written.clone();
    for name in [CPU, MEMORY] {
        match (
            requests.get(name).filter(|_| has_requests),
            written.capacity.get(name),
        ) {
            // `spec.resources` is sized for the schedulers, so it gives no capacity.
            (Some(request), _)
                if !has_capacity
                    && written.resources.is_some()
                    && quantity::nanos(request) > Some(0) =>
            {
                pool.capacity.insert(name.into(), request.clone());
            }
            (None, Some(offer)) if has_capacity && quantity::nanos(offer) > Some(0) => {
                let limit = resources.limits.get(name);
                let limit = limit.filter(|limit| quantity::nanos(limit) < quantity::nanos(offer));
                resources
                    .requests
                    .insert(name.into(), limit.unwrap_or(offer).clone());
                pool.resources = Some(resources.clone());
            }
            _ => {}
        }
    }
    pool
}

/// A warning if the pool offers more than its pods request.
pub(super) fn overcommit(pool: &JobQueueWorkerPool, resources: &Resources) -> Option<String> {
    let excess = [CPU, MEMORY].into_iter().filter_map(|name| {
        let (offer, request) = (pool.capacity.get(name)?, resources.requests.get(name));
        let is_more = quantity::nanos(offer)? > request.and_then(quantity::nanos).unwrap_or(0);
        let request = request.map_or("0", |request| &request.0);
        is_more.then(|| format!("{name} {} but requests {request}", offer.0))
    });
    let excess: Vec<_> = excess.collect();
    (!excess.is_empty()).then(|| {
        format!(
            "pool {} offers {}, so its jobs may be throttled or evicted: give the pool equal capacity and resources.requests",
            pool.name,
            excess.join(", and ")
        )
    })
}

/// Marks the pools that run without derived values, as release 3 created them. Larger requests
/// might fit no node, and a smaller capacity might fit no queued job.
pub(super) fn mark_legacy_pools(resource: &mut Value, objects: StoredObjects<'_>) {
    let Ok(JobQueue { spec, .. }) = JobQueue::deserialize(&*resource) else {
        return;
    };
    let size = |pool: &JobQueueWorkerPool| {
        let resources = pool.resources.as_ref().unwrap_or(&spec.resources);
        Some((capacity(pool)?, canonical::resources(resources).requests))
    };
    let live_size = |pool: &str| {
        let mut sets = objects.stateful_sets.values();
        let set = sets.find(|set| component(&set.metadata) == Some(pool))?;
        let containers = &set.spec.as_ref()?.template.spec.as_ref()?.containers;
        containers.iter().find_map(|container| {
            let variable = container
                .env
                .iter()
                .flatten()
                .find(|it| it.name == CAPACITY_VARIABLE)?;
            let capacity: Amounts = variable.value.as_ref()?.parse().ok()?;
            let requests = container
                .resources
                .as_ref()
                .and_then(|it| it.requests.clone());
            Some((capacity, requests.unwrap_or_default()))
        })
    };
    let recorded = resource
        .pointer_mut("/status/workerPools")
        .and_then(Value::as_array_mut);
    for status in recorded.into_iter().flatten() {
        if let Some(pool) = spec
            .worker_pools
            .iter()
            .flatten()
            .find(|pool| status["name"] == pool.name)
            && size(pool) != size(&derive(pool, &spec.resources))
            && size(pool) == live_size(&pool.name)
        {
            status["legacySizing"] = true.into();
        }
    }
}

fn capacity(pool: &JobQueueWorkerPool) -> Option<Amounts> {
    let pairs = pool.capacity.iter();
    Amounts::parse(pairs.map(|(name, amount)| (name.as_str(), amount.0.as_str()))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_missing_one_of_capacity_and_requests_is_derived() {
        for (fields, offered, requested, warns) in [
            ("", "2", "200m", true),
            ("capacity: {cpu: 1, memory: 1Gi}", "1", "1", false),
            (
                "resources: {requests: {cpu: 8, memory: 1Gi}}",
                "8",
                "8",
                false,
            ),
            (
                "capacity: {cpu: 4}, resources: {limits: {nvidia.com/gpu: 1}}",
                "4",
                "4",
                false,
            ),
            (
                "capacity: {cpu: 4}, resources: {limits: {cpu: 3}}",
                "4",
                "3",
                true,
            ),
            (
                "capacity: {cpu: 4}, resources: {requests: {cpu: 1}}",
                "4",
                "1",
                true,
            ),
            (
                "capacity: {cpu: 4}, resources: {requests: {cpu: 5}}",
                "4",
                "5",
                false,
            ),
        ] {
            let written = serde_saphyr::from_str(&format!("{{name: a, {fields}}}")).unwrap();
            let pool = derive(&written, &Resources::default());
            let resources = pool.resources.clone().unwrap_or_default();
            assert_eq!(pool.capacity[CPU].0, offered, "{fields}");
            assert_eq!(resources.requests[CPU].0, requested, "{fields}");
            assert_eq!(overcommit(&pool, &resources).is_some(), warns, "{fields}");
        }
    }
}
