//! Tests backup and restore of every kind that has them: back up, delete everything, restore, compare.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};
use crate::shell::cached;

pub const S3_HOST: &str = "127.0.78.1";

pub struct Seaweed(Child);

impl Seaweed {
    /// Starts SeaweedFS with the bucket `backups`, and applies the Secret `s3`.
    pub fn start(host: &LocalHost) -> Result<Self> {
        let tool = cached(
            "seaweedfs-4.18",
            "micromamba create -qy -p $PWD/env --override-channels -c conda-forge seaweedfs=4.18",
        )?;
        let folder = host.folder.path().join("s3");
        fs::create_dir(&folder)?;
        let user = json!({ "name": "test", "credentials": [{ "accessKey": "id", "secretKey": "secret" }], "actions": ["Admin", "Read", "Write", "List"] });
        fs::write(
            folder.join("users.json"),
            json!({ "identities": [user] }).to_string(),
        )?;
        let flags = format!(
            "server -ip={S3_HOST} -ip.bind={S3_HOST} -dir=. -master.peers=none -master.volumeSizeLimitMB=64 -volume.max=30 -filer -s3 -s3.config=users.json"
        );
        let mut command = Command::new(tool.join("env/bin/weed"));
        let server = Self(
            command
                .args(flags.split(' '))
                .current_dir(folder)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?,
        );
        let empty = "x-amz-content-sha256: UNSIGNED-PAYLOAD";
        let request = format!(
            "curl -fsS -m 5 -H '{empty}' --aws-sigv4 aws:amz:us-east-1:s3 -u id:secret http://{S3_HOST}:8333/backups"
        );
        host.up.wait("the bucket exists", DEADLINE, || {
            // A request that timed out may have created it.
            host.sh(&format!("{request} -X PUT || {request} --head"))
                .map(|_| true)
        })?;
        let data = json!({ "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret\n" });
        host.apply_document(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "s3" }, "stringData": data }))?;
        Ok(server)
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn volume() -> Value {
    json!({ "claimName": "backups" })
}

fn volume_folder(host: &LocalHost) -> PathBuf {
    host.folder.path().join("state/volumes/default/backups")
}

/// The keys with their revisions and values.
fn list(host: &LocalHost) -> Result<BTreeMap<String, (u64, String)>> {
    let entry = |line: &str| {
        let fields: Vec<_> = line.split('\t').collect();
        Ok((fields[1].into(), (fields[0].parse()?, fields[2].into())))
    };
    host.sh("quorate kv list")?.lines().map(entry).collect()
}

#[test]
fn a_raft_cluster_returns_from_s3_with_a_prefix_of_its_writes() -> Result<()> {
    quorate_requirements::require!(MICROMAMBA);
    let host = LocalHost::start("RaftCluster")?;
    let _server = Seaweed::start(&host)?;
    let endpoint = format!("http://{S3_HOST}:8333");
    let s3 = json!({ "bucket": "backups", "prefix": "prod/kv", "endpoint": endpoint, "secretName": "s3" });
    host.create(json!({ "backup": { "s3": s3, "keep": 1 } }))?;
    let (acknowledged, is_done, url) = (
        AtomicU64::new(0),
        AtomicBool::new(false),
        host.endpoints()?.remove(0),
    );
    let (before, name) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !is_done.load(SeqCst) {
                let first = acknowledged.load(SeqCst);
                host.sh(&format!("curl -fsS --fail-early --retry 9 -X PUT -d value '{url}/kv/[{first:06}-{:06}]'", first + 19))?;
                acknowledged.fetch_add(20, SeqCst);
            }
            anyhow::Ok(())
        });
        let result = host
            .back_up()
            .and_then(|_| Ok((acknowledged.load(SeqCst), host.back_up()?)));
        is_done.store(true, SeqCst);
        writer.join().unwrap().and(result)
    })?;
    let old = list(&host)?;
    host.sh("quorate backup verify raftcluster/demo")?;
    host.delete_with_data()?;

    let direct = format!(
        "NO_PROXY={S3_HOST} AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret AWS_ENDPOINT_URL={endpoint} quorate backup"
    );
    let listed = host.sh(&format!("{direct} list s3://backups/prod/kv"))?;
    ensure!(
        listed.lines().count() == 2 && listed.contains(&name),
        "retention keeps only the newest: {listed}"
    );
    host.sh(&format!("{direct} verify s3://backups/prod/kv {name}"))?;

    host.create(json!({ "restoreFrom": { "name": name, "s3": s3 } }))?;
    let new = list(&host)?;
    ensure!(
        before > 0 && new.len() as u64 >= before,
        "{before} writes preceded the backup, which has {}",
        new.len()
    );
    ensure!(
        new.keys().eq(old.keys().take(new.len())),
        "the backup is not a prefix of the writes"
    );
    ensure!(
        new.values()
            .all(|(revision, value)| *revision > 1_000_000_000 && value == "value")
    );
    host.fails(
        &format!(
            "quorate kv put 000000 stale --if-revision {}",
            old["000000"].0
        ),
        "does not hold",
    )?;
    host.fails("quorate kv watch --from 5", "compacted")?;
    host.sh(&format!(
        "quorate kv put 000000 new --if-revision {}",
        new["000000"].0
    ))?;
    host.up
        .while_killed(&host.up.members()?, DEADLINE, || Ok(()))?;
    for url in host.endpoints()? {
        ensure!(host.sh(&format!("quorate kv get 000000 --at {url}"))? == "new");
    }
    Ok(())
}

