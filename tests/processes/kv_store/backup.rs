//! Backs up a KvStore during transactions across ranges, and restores it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::json;

use super::client::{Client, admin, encode, fill, small_ranges, wait_status};
use crate::local_host::{DEADLINE, LocalHost};

/// These keys lie between those of [`fill`], in different ranges.
const COUNTERS: [&str; 3] = ["k00-count", "k30-count", "k59-count"];

fn back_up_and_restore(replicas: u32, has_faults: bool) -> Result<()> {
    let (host, volume) = (
        LocalHost::start("KvStore")?,
        json!({ "claimName": "backups" }),
    );
    let spec = |field: &str, value| {
        let mut spec = small_ranges();
        spec["replicas"] = replicas.into();
        spec["replicationFactor"] = replicas.min(3).into();
        spec[field] = value;
        spec
    };
    host.create(spec("backup", json!({ "volume": volume })))?;
    let client = Client::all(&host)?.remove(0);
    let mut keys = fill(&host, &client)?;
    if has_faults {
        // Enough ranges for the restore to outlast a poll.
        for key in (0..300).map(|it| format!("m{it:03}")) {
            client.put(&key, &key.repeat(60))?;
            keys.push(key);
        }
    }
    let (count, is_done) = (AtomicU64::new(0), AtomicBool::new(false));
    let increment = || {
        let value = encode(&(count.fetch_add(1, SeqCst) + 1).to_string());
        let operations =
            COUNTERS.map(|key| json!({ "put": { "key": encode(key), "value": value } }));
        client.json(200, "POST /kv:batch", &json!({ "operations": operations }))
    };
    increment()?;
    let name = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            while !is_done.load(SeqCst) {
                increment()?;
            }
            anyhow::Ok(())
        });
        let name = host.back_up();
        is_done.store(true, SeqCst);
        writer.join().unwrap().and(name)
    })?;
    let last_version = increment()?["version"].as_u64().unwrap();
    host.delete_with_data()?;

    let restore = spec("restoreFrom", json!({ "name": name, "volume": volume }));
    if has_faults {
        let file = host
            .folder
            .path()
            .join(format!("state/volumes/default/backups/{name}/part-0.data"));
        let data = std::fs::read(&file)?;
        std::fs::write(&file, &data[..data.len() - 1])?;
        host.apply(restore.clone())?;
        host.up
            .wait("the damaged backup is refused", DEADLINE, || {
                Ok(condition(&host.resource()?, "Ready")
                    .is_some_and(|ready| ready.1 == "RestoreFailed"))
            })?;
        std::fs::write(&file, data)?;
        interrupt_restore(&host)?;
    }
    host.create(restore)?;
    wait_status(&host, "the restored ranges are replicated", |status| {
        status["ranges"].as_u64() >= Some(3) && status["underReplicatedRanges"].as_u64() <= Some(0)
    })?;
    if has_faults {
        wait_status(&host, "no member holds all ranges", |status| {
            let mut members = status["members"].as_array().into_iter().flatten();
            members.all(|it| it["ranges"].as_u64() < status["ranges"].as_u64())
        })?;
        host.up
            .while_killed(&host.up.members()?, DEADLINE, || Ok(()))?;
    }
    let client = Client::all(&host)?.pop().unwrap();
    host.up.wait("the member serves", DEADLINE, || {
        client.get(&keys[0]).map(|_| true)
    })?;
    for key in keys {
        ensure!(client.get(&key)? == key.repeat(60));
    }
    let counts = COUNTERS
        .iter()
        .map(|key| Ok(client.get(key)?.parse()?))
        .collect::<Result<Vec<u64>>>()?;
    ensure!(
        counts == [counts[0]; 3] && counts[0] < count.into_inner(),
        "{counts:?}"
    );
    let written = client.put(COUNTERS[0], "0")?;
    ensure!(
        written.headers()["quorate-version"]
            .to_str()?
            .parse::<u64>()?
            > last_version
    );
    Ok(())
}

/// Checks that a partly restored store refuses clients, and kills its members.
fn interrupt_restore(host: &LocalHost) -> Result<()> {
    host.up.wait("some ranges are restored", DEADLINE, || {
        Ok(admin(host, 200, "GET /admin/ranges")?["ranges"][3].is_object())
    })?;
    let members = host.up.members()?;
    let client = Client(format!("http://{}:7070", members[0].address));
    let refusal = client.expect(503, "GET /kv/k00", &[], "")?;
    ensure!(refusal.body().contains("being restored"), "{refusal:?}");
    host.up.while_killed(&members, DEADLINE, || Ok(()))
}

#[test]
fn a_restored_backup_has_whole_transactions_and_new_versions() -> Result<()> {
    back_up_and_restore(1, false)
}

#[test]
#[ignore = "starts two clusters: make soak PART=processes/kv-store"]
fn a_restore_waits_for_an_intact_backup_is_replicated_and_survives_a_crash() -> Result<()> {
    back_up_and_restore(4, true)
}
