//! Tests that recreated resources adopt their retained volumes and that backups restore, with the data that earlier releases
//! stored in every kind.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::release::Release;
use quorate_testkit::{Up, condition};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::test_lock::{lock_machine, quorate};

const DEADLINE: Duration = Duration::from_secs(180);

/// The first release's RaftClusters have claims without `-rcl` in their names.
#[test]
fn claims_of_the_first_release_are_adopted_and_survive_a_restore() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let (release, state) = (release(1)?, folder.path().join("state"));
    let mut up = adopt(&release, &state)?;
    up.stop(Signal::TERM, DEADLINE)?;
    let backup = folder.path().join("backup");
    let copied = Command::new("cp")
        .arg("-a")
        .args([&state, &backup])
        .status();
    ensure!(copied?.success(), "cp failed");
    std::fs::remove_dir_all(&state)?;
    std::fs::rename(&backup, &state)?;
    up.start_again()?;
    release.fixture().verify_adopted(&up)
}

#[test]
#[ignore = "starts every kind: make soak PART=upgrades/processes"]
fn claims_of_every_kind_are_adopted_and_later_edits_take_effect() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let up = adopt(&release(2)?, &folder.path().join("state"))?;

    // The adopted volumes record the shard and replica counts of the old resource's `metadata.generation` 2. This edit gives the
    // new resource generation 2 as well, and must still take effect.
    up.run(&["scale", "cache/demo", "--replicas", "2"])?;
    up.wait_ready("cache", "demo", DEADLINE)?;
    let status = up.get("cache", "demo")?["status"].take();
    ensure!(status["shards"] == 2 && status["replicas"] == 4, "{status}");

    for brokers in ["4", "3"] {
        up.run(&["scale", "commitlog/demo", "--replicas", brokers])?;
        up.wait_ready("commitlog", "demo", DEADLINE)?;
    }
    up.wait(
        "the new resource's rules replace the stored ones",
        DEADLINE,
        || {
            let limiter = up.get("ratelimiter", "demo")?;
            let members = limiter["status"]["members"]
                .as_array()
                .context("no members")?;
            Ok(members
                .iter()
                .all(|it| it["rulesVersion"].as_u64() > Some(1)))
        },
    )
}

/// Cargo runs tests in their package's folder.
fn release(format: u32) -> Result<Release> {
    let mut releases = Release::all(&Path::new("..").canonicalize()?)?.into_iter();
    let found = releases.find(|release| release.format == format);
    found.context("a fixture is missing")
}

/// Saves, deletes and applies every resource of a release's fixture, sees the refusals, and adopts the claims.
fn adopt(release: &Release, state: &Path) -> Result<Up> {
    release.fixture().restore(state)?;
    let up = Up::start(&quorate(), state, &[])?;
    up.wait("up answers", DEADLINE, || list(&up, "pods").map(|_| true))?;
    let mut saved = Vec::new();
    for plural in ["raftclusters", "caches", "ratelimiters", "commitlogs"] {
        saved.extend(list(&up, plural)?);
    }
    let file = state.with_extension("yaml");
    let run = |command: &str, documents: &[Value]| {
        let documents = documents.iter().map(|it| format!("---\n{it}\n"));
        std::fs::write(&file, documents.collect::<String>())?;
        up.run(&[command, "-f", file.to_str().context("non-UTF-8 path")?])
    };
    // A Cache and a RateLimiter delete their claims by default.
    let mut retained = saved.clone();
    for resource in &mut retained {
        resource["metadata"] = json!({ "name": resource["metadata"]["name"] });
        resource["spec"]["storage"]["retention"]["whenDeleted"] = json!("Retain");
    }
    run("apply", &retained)?;
    up.wait("no claim has an owner", DEADLINE, || {
        let claims = list(&up, "persistentvolumeclaims")?;
        let has_owner = |claim: &Value| claim["metadata"]["ownerReferences"][0].is_object();
        Ok(!claims.iter().any(has_owner))
    })?;
    run("delete", &saved)?;
    up.wait("only claims are left", DEADLINE, || {
        Ok(list(&up, "pods")?.is_empty())
    })?;

    run("apply", &saved)?;
    // A standalone Cache or RateLimiter has no claims.
    let has_claims = |spec: &Value| spec["mode"].is_null() || spec["mode"] == "Cluster";
    for resource in saved.iter().filter(|it| has_claims(&it["spec"])) {
        let kind = resource["kind"].as_str().context("no kind")?.to_lowercase();
        let name = resource["metadata"]["name"].as_str().context("no name")?;
        up.wait(&format!("{kind}/{name} is refused"), DEADLINE, || {
            let found = up.get(&kind, name)?;
            let (_, reason, message) = condition(&found, "Ready").context("no status")?;
            Ok(reason == "ForeignClaim" && message.contains("To adopt it"))
        })?;
    }

    for resource in &mut saved {
        let name = resource["metadata"]["name"].take();
        let annotations = json!({ "quorate.dev/adopt-claims": "true" });
        resource["metadata"] = json!({ "name": name, "annotations": annotations });
    }
    let plan = run("plan", &saved)?;
    ensure!(plan.contains("adopting data-demo-"), "{plan}");
    run("apply", &saved)?;
    release.fixture().verify_adopted(&up)?;
    Ok(up)
}

fn list(up: &Up, plural: &str) -> Result<Vec<Value>> {
    let mut list: Value = serde_json::from_str(&up.run(&["get", plural, "-o", "json"])?)?;
    Ok(serde_json::from_value(list["items"].take())?)
}
