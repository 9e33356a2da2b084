//! Tests resources whose CA is not their own: it also signs for other workloads, and may expire before their certificates.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Authority, condition};
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

/// Saves a Secret's certificate and key as `NAME.pem`, for curl.
fn save(host: &LocalHost, name: &str, secret: &Value) -> Result<()> {
    let pem = ["tls.crt", "tls.key"].map(|key| secret["stringData"][key].as_str().unwrap());
    Ok(std::fs::write(
        host.folder.path().join(format!("{name}.pem")),
        pem.concat(),
    )?)
}

/// The status code of an admin request with a saved certificate; `000` without a response.
fn request(host: &LocalHost, certificate: &str, address: &str) -> Result<String> {
    host.sh(&format!(
        "curl -sk --noproxy '*' --max-time 30 --cert {certificate}.pem -o /dev/null -w '%{{http_code}}' https://{address}/admin/members || true"
    ))
}

#[test]
fn a_resource_of_the_same_name_in_another_namespace_is_refused_until_it_is_allowed() -> Result<()> {
    let (host, issuer) = (LocalHost::start("RaftCluster")?, Authority::new("shared")?);
    let spec = |allowed: &[&str]| json!({ "members": 1, "tls": { "secretName": "tls", "allowedPeers": allowed } });
    host.apply_document(
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "other" } }),
    )?;
    for namespace in ["default", "other"] {
        let names = vec![
            format!("*.demo-rcl-peers.{namespace}.svc.cluster.local"),
            format!("demo-rcl-client.{namespace}.svc"),
            "demo-rcl-client".into(),
            "localhost".into(),
        ];
        let mut secret = issuer.secret_with_names("tls", names, &[&issuer])?;
        secret["metadata"]["namespace"] = json!(namespace);
        save(&host, namespace, &secret)?;
        host.apply_document(secret)?;
        host.apply_document(json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
            "metadata": { "name": "demo", "namespace": namespace }, "spec": spec(&[]),
        }))?;
    }
    let admin = |namespace: &str| {
        host.sh(&format!(
            "quorate get pod demo-rcl-0 -n {namespace} -o jsonpath='{{.status.podIP}}'"
        ))
        .map(|ip| ip + ":7072")
    };
    let wait_for = |certificate: &str, namespace: &str, code: &str| {
        let what = format!("{certificate} gets {code} from {namespace}");
        host.up.wait(&what, DEADLINE, || {
            Ok(request(&host, certificate, &admin(namespace)?)? == code)
        })
    };
    for (own, foreign) in [("default", "other"), ("other", "default")] {
        wait_for(own, own, "200")?;
        ensure!(request(&host, foreign, &admin(own)?)? == "000");
    }

    let members = host.up.members()?;
    host.apply(spec(&["demo-rcl-client.other.svc"]))?;
    wait_for("other", "default", "200")?;
    host.apply(spec(&[]))?;
    wait_for("other", "default", "000")?;
    ensure!(host.up.members()? == members, "a member was restarted");
    Ok(())
}

#[test]
fn members_start_and_connect_after_their_ca_has_expired() -> Result<()> {
    let (host, issuer) = (LocalHost::start("RaftCluster")?, Authority::expired("old")?);
    host.apply_document(issuer.secret("tls", "demo-rcl", &[&issuer])?)?;
    host.create(json!({ "tls": { "secretName": "tls" } }))?;
    host.up.wait("the condition names ca.crt", DEADLINE, || {
        let resource = host.resource()?;
        Ok(condition(&resource, "Degraded")
            .is_some_and(|(_, _, message)| message.contains("ca.crt expired")))
    })
}

#[test]
#[ignore = "it starts a cluster of each kind: make soak PART=processes/connections"]
fn every_peer_and_admin_port_refuses_another_workload() -> Result<()> {
    let issuer = Authority::new("shared")?;
    for (kind, set, mut spec) in [
        ("RaftCluster", "demo-rcl", json!({})),
        (
            "Cache",
            "demo-che",
            json!({ "mode": "Cluster", "shards": 2, "replicas": 1 }),
        ),
        (
            "RateLimiter",
            "demo-rlm",
            json!({ "mode": "Cluster", "replicas": 3 }),
        ),
        ("CommitLog", "demo-clg", json!({ "brokers": 3 })),
        (
            "GeoStore",
            "demo-geo-eu",
            json!({ "regions": [{ "name": "eu", "members": 2 }] }),
        ),
        ("JobQueue", "demo-job", json!({})),
        ("KvStore", "demo-kvs", json!({})),
        ("StreamProcessor", "demo-stp", json!({})),
    ] {
        let host = LocalHost::start(kind)?;
        host.apply_document(issuer.secret("tls", set, &[&issuer])?)?;
        spec["tls"] = json!({ "secretName": "tls" });
        host.create(spec)?;
        let pod = host.up.get("pod", &format!("{set}-0"))?;
        let ip = pod["status"]["podIP"].as_str().context("no address")?;
        let ports = pod["spec"]["containers"][0]["ports"]
            .as_array()
            .context("no ports")?;
        for port in ports {
            let Some(name @ ("peer" | "admin" | "bus")) = port["name"].as_str() else {
                continue;
            };
            save(
                &host,
                name,
                &issuer.secret_with_names("tls", vec![format!("{name}.other.svc")], &[])?,
            )?;
            ensure!(request(&host, name, &format!("{ip}:{}", port["containerPort"]))? == "000");
            let refusal = format!("(for {name}.other.svc) has no name of this resource");
            host.up
                .wait(&format!("{kind} logs: {refusal}"), DEADLINE, || {
                    Ok(host
                        .sh(&format!("quorate logs {set}-0"))?
                        .contains(&refusal))
                })?;
        }
    }
    Ok(())
}
