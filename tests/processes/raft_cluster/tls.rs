//! Tests a RaftCluster with TLS certificates from a Secret: members trust each other, clients verify them, and renewal needs no
//! restart.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Up, certificates, condition};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::cluster::{DEADLINE, KIND};
use crate::shell::run_suggested_commands;
use crate::test_lock::{lock_machine, quorate};

/// A Secret with a new certificate.
fn secret() -> Result<Value> {
    certificates("certificates", "secure-rcl")
}

struct TlsCluster {
    up: Up,
    folder: TempDir,
}

impl TlsCluster {
    fn apply(&self, document: &Value) -> Result<()> {
        let file = self.folder.path().join("applied.yaml");
        std::fs::write(&file, document.to_string())?;
        let file = file.to_str().context("non-UTF-8 path")?;
        self.up.run(&["apply", "-f", file])?;
        Ok(())
    }

    fn resource(&self) -> Result<Value> {
        self.up.get(KIND, "secure")
    }

    /// The certificate that a member presents.
    fn served_certificate(&self, address: &str) -> Result<String> {
        let output = Command::new("curl")
            .args(["-sS", "-k", "-w", "%{certs}", "-o", "/dev/null", address])
            .output()?;
        Ok(String::from_utf8(output.stdout)?)
    }
}

#[test]
fn a_group_with_certificates_serves_and_renews_them() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": { "name": "secure", "namespace": "default" },
        "spec": { "members": 3, "tls": { "secretName": "certificates" } },
    });
    let file = folder.path().join("resources.yaml");
    std::fs::write(&file, format!("{}\n---\n{resource}\n", secret()?))?;
    let file = file.to_str().context("non-UTF-8 path")?;
    let up = Up::start_secure(&quorate(), &folder.path().join("state"), &["-f", file])?;
    let secured = TlsCluster { up, folder };
    secured.up.wait_ready(KIND, "secure", DEADLINE)?;
    ensure!(secured.resource()?["status"]["insecure"] == false);
    // A leader may change at any time on a busy machine.
    let wait_commands_work = || {
        secured
            .up
            .wait("the suggested commands work", DEADLINE, || {
                let reported = run_suggested_commands(&secured.up, secured.folder.path())?;
                ensure!(reported.trim() == "hello", "{reported:?}");
                Ok(true)
            })
    };
    wait_commands_work()?;
    let before = secured.up.members()?;

    let endpoint = secured.up.endpoints(KIND, "secure")?.remove(0);
    let old = secured.served_certificate(&endpoint)?;
    ensure!(old.contains("BEGIN CERTIFICATE"), "{old}");
    secured.apply(&secret()?)?;
    secured
        .up
        .wait("the renewed certificate is shown", DEADLINE, || {
            let new = secured.served_certificate(&endpoint)?;
            Ok(new.contains("BEGIN CERTIFICATE") && new != old)
        })?;
    wait_commands_work()?;

    // With a Secret that would fail the next start, the members keep their certificates and the resource is Degraded.
    let wait_for_message = |fragment: &str| {
        secured.up.wait(fragment, DEADLINE, || {
            let resource = secured.resource()?;
            let degraded = condition(&resource, "Degraded").context("no condition")?;
            ensure!(
                (degraded.0, degraded.1) == ("True", "BadCertificates")
                    && degraded.2.contains(fragment),
                "{degraded:?}"
            );
            Ok(true)
        })
    };
    let mut useless = secret()?;
    useless["stringData"]["tls.crt"] = json!("none");
    secured.apply(&useless)?;
    wait_for_message("tls.crt holds no certificate")?;
    secured.apply(&certificates("certificates", "another-rcl")?)?;
    wait_for_message("lacks secure-rcl-0.secure-rcl-peers.default.svc.cluster.local")?;
    secured.up.run(&["delete", "secret", "certificates"])?;
    wait_for_message("there is no Secret `certificates`")?;
    secured.apply(&secret()?)?;
    secured.up.wait("all is well again", DEADLINE, || {
        let resource = secured.resource()?;
        Ok(condition(&resource, "Degraded").is_some_and(|degraded| degraded.0 == "False"))
    })?;
    wait_commands_work()?;
    ensure!(secured.up.members()? == before, "no member was restarted");
    Ok(())
}