#[test]
fn scheduled_backups_are_measured_and_a_damaged_one_is_refused_by_name() -> Result<()> {
    let host = LocalHost::start("RaftCluster")?;
    host.create(json!({ "members": 1, "backup": { "volume": volume(), "schedule": "*/2 * * * * *", "keep": 100 } }))?;
    let metrics = format!(
        "curl -s http://{}:7073/metrics | grep '^quorate_backup_age_seconds [0-9]'",
        host.up.members()?[0].address
    );
    host.up
        .wait("a scheduled backup has an age", DEADLINE, || {
            host.sh(&metrics).map(|_| true)
        })?;
    host.sh("quorate kv put key value")?;
    let (good, bad) = (host.back_up()?, host.back_up()?);
    let file = volume_folder(&host).join(&bad).join("part-0.data");
    let data = fs::read(&file)?;
    fs::write(&file, &data[1..])?;
    host.fails(
        &format!("quorate backup verify raftcluster/demo {bad}"),
        "is truncated",
    )?;
    for source in ["raftcluster/demo", "./state/volumes/default/backups"] {
        host.sh(&format!(
            "quorate backup list {source} | grep '^{bad} .* FailedVerification'"
        ))?;
    }
    host.delete_with_data()?;

    let restore = |name: &str, volume: Value| json!({ "members": 1, "restoreFrom": { "name": name, "volume": volume } });
    let is_refused = |cause: &str| {
        host.up.wait(cause, DEADLINE, || {
            let resource = host.resource()?;
            let ready = condition(&resource, "Ready").unwrap_or_default();
            ensure!(
                ready.1 == "RestoreFailed" && ready.2.contains(&bad) && ready.2.contains(cause),
                "{ready:?}"
            );
            Ok(true)
        })
    };
    host.apply(restore(&bad, json!({ "claimName": "mistyped" })))?;
    is_refused("does not exist")?;
    host.apply(restore(&bad, volume()))?;
    is_refused("is truncated")?;
    host.create(restore(&good, volume()))?;
    ensure!(host.sh("quorate kv get key")? == "value");
    ensure!(host.resource()?["status"]["backup"]["restoredFrom"] == good);

    // A second restore is refused, and backups go on.
    let mut edited = restore(&bad, volume());
    edited["backup"] = json!({ "volume": volume() });
    host.create(edited)?;
    host.back_up()?;
    ensure!(host.sh("quorate get events")?.contains("RestoreRefused"));
    Ok(())
}

#[test]
#[ignore = "slow: make soak PART=processes/job-queue"]
fn a_job_queue_returns_with_its_history_and_its_unfinished_jobs() -> Result<()> {
    let (host, tls) = (
        LocalHost::start("JobQueue")?,
        json!({ "issuer": "Operator" }),
    );
    host.create(json!({ "replicas": 1, "tls": tls, "backup": { "volume": volume() } }))?;
    host.sh("quorate jobs submit -- echo before")?;
    let flag = host.folder.path().join("flag").display().to_string();
    let id = host.sh(&format!(
        "quorate jobs submit -d -- sh -c 'until test -e {flag}; do sleep 0.1; done; echo after'"
    ))?;
    let name = host.back_up()?;
    host.sh(&format!("touch {flag}"))?;
    host.delete_with_data()?;
    host.create(
        json!({ "replicas": 1, "tls": tls, "restoreFrom": { "name": name, "volume": volume() } }),
    )?;
    ensure!(host.sh("quorate jobs logs 1")?.contains("before"));
    ensure!(
        host.sh(&format!("timeout 90 quorate jobs wait {id}"))?
            .contains("after")
    );
    ensure!(host.sh("quorate jobs submit -d -- true")?.parse::<u64>()? > 1_000_000_000);
    Ok(())
}

#[test]
fn a_sharded_geo_store_returns_with_other_regions() -> Result<()> {
    let host = LocalHost::start("GeoStore")?;
    let regions = json!([{ "name": "eu", "members": 3, "replicationFactor": 2 }]);
    host.create(json!({ "regions": regions, "backup": { "volume": volume() } }))?;
    let keys = |url: &str, options: &str, path: &str| {
        host.sh(&format!("curl -sS {options} '{url}/v1/keys/{path}'"))
    };
    for url in host.endpoints()? {
        keys(&url, "-f --fail-early -d {}", "k[1-100]/increment")?;
    }
    let url = host.endpoints()?.remove(0);
    keys(&url, "-X DELETE", "k[1-10]")?;
    let name = host.back_up()?;
    keys(&url, "-X DELETE", "k[1-100]")?;
    host.delete_with_data()?;

    let regions = json!([{ "name": "us", "members": 2, "replicationFactor": 1 }, { "name": "ap" }]);
    host.create(
        json!({ "regions": regions, "restoreFrom": { "name": name, "volume": volume() } }),
    )?;
    keys(
        &host.endpoints()?[0],
        "-f --fail-early -d {}",
        "k[1-100]/increment",
    )?;
    for url in host.endpoints()? {
        host.up
            .wait("the restored counters count on", DEADLINE, || {
                let values = keys(&url, "", "k[1-100]")?;
                Ok(
                    [r#""value":1"#, r#""value":4"#].map(|value| values.matches(value).count())
                        == [10, 90],
                )
            })?;
    }
    Ok(())
}
