//! The state of a rollout in words, and the commands that control it.

use anyhow::{Context, Result, ensure};
use quorate_local::RolloutVerb;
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
pub fn command(resource: &Value, verb: RolloutVerb) -> Result<String> {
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
    // Only this condition says what the revision changed.
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let stalled = conditions.find(|it| it["type"] == "Stalled" && it["reason"] == "RolledBack");
    if let Some(stalled) = stalled.filter(|_| progress["phase"] == "RolledBack") {
        return text(&stalled["message"]);
    }
    let mut line = match progress["phase"].as_str() {
        Some("RolledBack") => "the new revision was rolled back".to_owned(),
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
            "the new revision was rolled back: slow"
        );
        let mut stalled = status(json!({ "phase": "RolledBack", "message": "slow" }));
        let message = "the revision that changes spec.limits was rolled back: slow";
        stalled["conditions"] =
            json!([{ "type": "Stalled", "reason": "RolledBack", "message": message }]);
        assert_eq!(status_line(&stalled), message);
    }
}
