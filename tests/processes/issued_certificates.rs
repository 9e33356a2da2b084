//! Tests the certificates that the operator issues by default.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::local_host::LocalHost;

fn save_ca(host: &LocalHost) -> Result<String> {
    host.sh(r#"quorate get configmap demo-rcl-ca -o jsonpath="{.data['ca.crt']}" | tee ca.crt"#)
}

/// Writes through every member, on new connections that OpenSSL verifies with the saved CA.
fn write_through_all(host: &LocalHost) -> Result<()> {
    let password = host.credentials()?.password.context("no password")?;
    for member in host.up.members()? {
        host.sh(&format!("curl -fsS --retry 5 --oauth2-bearer {password} --cacert ca.crt --connect-to ::{}: -X PUT -d v https://demo-rcl-client:7070/kv/k", member.address))?;
    }
    Ok(())
}

#[test]
fn clients_verify_members_with_the_config_map_and_pods_lack_the_ca_key() -> Result<()> {
    let host = LocalHost::start_secure("RaftCluster")?;
    host.create(json!({}))?;
    save_ca(&host)?;
    write_through_all(&host)?;
    ensure!(host.sh("quorate kv get k")? == "v");
    ensure!(
        host.sh(&format!(
            "curl -fsS {} {}/kv/k",
            host.credentials()?.curl_options(),
            host.endpoints()?[0]
        ))? == "v"
    );
    ensure!(
        host.sh("find state -path '*/mounts/tls/*' -printf '%f\n' | sort -u")?
            == "ca.crt\ntls.crt\ntls.key"
    );
    ensure!(!host.sh("quorate get events")?.contains("BadCertificates"));
    Ok(())
}

#[test]
#[ignore = "it outlives a CA of two minutes: make soak PART=processes/connections"]
fn no_write_fails_while_certificates_and_the_ca_rotate() -> Result<()> {
    let host = LocalHost::start_secure("RaftCluster")?;
    host.create(json!({ "tls": { "lifetimeSeconds": 60, "caLifetimeSeconds": 120 } }))?;
    let (first, members, mut bundles) = (save_ca(&host)?, host.up.members()?, BTreeSet::new());
    // The client reloads its CA only every ten writes.
    for _ in 0..30 {
        let bundle = save_ca(&host)?;
        for _ in 0..10 {
            write_through_all(&host)?;
            std::thread::sleep(Duration::from_secs(1));
        }
        bundles.insert(bundle.clone());
        if !bundle.contains(&first) {
            break;
        }
    }
    ensure!(
        bundles.len() >= 3 && !save_ca(&host)?.contains(&first),
        "the first CA is still trusted"
    );
    ensure!(host.up.members()? == members, "a member was restarted");
    // A restarted member needs new handshakes with its peers.
    host.sh("quorate delete pod demo-rcl-0")?;
    host.up
        .wait("it serves again", Duration::from_secs(60), || {
            save_ca(&host)?;
            Ok(host.up.members()?.len() == 3 && write_through_all(&host).is_ok())
        })
}

#[test]
#[ignore = "it starts a cluster of each kind: make soak PART=processes/connections"]
fn every_other_kind_forms_its_cluster_with_issued_certificates() -> Result<()> {
    for (kind, spec) in [
        (
            "Cache",
            json!({ "mode": "Cluster", "shards": 2, "replicas": 1 }),
        ),
        ("RateLimiter", json!({ "mode": "Cluster", "replicas": 3 })),
        ("CommitLog", json!({ "brokers": 3 })),
        ("GeoStore", json!({})),
        ("JobQueue", json!({})),
        ("KvStore", json!({})),
        ("StreamProcessor", json!({})),
    ] {
        let host = LocalHost::start_secure(kind)?;
        host.create(spec)?;
        ensure!(host.resource()?["status"]["insecure"] == false, "{kind}");
        host.sh(&format!("quorate wait {kind}/demo --for=condition=Degraded=False && quorate get configmaps -o name | grep -e -ca$"))?;
    }
    Ok(())
}
