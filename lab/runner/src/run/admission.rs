//! Refuses a run that cannot work, before anything is started.

use anyhow::{Result, ensure};
use quorate_lab_plan::{FaultAction, Plan, RunArgs, Target};
use quorate_lab_workloads::Config;
use serde_json::Value;

use super::manifest::Manifest;
use crate::host::HostArgs;
use crate::output::warn;

/// Checks the plan against the flags, and returns the configuration of its clients.
pub(super) fn admit(plan: &Plan, seed: u64, host: &HostArgs, args: &RunArgs) -> Result<Config> {
    plan.validate()?;
    let is_existing = args.break_existing.is_some();
    if host.is_kubernetes() {
        ensure!(
            !args.sim,
            "--sim does not apply to Kubernetes; run `quorate lab` without -k"
        );
        ensure!(
            args.images.is_empty(),
            "--image maps images to local binaries, not on Kubernetes"
        );
    } else {
        ensure!(
            is_existing || host.flags().is_empty(),
            "--namespace and --state-dir need --break-existing; otherwise the lab uses a private host"
        );
    }
    let spec = match &plan.target {
        Target::External { .. } => {
            ensure!(
                !(host.is_kubernetes() || args.sim || is_existing) && args.images.is_empty(),
                "another system runs only as the plan's local processes; remove -k, --sim, --break-existing and --image"
            );
            Value::Null
        }
        Target::Resource {
            kind,
            spec,
            dependency,
            ..
        } if is_existing => {
            ensure!(
                Manifest::new(kind, spec, dependency.as_ref())?
                    .dependency
                    .is_none(),
                "the workload of a {kind} needs its own spec and topics; remove --break-existing"
            );
            admit_existing(plan, spec)?;
            Value::Null
        }
        Target::Resource {
            kind,
            spec,
            dependency,
            ..
        } => {
            ensure!(
                host.is_kubernetes() || !dependency.iter().chain([spec]).any(names_secret),
                "target.spec names a Secret, and the lab's private host has none; remove it, or \
                 start the resource with `quorate up` and add --break-existing NAME"
            );
            Manifest::new(kind, spec, dependency.as_ref())?.admitted_spec()?
        }
    };
    let config = Config {
        system: plan
            .target
            .other_protocol()
            .unwrap_or(plan.target.name())
            .to_owned(),
        spec,
        workload: plan.workload.clone(),
        concurrency: plan.concurrency,
        rate: plan.rate.into(),
        seed,
    };
    // The simulator has its own clients, and the spec of an existing resource is not known yet.
    if !args.sim && !is_existing {
        quorate_lab_workloads::supports(&config)?;
    }
    Ok(config)
}

fn names_secret(spec: &Value) -> bool {
    match spec {
        Value::Object(fields) => {
            spec["secretName"].is_string() || fields.values().any(names_secret)
        }
        Value::Array(items) => items.iter().any(names_secret),
        _ => false,
    }
}

fn admit_existing(plan: &Plan, spec: &Value) -> Result<()> {
    for action in plan.actions() {
        let is_lasting = matches!(
            action,
            FaultAction::Scale { .. }
                | FaultAction::Upgrade { .. }
                | FaultAction::DiskCorrupt { .. }
        );
        ensure!(
            !is_lasting,
            "{} could change an existing resource for good; remove it, or --break-existing",
            action.name()
        );
    }
    if spec.as_object().is_some_and(|fields| !fields.is_empty()) {
        warn("the existing resource keeps its own spec; target.spec is not applied");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;
    use crate::source::BUILT_IN;

    #[test]
    fn every_built_in_plan_is_described_and_admitted() {
        for (name, text) in BUILT_IN {
            assert!(text.starts_with("# "), "{name} has no description");
            let matches =
                RunArgs::augment_args(Command::new("run")).get_matches_from(["run", name]);
            let args = RunArgs::from_arg_matches(&matches).unwrap();
            let plan = Plan::parse(text).expect(name);
            admit(&plan, 1, &HostArgs::default(), &args).expect(name);
            quorate_lab_plan::schedule(&plan, 1).expect(name);
        }
    }
}
