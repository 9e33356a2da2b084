//! The state of a rollout in words, and the commands that control it.

use anyhow::{Context, Result, ensure};
use quorate_local::{ResourceType, RolloutVerb};
use serde_json::Value;

use crate::status::fields::{name, text};

/// Fails if the operator would not act on a request.
pub fn ensure_unpaused(resource: &Value) -> Result<()> {
    ensure!(
        resource["spec"]["paused"] != true,
        "{}/{} is paused; set spec.paused to false first",
        text(&resource["kind"]).to_lowercase(),
        name(resource)
    );
    Ok(())
}

/// The value of the annotation `quorate.dev/rollout` that applies `verb` to the current step.
///
/// # Errors
/// If the verb does not apply to the rollout's phase.
pub fn command(
    resource_type: &ResourceType,
    resource: &Value,
    verb: RolloutVerb,
) -> Result<String> {
    if let Some(kind) = resource_type.custom {
        ensure!(
            kind.has_members(),
            "Argo Rollouts runs the canaries of a {}: use `kubectl argo rollouts` to {} the Rollout {}-{}",
            resource_type.kind,
            verb.name(),
            name(resource),
            kind.kind_names().tag
        );
    }
    let status = &resource["status"];
    let progress = &status["rollout"]["progress"];
    let since = progress["since"].as_str();
    let since = since.context("no rollout is in progress")?;
    let phase = text(&progress["phase"]);
    let is_applicable = match verb {
        RolloutVerb::Promote => phase == "Paused",
        RolloutVerb::Retry => phase == "Paused" || phase == "RolledBack",
        RolloutVerb::Abort => phase != "RolledBack",
    };
    ensure!(
        is_applicable,
        "there is nothing to {}: {}",
        verb.name(),
        status_line(status)
    );
    Ok(format!("{} {since}", verb.name()))
}

/// The rollout status in one line.
pub fn status_line(status: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let rollout = &status["rollout"];
    if rollout.is_null() {
        let image = text(&status["stable"]["image"]);
        return match image.is_empty() {
            true => "no rollout in progress".to_owned(),
            false => format!("no rollout in progress: all members run {image}"),
        };
    }
    let image = text(&rollout["target"]["image"]);
    // It counts members by revision, not by image: a restart keeps the image.
    let updated = match rollout["updated"].as_i64().unwrap_or(0) {
        1 => "1 member updated".to_owned(),
        count => format!("{count} members updated"),
    };
    let progress = &rollout["progress"];
    // Argo Rollouts' progress is only in the conditions.
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let stopped =
        conditions.find(|it| it["reason"] == "RolledBack" || it["reason"] == "RolloutPaused");
    if let Some(stopped) = stopped.filter(|_| progress.is_null()) {
        return format!("{image}: {}", text(&stopped["message"]));
    }
    let mut line = match progress["phase"].as_str() {
        Some("RolledBack") => format!("{image} was rolled back"),
        Some(phase) => {
            let step = progress["step"].as_i64().unwrap_or(0) + 1;
            format!("{image}: {phase} in step {step}, {updated}")
        }
        None => format!("{image}: rollout in progress, {updated}"),
    };
    let message = text(&progress["message"]);
    if !message.is_empty() {
        line = format!("{line}: {message}");
    }
    line
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_rollout_status_is_one_line() {
        let target = json!({ "image": "member:2" });
        let status = |progress: Value| {
            let rollout = json!({ "target": target, "updated": 1, "progress": progress });
            json!({ "stable": { "image": "member:1" }, "rollout": rollout })
        };
        assert_eq!(
            status_line(&json!({ "stable": { "image": "member:1" } })),
            "no rollout in progress: all members run member:1"
        );
        assert_eq!(
            status_line(&status(json!({ "phase": "Analysing", "step": 0 }))),
            "member:2: Analysing in step 1, 1 member updated"
        );
        assert_eq!(
            status_line(&status(json!({ "phase": "RolledBack", "message": "slow" }))),
            "member:2 was rolled back: slow"
        );
    }
}
