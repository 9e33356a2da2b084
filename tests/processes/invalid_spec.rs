//! Tests that backups and certificate renewal continue while a resource's spec is invalid.

use std::fs;

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

#[test]
#[ignore = "waits for a certificate's renewal: make soak PART=recovery/invalid-spec"]
fn backups_and_renewal_continue_under_an_invalid_spec() -> Result<()> {
    let mut host = LocalHost::start("RaftCluster")?;
    let backup = json!({ "volume": { "claimName": "backups" }, "schedule": "*/2 * * * * *" });
    host.create(json!({ "members": 1, "tls": { "issuer": "Operator", "lifetimeSeconds": 60 }, "backup": backup }))?;

    // A restarted `up` applies the last document again, which must not be the valid spec.
    host.apply_document(json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter", "metadata": { "name": "other" }, "spec": { "paused": true } }))?;
    // Kubernetes admits this spec. `quorate apply` does not, so the test edits the stored resource.
    host.up.stop(Signal::TERM, DEADLINE)?;
    let file = host.sh("find \"$PWD/state\" -path '*/raftclusters/default/demo*'")?;
    let mut resource: Value = serde_json::from_slice(&fs::read(&file)?)?;
    resource["spec"]["backup"]["schedule"] = json!("at night");
    fs::write(file, resource.to_string())?;
    host.up.start_again()?;
    let is_invalid =
        || Ok(condition(&host.resource()?, "Ready").is_some_and(|it| it.1 == "InvalidSpec"));
    host.up.wait("the spec is invalid", DEADLINE, is_invalid)?;

    for command in [
        r#"quorate get secret demo-rcl-tls -o jsonpath="{.data['tls.crt']}""#,
        "quorate get raftcluster demo -o jsonpath={.status.backup.lastSuccessTime}",
        r#"quorate get configmap demo-rcl-config -o jsonpath="{.data['backup.json']}""#,
    ] {
        let before = host.sh(command)?;
        host.up.wait(&format!("{command} changes"), DEADLINE, || {
            Ok(host.sh(command)? != before)
        })?;
    }
    ensure!(is_invalid()?);
    Ok(())
}
