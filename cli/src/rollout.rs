//! `quorate rollout`: shows and controls rollouts.

mod restart;
mod undo;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use quorate_local::{Control, ROLLOUT, ResourceType, RolloutVerb};
use serde_json::Value;

use crate::args::{ObjectArgs, RolloutArgs, RolloutCommand};
use crate::selection::named_target;

/// Longer than one reconcile takes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn rollout(control: &Control, args: RolloutArgs) -> anyhow::Result<()> {
    let (command, object) = match args.command {
        RolloutCommand::Status(object) => (None, object),
        RolloutCommand::Promote(object) => (Some(RolloutVerb::Promote), object),
        RolloutCommand::Abort(object) => (Some(RolloutVerb::Abort), object),
        RolloutCommand::Retry(object) => (Some(RolloutVerb::Retry), object),
        RolloutCommand::Restart(object) => return restart::restart(control, &object).await,
        RolloutCommand::Undo(object) => return undo::undo(control, &object).await,
    };
    let mut status = fetch_status(control, &object).await?;
    if let Some(command) = command {
        status = send_command(control, &object, command, &status).await?;
    }
    println!("{}", status_line(&status));
    Ok(())
}

/// The kind, name and current state of a resource whose members the operator may restart.
async fn unpaused<'a>(
    control: &Control,
    args: &'a ObjectArgs,
) -> anyhow::Result<(&'static ResourceType, &'a str, Value)> {
    let (resource, name) = named_target(&args.kind, args.name.as_deref())?;
    ensure!(
        resource.custom.is_some(),
        "{} have no rollouts of their own; name one of the resources that `quorate get quorate` lists",
        resource.plural
    );
    let object = control
        .get(resource, Some(&args.namespace), Some(name))
        .await?;
    ensure!(
        object["spec"]["paused"] != true,
        "{}/{name} is paused; set spec.paused to false first",
        resource.singular
    );
    Ok((resource, name, object))
}

async fn fetch_status(control: &Control, object: &ObjectArgs) -> anyhow::Result<Value> {
    let (resource, name) = named_target(&object.kind, object.name.as_deref())?;
    let namespace = Some(object.namespace.as_str());
    let found = control.get(resource, namespace, Some(name)).await?;
    Ok(found["status"].clone())
}

/// Sends a command for the current rollout step, and waits until the operator has acted on it.
async fn send_command(
    control: &Control,
    object: &ObjectArgs,
    command: RolloutVerb,
    status: &Value,
) -> anyhow::Result<Value> {
    let (resource, name) = named_target(&object.kind, object.name.as_deref())?;
    let progress = |status: &Value| status["rollout"]["progress"].clone();
    let before = progress(status);
    let since = before["since"].as_str();
    let since = since.context("no canary rollout (spec.rollout) is in progress")?;
    let phase = before["phase"].as_str().unwrap_or_default();
    let is_applicable = match command {
        RolloutVerb::Promote => phase == "Paused",
        RolloutVerb::Retry => phase == "Paused" || phase == "RolledBack",
        RolloutVerb::Abort => phase != "RolledBack",
    };
    ensure!(
        is_applicable,
        "there is nothing to {}: {}",
        command.name(),
        status_line(status)
    );
    let text = format!("{} {since}", command.name());
    let namespace = &object.namespace;
    control
        .annotate(resource, namespace, name, (ROLLOUT, &text))
        .await?;
    let started = Instant::now();
    loop {
        let now = fetch_status(control, object).await?;
        if progress(&now) != before {
            return Ok(now);
        }
        ensure!(
            started.elapsed() < COMMAND_TIMEOUT,
            "the operator has not acted on the command yet: see `quorate describe`"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// The rollout status in one line.
fn status_line(status: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let rollout = &status["rollout"];
    if rollout.is_null() {
        let image = text(&status["stable"]["image"]);
        return match image.is_empty() {
            true => "no rollout in progress".to_owned(),
            false => format!("no rollout in progress: all members run {image}"),
        };
    }
    let (image, updated) = (text(&rollout["target"]["image"]), &rollout["updated"]);
    let progress = &rollout["progress"];
    let mut line = match progress["phase"].as_str() {
        Some("RolledBack") => format!("{image} was rolled back"),
        Some(phase) => {
            let step = progress["step"].as_i64().unwrap_or(0) + 1;
            format!("{image}: {phase} in step {step}, {updated} members run it")
        }
        None => format!("{image}: {updated} members run it"),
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
            "member:2: Analysing in step 1, 1 members run it"
        );
        assert_eq!(
            status_line(&status(json!({ "phase": "RolledBack", "message": "slow" }))),
            "member:2 was rolled back: slow"
        );
    }
}
