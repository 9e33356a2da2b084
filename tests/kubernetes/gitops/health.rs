//! Runs the shipped health checks through Argo CD's settings parser and Lua sandbox.

use std::process::Command;

use anyhow::Result;
use quorate_plan::kinds;
use serde_json::{Value, json};

use super::argo_cd::{HEALTH_CHECKS, program};
use super::example;

/// Conditions as `Type=Reason`, with `!` if false, then the health and the reason in its message.
const CASES: [(&str, &str); 16] = [
    (
        "!Ready=ConnectorFailed Progressing=ConnectorFailed Degraded=ConnectorFailed",
        "Degraded ConnectorFailed",
    ),
    (
        "Ready=AsSpecified Degraded=KubernetesBackendFailing",
        "Degraded KubernetesBackendFailing",
    ),
    ("Ready=AsSpecified !Degraded=Healthy", "Healthy AsSpecified"),
    ("Ready=AsSpecified Degraded=DiskSlow", "Healthy DiskSlow"),
    ("!Ready=Forming Progressing=Forming", "Progressing Forming"),
    ("!Ready=Waiting !Degraded=Healthy", "Progressing Waiting"),
    (
        "!Ready=Scaling Progressing=Scaling Degraded=MemberUnavailable",
        "Progressing Scaling",
    ),
    (
        "!Ready=Waiting !Progressing=AsSpecified Degraded=MemberUnavailable",
        "Degraded MemberUnavailable",
    ),
    (
        "!Ready=PodDenied Progressing=Forming Degraded=PodDenied",
        "Degraded PodDenied",
    ),
    (
        "!Ready=Upgrading Progressing=Upgrading Stalled=RolledBack",
        "Degraded RolledBack",
    ),
    // Operators up to 0.3.0 do not set `Stalled`.
    (
        "!Ready=RolledBack Degraded=RolledBack",
        "Degraded RolledBack",
    ),
    (
        "!Ready=InvalidSpec Stalled=InvalidSpec",
        "Degraded InvalidSpec",
    ),
    (
        "Ready=AsSpecified Degraded=RequestDenied Reconciling=RequestDenied",
        "Degraded RequestDenied",
    ),
    ("Ready=Paused !Progressing=Paused", "Suspended Paused"),
    (
        "!Ready=RolloutPaused Progressing=RolloutPaused",
        "Suspended RolloutPaused",
    ),
    (
        "!Ready=NoLeader !Progressing=Paused Degraded=NoLeader",
        "Degraded NoLeader",
    ),
];

fn status(generation: i64, conditions: &str) -> Value {
    let conditions = conditions.split_whitespace().map(|condition| {
        let (type_, reason) = condition.trim_start_matches('!').split_once('=').unwrap();
        let status = if condition.starts_with('!') {
            "False"
        } else {
            "True"
        };
        json!({ "type": type_, "status": status, "reason": reason, "message": "why" })
    });
    json!({ "observedGeneration": generation, "conditions": conditions.collect::<Vec<_>>() })
}

#[test]
fn every_kind_has_the_same_health_check() -> Result<()> {
    let data = &example::manifest(HEALTH_CHECKS)?["data"];
    let script = |kind: &str| &data[format!("resource.customizations.health.quorate.dev_{kind}")];
    assert!(script("Cache").is_string());
    for kind in kinds() {
        assert_eq!(script(&kind.names().kind), script("Cache"), "{kind:?}");
    }
    Ok(())
}

#[test]
#[ignore = "builds Argo CD: make soak PART=gitops/argo-cd"]
fn argo_cd_assesses_each_state() -> Result<()> {
    let program = program()?;
    let assess = |kind: &str, status: Value| -> Result<String> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
            "metadata": { "name": "demo", "generation": 2 }, "status": status,
        });
        let mut command = Command::new(&program);
        command.args([
            "health",
            &example::file(HEALTH_CHECKS),
            &resource.to_string(),
        ]);
        let output = command.output()?;
        assert!(output.status.success(), "{output:?}");
        let health: Value = serde_json::from_slice(&output.stdout)?;
        Ok(["status", "message"]
            .map(|field| health[field].as_str().unwrap())
            .join(" "))
    };
    let unobserved = "Progressing the operator has not observed this spec yet";
    for kind in kinds() {
        assert_eq!(assess(&kind.names().kind, status(-1, ""))?, unobserved);
    }
    assert_eq!(assess("Cache", Value::Null)?, unobserved);
    for (conditions, expected) in CASES {
        assert_eq!(
            assess("Cache", status(2, conditions))?,
            format!("{expected}: why")
        );
        assert_eq!(assess("Cache", status(1, conditions))?, unobserved);
    }
    Ok(())
}
