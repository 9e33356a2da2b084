//! Backs up a CommitLog incrementally, and restores each backup.

use anyhow::{Result, ensure};
use quorate_testkit::{condition, signal};
use rustix::process::Signal;
use serde_json::json;

use super::confluent_kafka;
use crate::backup::{S3_HOST, Seaweed};
use crate::local_host::{DEADLINE, LocalHost};

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/commit_log/backup.py"
);

fn brokers(host: &LocalHost) -> Result<String> {
    Ok(host.endpoints()?.join(",").replace("kafka://", ""))
}

#[test]
fn a_second_backup_uploads_only_new_records_and_restores_without_the_first() -> Result<()> {
    quorate_requirements::require!(KCAT);
    let (host, volume) = (
        LocalHost::start("CommitLog")?,
        json!({ "claimName": "backups" }),
    );
    host.create(json!({ "backup": { "volume": volume, "keep": 1 } }))?;
    let http = |path: &str, options: &str| {
        let address = brokers(&host)?.replace(":9092", ":7070");
        host.sh(&format!(
            "curl -fsS -H content-type:application/json {address}/{path} {options}"
        ))
    };
    let produce = |bytes: u32| {
        host.sh(&format!(
            "head -c {bytes} /dev/urandom | base64 -w 999 | kcat -b {} -P -t t",
            brokers(&host)?
        ))
    };
    let contents = || {
        anyhow::Ok([
            host.sh(&format!(
                "kcat -b {} -C -t t -e -q -f '%o %T %s\\n' | cksum",
                brokers(&host)?
            ))?,
            http("topics/t", "")?,
            http("subjects/t-value/versions/1", "")?,
        ])
    };
    let poll = r#"-d '{"topics": ["t"], "autoOffsetReset": "latest", "limit": 1}'"#;
    http(
        "topics",
        r#"-d '{"name": "t", "partitions": 1, "settings": {"segment.bytes": "2000000"}}'"#,
    )?;
    http("subjects/t-value/versions", r#"-d '{"schema": "\"int\""}'"#)?;
    produce(9_000_000)?;
    http("groups/g/poll", poll)?;
    host.back_up()?;
    produce(9_000)?;
    let (name, before) = (host.back_up()?, contents()?);
    let uploaded: u64 = host
        .sh(&format!(
            "cat state/volumes/default/backups/_chunks-*/{name}.* | wc -c"
        ))?
        .parse()?;
    ensure!((9_000..20_000).contains(&uploaded), "{uploaded} bytes");
    host.delete_with_data()?;

    host.create(json!({ "restoreFrom": { "name": name, "volume": volume } }))?;
    assert_eq!(contents()?, before);
    // The group continues at its offset, and its old member holds no partition.
    let page = http("groups/g/poll", poll)?;
    ensure!(page.contains(r#""offset":12013"#), "{page}");
    Ok(())
}

fn wait_restore_failed(host: &LocalHost) -> Result<()> {
    host.up.wait("the restore fails", DEADLINE, || {
        Ok(condition(&host.resource()?, "Ready").is_some_and(|it| it.1 == "RestoreFailed"))
    })
}

#[test]
#[ignore = "starts several clusters: make soak PART=processes/commit-log"]
fn every_backup_in_s3_has_whole_transactions_and_the_acls() -> Result<()> {
    let host = LocalHost::start("CommitLog")?;
    let (_server, client) = (Seaweed::start(&host)?, confluent_kafka()?);
    let s3 = json!({ "bucket": "backups", "endpoint": format!("http://{S3_HOST}:8333"), "secretName": "s3" });
    let users = json!({ "admin": "admin", "alice": "alice" });
    host.apply_document(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users" }, "stringData": users }))?;
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:admin"] });
    host.create(json!({ "brokers": 4, "auth": auth, "backup": { "s3": s3 } }))?;
    let script = |mode: &str, brokers: &str| {
        host.sh(&format!(
            "PYTHONPATH={} timeout 600 python3 {SCRIPT} {mode} {brokers}",
            client.display()
        ))
    };
    // The later backups build on one of the empty cluster.
    host.back_up()?;
    let back_up = || {
        host.up.wait("transactions commit", DEADLINE, || {
            Ok(host.folder.path().join("started").exists())
        })?;
        let (first, second) = (host.back_up()?, host.back_up()?);
        let lost = host.up.members()?[3].pid;
        signal(lost, Signal::STOP)?;
        let degraded = host.back_up();
        signal(lost, Signal::KILL)?;
        anyhow::Ok([first, second, degraded?, host.back_up()?])
    };
    let names = std::thread::scope(|scope| {
        let writer = scope.spawn(|| script("write", &brokers(&host)?));
        let names = back_up();
        host.sh("touch stop")?;
        writer.join().unwrap().and(names)
    })?;
    let mut counts = Vec::<u64>::new();
    for (name, size) in names.iter().zip([1, 1, 1, 3]) {
        host.delete_with_data()?;
        let spec = |name: &str| json!({ "brokers": size, "auth": auth, "restoreFrom": { "name": name, "s3": s3 } });
        host.apply(spec("missing"))?;
        wait_restore_failed(&host)?;
        host.create(spec(name))?;
        // In a cluster, the other brokers must have everything once it is Ready.
        let killed = &host.up.members()?[..usize::from(size > 1)];
        let addresses = brokers(&host)?;
        counts.push(
            host.up
                .while_killed(killed, DEADLINE, || script("check", &addresses))?
                .parse()?,
        );
    }
    println!("commit log: the backups have {counts:?} transactions");
    ensure!(counts[0] > 20 && counts.is_sorted() && counts[0] < counts[3]);
    Ok(())
}
