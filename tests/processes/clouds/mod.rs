//! Tests backups and checkpoints in each cloud's store with workload identity, against emulators.

mod importers;
mod servers;

use anyhow::{Context, Result, ensure};
use quorate_backup::{BackupStore, Contents, StoreCredentials};
use quorate_testkit::condition;
use quorate_wire::BackupPart;
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};
use crate::stream_processor::storage::{SHARED_ONLY, SQL, survives};
use servers::{Identity, Servers};

/// Values of 1 MB, enough for an upload of two chunks and a second segment.
const VALUES: usize = 20;
const SEGMENT_BYTES: u64 = 17 << 20;
const SEGMENTED: &str = "segmented";

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn a_raft_cluster_returns_from_s3_with_a_web_identity() -> Result<()> {
    backs_up_and_restores(Identity::AwsWeb, "web-identity")
}

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn a_raft_cluster_returns_from_s3_with_pod_identity() -> Result<()> {
    backs_up_and_restores(Identity::AwsPod, "pod-identity")
}

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn a_raft_cluster_returns_from_google_cloud_storage() -> Result<()> {
    backs_up_and_restores(Identity::Gke, "gke")
}

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn a_raft_cluster_returns_from_azure_blob_storage() -> Result<()> {
    backs_up_and_restores(Identity::Entra, "entra")
}

/// `service` is the mock's name for the identity service.
fn backs_up_and_restores(identity: Identity, service: &str) -> Result<()> {
    let host = LocalHost::start("RaftCluster")?;
    let servers = Servers::start(&host)?;
    let (mut backup, mut source) = (identity.location("prod/kv"), identity.location("prod/kv"));
    backup["keep"] = json!(1);
    let overrides = identity.pod_overrides();
    host.create(json!({ "members": 1, "backup": backup, "podOverrides": overrides }))?;
    host.back_up()?;
    let url = host.endpoints()?.remove(0);
    host.sh(&format!(
        "for key in $(seq {VALUES}); do
           head -c 1000000 /dev/urandom | curl -fsS --retry 9 -X PUT --data-binary @- {url}/kv/$key
         done"
    ))?;
    let digest = || {
        let url = host.endpoints()?.remove(0);
        host.sh(&format!(
            "curl -fsS --fail-early '{url}/kv/[1-{VALUES}]' >values && sha256sum values"
        ))
    };
    let before = digest()?;
    let issued = servers.report(&host)?["issued"][service].as_u64();
    let name = host.back_up()?;
    let report = servers.report(&host)?;
    // The mock does not see the requests to Azurite. Without renewal, a backup needs one token.
    let is_renewed = if identity == Identity::Entra {
        report["issued"][service].as_u64() > issued.map(|it| it + 1)
    } else {
        report["renewedInUpload"] == json!([service])
    };
    ensure!(is_renewed, "no token was renewed: {report}");
    host.delete_with_data()?;

    let listed = host.sh(&identity.command("list", "prod/kv"))?;
    ensure!(
        listed.lines().count() == 2 && listed.contains(&name),
        "retention keeps only the newest: {listed}"
    );
    copy_in_segments(&servers, identity, &name)?;
    host.sh(&format!(
        "{} {SEGMENTED}",
        identity.command("verify", "prod/kv")
    ))?;
    for name in [name.as_str(), SEGMENTED] {
        source["name"] = json!(name);
        host.create(json!({ "members": 1, "restoreFrom": source, "podOverrides": overrides }))?;
        ensure!(digest()? == before, "{name} has other values");
        host.delete_with_data()?;
    }
    Ok(())
}

/// Copies a backup with static keys, as a member would write it beyond 156 GiB.
fn copy_in_segments(servers: &Servers, identity: Identity, name: &str) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();
    let (field, block) = identity.store();
    let location = serde_json::from_value(json!({ "prefix": "prod/kv", field: block }))?;
    let credentials = StoreCredentials::read(|name| servers.key(name));
    let store = BackupStore::in_bucket(&location, &credentials)?.with_segment_bytes(SEGMENT_BYTES);
    let original = store.open(name)?;
    ensure!(original.stored_bytes() > SEGMENT_BYTES + (2 << 20));
    let contents = Contents::whole(original.kind(), original.summary()?.time);
    let part = BackupPart { index: 0, count: 1 };
    store.write_part(SEGMENTED, part, contents, |sink| {
        original.read(|records| records.iter().try_for_each(|(key, value)| sink(key, value)))
    })
}

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn checkpoints_return_from_each_store() -> Result<()> {
    let host = LocalHost::start("StreamProcessor")?;
    let _servers = Servers::start(&host)?;
    for identity in [Identity::AwsWeb, Identity::Gke, Identity::Entra] {
        host.create(json!({
            "sql": SQL, "replicas": 1,
            "checkpoints": identity.location(identity.store().0), "podOverrides": identity.pod_overrides(),
        }))?;
        survives(&host, SHARED_ONLY)?;
        host.delete_with_data()?;
    }
    Ok(())
}

#[test]
#[ignore = "installs moto and Azurite: make soak PART=recovery/clouds"]
fn denied_deletions_of_checkpoint_files_degrade_the_job_until_they_are_allowed() -> Result<()> {
    let host = LocalHost::start("StreamProcessor")?;
    let _servers = Servers::start(&host)?;
    host.sh("touch deny-deletions")?;
    // The input must not end, because only later checkpoints make files obsolete.
    let sql = SQL.replace("'200'", "'1000000', 'rows-per-second' = '100'");
    host.create(json!({
        "sql": sql, "replicas": 3,
        "checkpoints": Identity::Gke.location("job"), "podOverrides": Identity::Gke.pod_overrides(),
    }))?;
    let wait_for_degraded = |expected_reason: &str, expected_text: &str| {
        host.up.wait(expected_reason, DEADLINE, || {
            let resource = host.resource()?;
            let (_, reason, message) = condition(&resource, "Degraded").context("no status")?;
            ensure!(
                reason == expected_reason && message.contains(expected_text),
                "{reason}: {message}"
            );
            Ok(true)
        })
    };
    // The mock quotes the token.
    wait_for_degraded("RetentionFailing", "REDACTED may not delete")?;
    host.up.wait_ready("StreamProcessor", "demo", DEADLINE)?;
    host.sh("rm deny-deletions")?;
    wait_for_degraded("Healthy", "")
}
