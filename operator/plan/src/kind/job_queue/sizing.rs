//! Matches what a worker pool offers to jobs with what its pods request.
//!
//! An omitted one follows the other. If both are omitted, each has its default: the default capacity
//! would not fit small nodes as a request, and the default request would fit no job as a capacity.

use quorate_api::job_queue::JobQueueResources;
use quorate_api::{JobQueueWorkerPool, Resources, quantity};
use quorate_wire::job_queue::{CPU, MEMORY};
use serde_json::{Value, json};

use crate::FormerDefault;
use crate::common::canonical;

/// The pool with the missing one of `capacity` and `resources` derived from the other. `shared` is
/// `spec.resources`.
pub(super) fn derive(
    written: &JobQueueWorkerPool,
    shared: &JobQueueResources,
) -> JobQueueWorkerPool {
    let stated = written.resources.as_ref().unwrap_or(shared);
    let requests = canonical::resources(stated).requests;
    let mut resources = Resources::clone(stated);
    let mut pool = written.clone();
    for name in [CPU, MEMORY] {
        match (
            requests.get(name).filter(|_| stated.has_requests()),
            written.capacity.as_ref().map(|it| it.get(name)),
        ) {
            // `spec.resources` is sized for the schedulers, so it gives no capacity.
            (Some(request), None)
                if written.resources.is_some() && quantity::nanos(request) > Some(0) =>
            {
                let default = || written.capacity_or_default().clone();
                let capacity = pool.capacity.get_or_insert_with(default);
                capacity.insert(name.into(), request.clone());
            }
            (None, Some(Some(offer))) if quantity::nanos(offer) > Some(0) => {
                let limit = stated.limits.get(name);
                let limit = limit.filter(|limit| quantity::nanos(limit) < quantity::nanos(offer));
                resources
                    .requests
                    .insert(name.into(), limit.unwrap_or(offer).clone());
                pool.resources = Some(resources.clone().into());
            }
            _ => {}
        }
    }
    pool
}

/// See [`crate::StatefulKind::former_defaults`].
pub(super) fn former_defaults(spec: &Value) -> Vec<FormerDefault> {
    let requests = || json!({ CPU: "200m", MEMORY: "256Mi" });
    let mut defaults = vec![FormerDefault::new("resources.requests", requests())];
    let pools = spec["workerPools"].as_array().into_iter().flatten();
    for (index, pool) in pools.enumerate() {
        let name = pool["name"].as_str().unwrap_or_default();
        let of_pool =
            |path, value| FormerDefault::in_entry("workerPools", index, name, path, value);
        defaults.push(of_pool("capacity", json!({ CPU: "2", MEMORY: "2Gi" })));
        defaults.push(of_pool("resources.requests", requests()));
    }
    defaults
}

/// A warning if the pool offers more than its pods request.
pub(super) fn overcommit(pool: &JobQueueWorkerPool, resources: &Resources) -> Option<String> {
    let excess = [CPU, MEMORY].into_iter().filter_map(|name| {
        let (offer, request) = (
            pool.capacity_or_default().get(name)?,
            resources.requests.get(name),
        );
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_missing_one_of_capacity_and_requests_is_derived() {
        for (fields, offered, requested, warns) in [
            ("", "2", "200m", true),
            ("capacity: {cpu: 1, memory: 1Gi}", "1", "1", false),
            // A stated value is obeyed although it equals the default.
            ("capacity: {cpu: 2, memory: 2Gi}", "2", "2", false),
            (
                "resources: {requests: {cpu: 200m, memory: 256Mi}}",
                "200m",
                "200m",
                false,
            ),
            (
                "capacity: {cpu: 4}, resources: {requests: {cpu: 200m, memory: 256Mi}}",
                "4",
                "200m",
                true,
            ),
            (
                "capacity: {cpu: 2, memory: 2Gi}, resources: {requests: {cpu: 8, memory: 8Gi}}",
                "2",
                "8",
                false,
            ),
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
            let pool = derive(&written, &JobQueueResources::default());
            let resources = pool.resources.clone().unwrap_or_default();
            assert_eq!(pool.capacity_or_default()[CPU].0, offered, "{fields}");
            assert_eq!(resources.requests[CPU].0, requested, "{fields}");
            assert_eq!(overcommit(&pool, &resources).is_some(), warns, "{fields}");
        }
    }

    #[test]
    fn stated_requests_of_the_spec_apply_to_a_pool_with_a_capacity() {
        let written = serde_saphyr::from_str("{name: a, capacity: {cpu: 4, memory: 4Gi}}").unwrap();
        let pool = derive(&written, &Resources::default().into());
        assert_eq!(pool.resources, None);
    }
}
