//! Kubernetes test: members, operator and clients use TLS from a Secret whose CA is rotated under load.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::raft_cluster::ClientOptions;
use quorate_testkit::{Authority, Load, Trust};
use serde_json::{Value, json};

use crate::cluster::{Cluster, run, wait};
use crate::install::delete_with_data;
use crate::raft_fixture::RaftFixture;

const SECRET: &str = "certificates";

/// Both CAs are trusted while the certificates are replaced, and then the old one is dropped.
pub fn rotate_ca_under_load(cluster: &Cluster) -> Result<()> {
    // The test certificates are issued for this namespace.
    let cluster = &cluster.within("default");
    let folder = tempfile::tempdir()?;
    let [old, new] = ["old", "new"].map(Authority::new);
    let (old, new) = (old?, new?);
    let of =
        |signer: &Authority, trusted: &[&Authority]| signer.secret(SECRET, "secure-rcl", trusted);
    cluster.apply(&of(&old, &[&old])?)?;
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "secure" },
        "spec": {
            "members": 3, "tls": { "secretName": SECRET },
            "storage": { "retention": { "whenScaled": "Delete", "whenDeleted": "Delete" } },
        },
    });
    cluster.apply(&resource)?;
    let secure = RaftFixture::new(cluster.clone(), "secure");
    secure.wait_ready()?;
    ensure!(secure.resource()?["status"]["insecure"] == false);

    let authorities = folder.path().join("ca.crt");
    std::fs::write(&authorities, old.pem() + &new.pem())?;
    let trust = Trust {
        authorities,
        name: "secure-rcl-client.default.svc".into(),
    };
    let options = ClientOptions {
        trust: Some(trust),
        // The clients share two cores with the cluster.
        pause: Duration::from_millis(40),
        ..ClientOptions::default()
    };
    let load = Load::start_as(
        "secure",
        secure.endpoints()?,
        &secure.credentials()?,
        options,
    )?;
    let before = secure.members()?;
    secure.measure_fault(&load, "certificates and their authority replaced", || {
        for secret in [
            of(&old, &[&old, &new])?,
            of(&new, &[&old, &new])?,
            of(&new, &[&new])?,
        ] {
            rotate_certificate(&secure, &secret)?;
        }
        Ok(())
    })?;
    ensure!(secure.members()? == before, "no container was restarted");
    load.finish(&secure.endpoints()?)?;
    check_claims_are_deleted(&secure)?;
    cluster.kubectl(&["delete", "secret", SECRET]).map(drop)
}

/// Replaces the Secret, and waits until every client listener presents its certificate.
fn rotate_certificate(secure: &RaftFixture, secret: &Value) -> Result<()> {
    let certificate = secret["stringData"]["tls.crt"].as_str();
    let certificate = certificate.context("no certificate")?.trim();
    secure.cluster.apply(secret)?;
    wait("every member shows the new certificate", || {
        for endpoint in secure.endpoints()? {
            let mut curl = Command::new("curl");
            curl.args(["-sS", "-k", "-w", "%{certs}", "-o", "/dev/null", &endpoint]);
            if !run(curl)?.contains(certificate) {
                return Ok(None);
            }
        }
        Ok(Some(()))
    })
}

/// Checks that the `Delete` retention policy deletes claims on scale-in and on deletion.
fn check_claims_are_deleted(secure: &RaftFixture) -> Result<()> {
    secure.scale(1)?;
    secure.wait_ready()?;
    let claims = ["pvc", "-l", "app.kubernetes.io/instance=secure"];
    let kept = |left: usize| {
        wait(&format!("{left} claims are left"), || {
            let claims = secure.cluster.get(&claims)?;
            Ok((claims["items"].as_array().map(Vec::len) == Some(left)).then_some(()))
        })
    };
    kept(1)?;
    delete_with_data(&secure.cluster, "raftcluster", secure.name)?;
    kept(0)
}
