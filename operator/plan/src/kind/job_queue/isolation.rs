//! Keeps tenants on separate worker pools, unless a pool says that they share it.

use quorate_api::job_queue::{DEFAULT_POOL, MAX_POOL_NAME_LENGTH, MAX_POOLS};
use quorate_api::{JobQueue, JobQueueSpec};
use serde_json::Value;

use super::constants::SCHEDULERS;
use crate::Impact;
use crate::common::check::ValidationErrors;

/// The length of a resource's name and a pool's name together, as in the CRD's rule.
const MAX_NAMES_LENGTH: usize = 47;

pub(super) fn check(resource: &JobQueue, errors: &mut ValidationErrors) {
    let spec = &resource.spec;
    let has_several_tenants = spec.tenants.len() > 1;
    if spec.worker_pools.is_none() && has_several_tenants {
        check_default_pools(resource, errors);
    }
    for (at, pool) in spec.worker_pools.iter().flatten().enumerate() {
        let field = format!("spec.workerPools[{at}]");
        match (&pool.tenant, pool.shared == Some(true)) {
            (Some(_), true) => errors.add(format!("{field}.shared"), "cannot be combined with tenant"),
            (None, false) if has_several_tenants => errors.add(
                field,
                format!(
                    "would let the jobs of several tenants read each other's files. Give the pool {} \
                     `shared: true` to keep it shared, or `tenant: NAME` to dedicate it",
                    pool.name
                ),
            ),
            _ => {}
        }
    }
}

/// The CRD's rules see only the pools that a manifest lists.
fn check_default_pools(resource: &JobQueue, errors: &mut ValidationErrors) {
    let tenants = &resource.spec.tenants;
    let name_length = resource.metadata.name.as_ref().map_or(0, String::len);
    let max_length = MAX_POOL_NAME_LENGTH.min(MAX_NAMES_LENGTH.saturating_sub(name_length));
    let mut names = tenants.iter().map(|tenant| &tenant.name);
    let cause = if tenants.len() > MAX_POOLS {
        format!("there can be at most {MAX_POOLS} pools")
    } else if let Some(name) = names.find(|it| it.len() > max_length || **it == *SCHEDULERS.name) {
        format!(
            "{name} cannot name a pool, which has at most {max_length} characters and is not scheduler"
        )
    } else {
        return;
    };
    errors.add(
        "spec.workerPools",
        format!(
            "is omitted, so each tenant would get a pool with its name, but {cause}: list the pools"
        ),
    );
}

/// Before 0.7.0, all tenants shared a pool that had no `tenant`.
pub(super) fn convert_recorded_spec(spec: &mut Value) {
    if spec["tenants"].as_array().is_none_or(|it| it.len() < 2) {
        return;
    }
    // Only a record that was rebuilt from a manifest lacks the list.
    if spec["workerPools"].is_null() {
        spec["workerPools"] = serde_json::json!([{ "name": DEFAULT_POOL }]);
    }
    let pools = spec.get_mut("workerPools").and_then(Value::as_array_mut);
    for pool in pools.into_iter().flatten() {
        if pool["tenant"].is_null() {
            pool["shared"] = true.into();
        }
    }
}

/// Holds an edit that replaces a shared pool only because `workerPools` is omitted. Jobs that
/// select the pool, or that need its capacity, could no longer run.
pub(super) fn replaced_pool(old: &JobQueueSpec, new: &JobQueueSpec) -> Option<Impact> {
    if new.worker_pools.is_some() || new.tenants.len() < 2 {
        return None;
    }
    let mut pools = old.worker_pools.iter().flatten();
    let name = &pools.find(|it| it.shared == Some(true))?.name;
    let effect = format!(
        "the shared pool {name} is replaced by a pool for each tenant; \
         `workerPools: [{{name: {name}, shared: true}}]` keeps it"
    );
    Some(Impact::of_defaulted("spec.workerPools", effect))
}
