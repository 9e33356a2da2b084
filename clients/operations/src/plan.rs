//! Plans: dry runs that predict what the operator would do with a manifest.

mod kubernetes;

use anyhow::Result;
use quorate_dry_run::{ActionKind, DryRunResult, FinalState, PlannedAction};
use quorate_resource_client::ResourceClient;
use serde_json::Value;

/// Predicts the effect of applying a document. It changes nothing.
pub async fn predict(client: &ResourceClient, document: &Value) -> Result<DryRunResult> {
    let document = &client.with_default_namespace(document)?;
    if client.kube().is_some() {
        return kubernetes::predict(client, document).await;
    }
    Ok(client.dry_run(document).await?)
}

/// How a plan for a resource with members ends.
pub fn final_line(state: &FinalState) -> String {
    let then = if state.is_ready {
        "then it is ready"
    } else {
        "then it is blocked before it matches the spec"
    };
    format!("{then}: {}", state.message)
}

/// One step of a plan. A refusal is indented, because it belongs to the step before it.
pub fn action_line(act: &PlannedAction) -> String {
    let (to, why) = (act.target.as_deref().unwrap_or_default(), &act.reason);
    match &act.kind {
        ActionKind::Start => format!("{to} starts: {why}"),
        ActionKind::Restart => format!("{to} restarts: {why}"),
        ActionKind::Leave => format!("{to} leaves: {why}"),
        ActionKind::Action(name) => format!("{to}, {name}: {why}"),
        ActionKind::Refuse(predicate) => format!("  refused by {predicate}: {why}"),
        ActionKind::AwaitApproval => format!("the rollout pauses until you promote it: {why}"),
    }
}
