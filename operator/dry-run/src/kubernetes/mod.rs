//! Dry runs that start from the objects of a real API server.

mod baseline;
mod live_state;
mod settings;

use jiff::Timestamp;
use quorate_plan::slo::RulesFormat;
use quorate_plan::{AnyKind, Env, Rejected};
use serde_json::{Value, json};

use crate::changes::{diff_objects, render_objects};
use crate::dry_run::dry_run;
use crate::result::DryRunResult;

pub use live_state::LiveState;
pub use settings::OperatorSettings;

/// Predicts what the operator will do once the API server has stored `resource`.
///
/// # Errors
/// If the operator would reject the resource.
pub fn dry_run_on_kubernetes(
    kind: &'static dyn AnyKind,
    mut resource: Value,
    mut live: LiveState,
    env: &Env,
    rules_format: RulesFormat,
    now: Timestamp,
) -> Result<DryRunResult, Rejected> {
    if live.resource.is_null() {
        // A server-side dry run assigns none.
        resource["metadata"]["resourceVersion"] = json!("1");
    }
    // The operator's rule labels and runbook URL are the same on both sides, so they are left out.
    let rules = |resource: &Value| {
        let desired = kind.validate(resource, env).into_iter();
        render_objects(desired.map(|desired| desired.slo().object(rules_format)))
    };
    let mut changed_rules = Vec::new();
    if resource["spec"]["paused"] != true {
        changed_rules = diff_objects(&rules(&live.last_applied()), &rules(&resource));
    }
    if kind.has_members() {
        baseline::normalize(kind, &mut live, env, now);
    }
    let mut result = dry_run(kind, resource, live.state, env.clone(), now)?;
    result.objects.extend(changed_rules);
    Ok(result)
}
