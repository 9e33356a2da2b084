//! `quorate rollout`: shows and controls rollouts.

mod restart;
mod status;
mod undo;

use std::time::Duration;

use anyhow::{Context, ensure};
use quorate_local::{ROLLOUT, ResourceType, RolloutVerb};
use quorate_operations::rollout::{self, ensure_unpaused, status_line};
use quorate_resource_client::{Query, ResourceClient};
use serde_json::Value;

use crate::args::{ObjectArgs, RolloutArgs, RolloutCommand};
use crate::invocation;
use crate::output::print_line;
use crate::selection::named_target;

/// Longer than one reconcile takes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn rollout(client: &ResourceClient, args: RolloutArgs) -> anyhow::Result<()> {
    let (command, object) = match args.command {
        RolloutCommand::Status(args) => return status::status(client, &args).await,
        RolloutCommand::Promote(object) => (RolloutVerb::Promote, object),
        RolloutCommand::Abort(object) => (RolloutVerb::Abort, object),
        RolloutCommand::Retry(object) => (RolloutVerb::Retry, object),
        RolloutCommand::Restart(object) => return restart::restart(client, &object).await,
        RolloutCommand::Undo(object) => return undo::undo(client, &object).await,
    };
    let status = send_command(client, &object, command).await?;
    print_line(status_line(&status));
    Ok(())
}

/// The kind, name and current state of a resource whose members the operator may restart.
async fn unpaused<'a>(
    client: &ResourceClient,
    args: &'a ObjectArgs,
) -> anyhow::Result<(&'static ResourceType, &'a str, Value)> {
    let (resource, name) = named_target(&args.kind, args.name.as_deref())?;
    ensure!(
        resource.custom.is_some(),
        "{} have no rollouts of their own; name one of the resources that `{} get quorate` lists",
        resource.plural,
        invocation::command()
    );
    let object = client
        .get(resource, Some(client.namespace()), Some(name))
        .await?;
    ensure_unpaused(&object)?;
    Ok((resource, name, object))
}

async fn fetch(client: &ResourceClient, object: &ObjectArgs) -> anyhow::Result<Value> {
    let (resource, name) = named_target(&object.kind, object.name.as_deref())?;
    let namespace = Some(client.namespace());
    Ok(client.get(resource, namespace, Some(name)).await?)
}

/// Sends a command for the current rollout step, and waits until the operator has acted on it.
async fn send_command(
    client: &ResourceClient,
    object: &ObjectArgs,
    command: RolloutVerb,
) -> anyhow::Result<Value> {
    let (resource, name) = named_target(&object.kind, object.name.as_deref())?;
    let current = fetch(client, object).await?;
    let text = rollout::command(&current, command)?;
    let namespace = client.namespace();
    client
        .annotate(resource, namespace, name, (ROLLOUT, &text))
        .await?;
    let mut watch = client.watch(Query::new(resource, Some(namespace)).name(name));
    let acted = tokio::time::timeout(COMMAND_TIMEOUT, async {
        loop {
            let now = watch.next_object().await?["status"].take();
            if has_acted(command, &current["status"], &now) {
                return Ok(now);
            }
        }
    });
    acted.await.ok().with_context(|| {
        format!(
            "the operator has not acted on the command yet: see `{} describe`",
            invocation::command()
        )
    })?
}

/// Whether a status shows the result of a command that was given at the status `before`. The
/// progress also changes by itself, for example with a canary's health.
fn has_acted(command: RolloutVerb, before: &Value, status: &Value) -> bool {
    let progress = &status["rollout"]["progress"];
    let differs = |field: &str| progress[field] != before["rollout"]["progress"][field];
    let is_new_phase = differs("since") || differs("phase");
    match command {
        RolloutVerb::Promote | RolloutVerb::Retry => is_new_phase,
        // An abort stays valid through later phases, until the rollout ends or is replaced.
        RolloutVerb::Abort if differs("startedAt") => true,
        // Without a revision to roll back to, the operator pauses.
        RolloutVerb::Abort if status["stable"].is_null() => {
            is_new_phase && progress["phase"] == "Paused"
        }
        RolloutVerb::Abort => progress["phase"] == "RolledBack",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_command_waits_for_its_own_result() {
        let status = |phase: &str, since: &str| {
            let progress = json!({ "phase": phase, "startedAt": "0", "since": since });
            json!({ "stable": {}, "rollout": { "progress": progress } })
        };
        let paused = status("Paused", "1");
        let mut unhealthy = paused.clone();
        unhealthy["rollout"]["progress"]["unhealthySince"] = json!("2");
        for command in [RolloutVerb::Promote, RolloutVerb::Retry, RolloutVerb::Abort] {
            assert!(!has_acted(command, &paused, &unhealthy));
            assert!(has_acted(command, &paused, &json!({ "stable": {} })));
        }
        assert!(has_acted(
            RolloutVerb::Promote,
            &paused,
            &status("Paused", "3")
        ));

        let is_aborted = |now: &Value| has_acted(RolloutVerb::Abort, &status("Updating", "0"), now);
        assert!(!is_aborted(&status("Analysing", "1")));
        assert!(!is_aborted(&paused));
        assert!(is_aborted(&status("RolledBack", "2")));
    }
}
