//! Refuses the workloads, options and faults that a simulation does not have.

use std::fmt::Display;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quorate_lab_plan::{FaultAction, Plan, Routing, Workload, WorkloadName};

use super::target::Features;

const COMMON_FAULTS: [&str; 4] = ["kill", "pause", "partition", "delay"];
const EIO: i32 = 5;
const MAX_KEYS: u64 = 1000;
/// Disks, reference models and the history are all in memory.
const MAX_OPERATIONS: f64 = 1e6;
const MAX_DURATION: Duration = Duration::from_secs(3600);

pub fn admit(plan: &Plan, features: &Features) -> Result<()> {
    let Workload {
        name,
        keys,
        reads,
        writes,
        routing,
        tolerance,
        deletes,
        timeout: _,
    } = plan.workload;
    allow("target.protocol", plan.target.other_protocol(), &[])?;
    allow("workload.type", Some(name), features.workloads)?;
    allow("workload.reads", reads, features.reads)?;
    allow("workload.writes", writes, features.writes)?;
    allow(
        "workload.routing",
        routing,
        if features.has_owners {
            &[]
        } else {
            &[Routing::Pinned, Routing::Random]
        },
    )?;
    allow(
        "workload.tolerance",
        tolerance.filter(|_| name != WorkloadName::Rate),
        &[],
    )?;
    let has_deletes = features.has_cas && name == WorkloadName::Register;
    allow(
        "workload.deletes",
        (deletes && !has_deletes).then_some(true),
        &[],
    )?;
    let max_keys = features.fixed_keys.unwrap_or(MAX_KEYS);
    let min_keys = if name == WorkloadName::Bank { 2 } else { 1 };
    ensure!(
        keys.is_none_or(|keys| (min_keys..=max_keys).contains(&keys)),
        "workload.keys: the simulator needs {min_keys} to {max_keys} for this target"
    );
    ensure!(
        plan.duration <= MAX_DURATION
            && plan.duration.as_secs_f64() * f64::from(plan.rate) <= MAX_OPERATIONS,
        "duration: the simulator runs at most one hour and {MAX_OPERATIONS} operations; use several seeds instead"
    );
    let faults = [&COMMON_FAULTS, features.faults].concat();
    for action in plan.actions() {
        allow("nemeses", Some(action.name()), &faults)?;
        if let FaultAction::DiskError { errno, .. } = action {
            allow("nemeses: disk-error: errno", Some(errno), &[EIO])?;
        }
        if let FaultAction::DiskSlow { methods, .. } | FaultAction::DiskError { methods, .. } =
            &action
        {
            for method in methods {
                allow(
                    &format!("nemeses: {}: methods", action.name()),
                    Some(method.as_str()),
                    &["fsync"],
                )?;
            }
        }
    }
    Ok(())
}

fn allow<T: PartialEq + Display>(field: &str, value: Option<T>, allowed: &[T]) -> Result<()> {
    let Some(value) = value.filter(|value| !allowed.contains(value)) else {
        return Ok(());
    };
    ensure!(
        !allowed.is_empty(),
        "{field}: the simulator has no such option for this target; remove it"
    );
    let allowed: Vec<_> = allowed.iter().map(T::to_string).collect();
    bail!(
        "{field}: the simulator has no `{value}` for this target; it has {}",
        allowed.join(", ")
    )
}
