//! Files, Secrets and volumes in Pods.

use anyhow::{Result, ensure};
use serde_json::json;

use super::tenant::{Tenant, image_job};

/// The list is longer than a termination message.
pub fn check_workflow(tenant: &Tenant) -> Result<()> {
    let tasks = [
        image_job(
            r"printf '%03000d\n%02000d\n' 1 2 >$QUORATE_OUTPUT_FILE",
            json!({ "name": "list" }),
        ),
        image_job(
            "echo ${#QUORATE_ITEM} | tee size >$QUORATE_OUTPUT_FILE",
            json!({ "name": "each", "itemsFrom": "list", "outputs": ["size"] }),
        ),
        image_job(
            "echo $(cat ../inputs/each/*/size $QUORATE_INPUTS_DIR/each) >$QUORATE_OUTPUT_FILE",
            json!({ "name": "merge", "dependsOn": ["each"], "workingDir": "sub" }),
        ),
    ];
    let id = tenant.post("workflows", &json!({ "name": "files", "tasks": tasks }))?;
    let workflow = tenant.wait_api(&format!("workflows/{id}"), |it| it["state"] == "Succeeded")?;
    let merge = format!("jobs/{}", workflow["tasks"][2]["jobs"][0]);
    tenant
        .wait_api(&merge, |job| job["output"] == "3000 2000 3000 2000")
        .map(drop)
}

pub fn check_grants(tenant: &Tenant) -> Result<()> {
    tenant.cluster.kubectl(&[
        "create",
        "secret",
        "generic",
        "key",
        "--from-literal=word=sesame",
    ])?;
    let claim = json!({
        "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Mi" } },
    });
    tenant.create("PersistentVolumeClaim", "data", json!({}), claim)?;
    let variable = |secret| json!({ "WORD": { "secret": secret, "key": "word" } });
    tenant.run(
        "echo $WORD $(cat $QUORATE_SECRETS_DIR/key/word) >$QUORATE_VOLUMES_DIR/data/file",
        json!({ "secretEnv": variable("key"), "secrets": ["key"], "volumes": ["data"] }),
    )?;
    let spec = json!({ "volumes": ["data"], "workingDir": "/quorate/volumes/data" });
    let job = tenant.run("cat file >$QUORATE_OUTPUT_FILE", spec)?;
    ensure!(job["output"] == "sesame sesame", "{job}");
    for spec in [
        json!({ "secretEnv": variable("absent") }),
        json!({ "secrets": ["absent"] }),
        json!({ "volumes": ["absent"] }),
    ] {
        tenant.run_failing("true", spec, "absent")?;
    }
    Ok(())
}

pub fn check_failures(tenant: &Tenant) -> Result<()> {
    let spec = json!({ "outputs": ["result"] });
    tenant.run_failing("true", spec.clone(), "matches no file")?;
    let job = tenant.run_failing("echo partial | tee result; exit 4", spec, "code 4")?;
    for part in ["files", "stdout"] {
        ensure!(
            tenant.read(&job, part)?.contains("partial"),
            "{part}: {job}"
        );
    }
    tenant
        .run_failing(
            "seq 2000 >$QUORATE_OUTPUT_FILE",
            json!({}),
            "shorter than 4096",
        )
        .map(drop)
}

/// The log is longer than the tail in the Raft log.
pub fn check_long_log(tenant: &Tenant) -> Result<()> {
    let job = tenant.run(r"printf '%0999d\n' $(seq 3000)", json!({}))?;
    let bytes = tenant.read(&job, "stdout")?.len();
    ensure!(bytes == 3_000_000, "{bytes} bytes: {job}");
    Ok(())
}
