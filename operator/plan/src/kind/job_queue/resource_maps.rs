//! Finds the entries of a JobQueue's resource maps that parse, but cannot work as written.
//!
//! Earlier releases accepted them, and an invalid resource is no longer repaired. So a defect that
//! the members already run with is a warning, and only a new one is an error.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::{JobQueue, JobQueueSpec, Resources, quantity};
use quorate_wire::job_queue::{CPU, GPU, MEMORY};

use crate::common::check::ValidationErrors;

const UNIT: u128 = 1_000_000_000;
/// The smallest requests of a job, in billionths.
const MIN_CPU: u128 = UNIT / 100;
const MIN_MEMORY: u128 = UNIT << 20;
/// This many cores come from a unit of memory, as in `500M`.
const ABSURD_CPU: u128 = UNIT * 1_000_000;

/// What a map describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MapKind {
    Capacity,
    Quota,
    Prices,
    /// Requests or limits of a pod, which have Kubernetes' names for devices.
    Pod,
}

/// One resource map of a spec.
struct ResourceMap<'a> {
    kind: MapKind,
    /// The path with indices, for errors.
    field: String,
    /// The path with names, which survives a reordering of the lists.
    id: String,
    entries: &'a BTreeMap<String, Quantity>,
}

/// Adds the new defects to `errors`, and returns those that the members already run with.
pub(super) fn check(resource: &JobQueue, errors: &mut ValidationErrors) -> Vec<String> {
    let recorded = resource.status.iter().flat_map(|status| {
        [
            &status.common.internal.applied_spec,
            &status.common.internal.stable_spec,
        ]
        .into_iter()
        .flatten()
    });
    let is_inherited = |id: &str, defect: &String| {
        // A spec that this release cannot parse excuses nothing.
        let mut specs = recorded
            .clone()
            .flat_map(|it| serde_json::from_str::<JobQueueSpec>(it));
        specs.any(|spec| {
            maps(&spec)
                .iter()
                .any(|map| map.id == id && map.defects().contains(defect))
        })
    };
    let mut warnings = Vec::new();
    for map in maps(&resource.spec) {
        for defect in map.defects() {
            if is_inherited(&map.id, &defect) {
                warnings.push(format!("{}: {defect}", map.field));
            } else {
                errors.add(map.field.clone(), defect);
            }
        }
    }
    warnings
}

fn maps<'a>(spec: &'a JobQueueSpec) -> Vec<ResourceMap<'a>> {
    use MapKind::{Capacity, Pod, Prices, Quota};
    let mut maps = Vec::new();
    let mut add = |path: &str, owner: &str, fields: &[(_, &str, &'a _)]| {
        maps.extend(fields.iter().map(|&(kind, name, entries)| ResourceMap {
            kind,
            field: format!("{path}.{name}"),
            id: format!("{owner}.{name}"),
            entries,
        }));
    };
    let pod = |it: &'a Resources| {
        [
            (Pod, "resources.requests", &it.requests),
            (Pod, "resources.limits", &it.limits),
        ]
    };
    let share = |quota, limit| [(Quota, "quota", quota), (Quota, "borrowingLimit", limit)];
    if let Some(pricing) = &spec.pricing {
        add(
            "spec",
            "spec",
            &[(Prices, "pricing.perHour", &pricing.per_hour)],
        );
    }
    for (at, pool) in spec.worker_pools.iter().flatten().enumerate() {
        let path = format!("spec.workerPools[{at}]");
        let owner = format!("pools/{}", pool.name);
        add(
            &path,
            &owner,
            &[(Capacity, "capacity", pool.capacity_or_default())],
        );
        if let Some(resources) = &pool.resources {
            add(&path, &owner, &pod(resources));
        }
    }
    for (at, tenant) in spec.tenants.iter().enumerate() {
        let path = format!("spec.tenants[{at}]");
        let owner = format!("tenants/{}", tenant.name);
        add(
            &path,
            &owner,
            &share(&tenant.quota, &tenant.borrowing_limit),
        );
        for (at, queue) in tenant.queues.iter().enumerate() {
            add(
                &format!("{path}.queues[{at}]"),
                &format!("{owner}/{}", queue.name),
                &share(&queue.quota, &queue.borrowing_limit),
            );
        }
    }
    maps
}

impl ResourceMap<'_> {
    fn defects(&self) -> Vec<String> {
        let entries = self.entries.iter();
        let mut defects: Vec<String> = entries
            .filter_map(|(name, amount)| {
                self.wrong_name(name)
                    .or_else(|| self.wrong_amount(name, amount))
            })
            .collect();
        let has_cpu = self
            .entries
            .keys()
            .any(|name| name == CPU || meant(name) == Some(CPU));
        if self.kind == MapKind::Capacity && !has_cpu {
            defects.push("must list cpu, because every job requests some".into());
        }
        defects
    }

    fn wrong_name(&self, name: &str) -> Option<String> {
        let meant = meant(name).filter(|meant| *meant != name)?;
        (self.kind != MapKind::Pod || meant != GPU)
            .then(|| format!("{name} would not count as {meant}: write {meant}"))
    }

    /// A quantity that does not parse is reported where the map is translated.
    fn wrong_amount(&self, name: &str, amount: &Quantity) -> Option<String> {
        let nanos = quantity::nanos(amount)?;
        let rule = match (name, self.kind) {
            (_, MapKind::Prices) => return None,
            (MEMORY, _) if (1..MIN_MEMORY).contains(&nanos) => {
                "must be at least 1Mi, with a unit such as Mi or Gi"
            }
            (CPU, _) if nanos >= ABSURD_CPU => "must be in cores, such as 2 or 500m",
            (CPU, MapKind::Capacity) if nanos < MIN_CPU => {
                "must be at least 10m, the smallest request of a job"
            }
            (CPU | MEMORY | GPU, _) | (_, MapKind::Pod) => return None,
            _ if !nanos.is_multiple_of(UNIT) => "must be a whole number",
            _ => return None,
        };
        Some(format!("{name} {rule}, not {}", amount.0))
    }
}

/// The built-in resource that a name is probably meant for. Any other name is a custom resource.
fn meant(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase();
    // A ResourceQuota has these prefixes.
    let name = name
        .trim_start_matches("requests.")
        .trim_start_matches("limits.");
    match name {
        "cpu" | "cpus" | "vcpu" | "vcpus" | "ncpus" | "core" | "cores" => Some(CPU),
        "memory" | "mem" | "ram" | "memroy" | "memeory" | "mem_mb" | "mem_gb" => Some(MEMORY),
        "gpu" | "gpus" | "ngpus" | "nvidia.com/gpu" => Some(GPU),
        _ => None,
    }
}
