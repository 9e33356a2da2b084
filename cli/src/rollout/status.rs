//! `quorate rollout status`: prints the state of a rollout, and with `--watch` follows it to its end.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use quorate_operations::rollout::{ensure_unpaused, status_line};
use quorate_resource_client::{Query, ResourceClient};
use serde_json::Value;

use super::{fetch, unpaused};
use crate::args::RolloutStatusArgs;
use crate::output::print;

/// What a watch does next.
#[derive(Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// The rollout has finished, or is paused for approval.
    Done,
    Failed,
}

pub(super) async fn status(client: &ResourceClient, args: &RolloutStatusArgs) -> Result<()> {
    if !args.watch.unwrap_or(args.timeout.is_some()) {
        let object = fetch(client, &args.object).await?;
        return print(&format!("{}\n", status_line(&object["status"])));
    }
    let timeout = args.timeout.filter(|timeout| !timeout.is_zero());
    let (started, mut printed) = (Instant::now(), String::new());
    let (resource, name, mut object) = unpaused(client, &args.object).await?;
    let mut watch = client.watch(Query::new(resource, Some(client.namespace())).name(name));
    loop {
        let (state, line) = assess(&object);
        if state == State::Failed {
            bail!("{line}");
        }
        if line != printed {
            print(&format!("{line}\n"))?;
            printed = line;
        }
        if state == State::Done {
            return Ok(());
        }
        let left = timeout.map_or(Duration::MAX, |timeout| {
            timeout.saturating_sub(started.elapsed())
        });
        let Ok(next) = tokio::time::timeout(left, watch.next_object()).await else {
            bail!("timed out waiting for the rollout: {printed}");
        };
        object = next?;
        ensure_unpaused(&object)?;
    }
}

/// The state of a resource's rollout, and a line that describes it.
fn assess(object: &Value) -> (State, String) {
    let status = &object["status"];
    // Right after a change of the spec, the status still describes the previous one.
    if status["observedGeneration"].as_i64() < object["metadata"]["generation"].as_i64() {
        let line = "waiting for the operator to observe the latest spec";
        return (State::Waiting, line.to_owned());
    }
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let ready = conditions.find(|condition| condition["type"] == "Ready");
    let ready = ready.unwrap_or(&Value::Null);
    let cause = ready["message"].as_str().unwrap_or_default();
    if ready["reason"] == "InvalidSpec" {
        return (State::Failed, format!("the spec is invalid: {cause}"));
    }
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    if let Some(held) =
        conditions.find(|it| it["type"] == "Stalled" && it["reason"] == "ConsentRequired")
    {
        return (
            State::Failed,
            held["message"].as_str().unwrap_or_default().to_owned(),
        );
    }
    let state = match status["rollout"]["progress"]["phase"].as_str() {
        Some("RolledBack") => State::Failed,
        Some("Paused") => State::Done,
        _ if !status["rollout"].is_null() => State::Waiting,
        _ if ready["status"] == "True" => State::Done,
        _ => return (State::Waiting, format!("waiting for Ready: {cause}")),
    };
    (state, status_line(status))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_watch_ends_when_the_rollout_finishes_pauses_or_fails() {
        let object = |generation: i64, (ready, reason): (&str, &str), rollout: Value| {
            let ready =
                json!({ "type": "Ready", "status": ready, "reason": reason, "message": "why" });
            let status =
                json!({ "observedGeneration": 1, "conditions": [ready], "rollout": rollout });
            assess(&json!({ "metadata": { "generation": generation }, "status": status }))
        };
        let (ready, waiting) = (("True", "AsSpecified"), ("False", "Waiting"));
        let phase = |phase: &str| object(1, waiting, json!({ "progress": { "phase": phase } })).0;
        assert_eq!(object(1, ready, Value::Null).0, State::Done);
        assert_eq!(object(2, ready, Value::Null).0, State::Waiting);
        assert_eq!(object(1, waiting, Value::Null).0, State::Waiting);
        assert_eq!(phase("Analysing"), State::Waiting);
        assert_eq!(phase("Paused"), State::Done);
        assert_eq!(phase("RolledBack"), State::Failed);
        assert_eq!(
            object(1, ("False", "InvalidSpec"), Value::Null),
            (State::Failed, "the spec is invalid: why".to_owned())
        );
        let restart = json!({ "target": { "image": "member:1" }, "updated": 0 });
        let line = "member:1: rollout in progress, 0 members updated";
        assert_eq!(
            object(1, waiting, restart),
            (State::Waiting, line.to_owned())
        );
    }
}
