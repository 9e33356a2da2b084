//! Every member's disk reaches its reserve, or has no byte left.

pub(super) mod volumes;
mod work;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_requirements::require;
use serde_json::json;

use self::volumes::{MIB, Volumes, while_killed};
use self::work::{BULK_BYTES, Work};
use super::restore::{back_up, backup_command, volume};
use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const RESERVE: Row = Row {
    name: "disk-reserve",
    hosts: &[HostType::Processes],
    sample: &["KvStore"],
    exempt: &[("WebApp", "it has no volume")],
    run: reserve,
};

pub const NO_SPACE: Row = Row {
    name: "disk-full",
    sample: &[],
    run: no_space,
    ..RESERVE
};

/// The documented usage that a RateLimiter may lose with a counter's owner.
const COUNTER_LOSS_WINDOW: Duration = Duration::from_secs(2);

fn reserve(host: &mut Host, kind: &'static Kind) -> Result<()> {
    require!(MOUNTS);
    let demo = Resource::new(host, kind, "demo");
    let volumes = create(demo, Size::Replicated)?;
    let work = Work::start(demo)?;
    let before = restarts(demo)?;
    let reserve_mib = if kind.name == "CommitLog" { 128 } else { 64 };
    volumes.fill((reserve_mib - 4) * MIB)?;
    check_full(demo, &work)?;
    if work.has_bulk() {
        work.delete_bulk()?;
    } else {
        volumes.remove_filler()?;
    }
    check_recovered(demo)?;
    ensure!(restarts(demo)? == before, "a member has exited");
    Ok(())
}

fn no_space(host: &mut Host, kind: &'static Kind) -> Result<()> {
    require!(MOUNTS);
    let demo = Resource::new(host, kind, "demo");
    let volumes = create(demo, Size::Replicated)?;
    let work = Work::start(demo)?;
    let before = restarts(demo)?;
    if kind.name == "RateLimiter" {
        // Counters are replicated asynchronously, so only older usage must survive the kill.
        std::thread::sleep(COUNTER_LOSS_WINDOW);
    }
    // A member exits if one of its writes fails before it has released the ballast.
    if let Some(up) = &demo.host.up {
        up.expect_fatal_errors("No space left on device");
    }
    // The first member starts on a full disk, and the others' disks fill under them.
    while_killed(demo, 1, || volumes.fill(0))?;
    check_full(demo, &work)?;
    if work.has_bulk() {
        let full = volumes.free()?;
        work.delete_bulk()?;
        wait("every member has freed space", || {
            let now = volumes.free()?;
            let is_freed = now
                .iter()
                .zip(&full)
                .all(|(now, full)| *now > full + BULK_BYTES / 2);
            ensure!(is_freed, "from {full:?} to {now:?}");
            Ok(())
        })?;
    }
    // A write may have failed before the ballast was released.
    let after = restarts(demo)?;
    ensure!(
        after
            .iter()
            .zip(&before)
            .all(|(after, before)| *after <= before + 1),
        "{before:?} restarts, then {after:?}"
    );

    while_killed(demo, 1, || volumes.exhaust_first())?;
    let first = demo.members()?.remove(0).name;
    wait("the member waits for space", || {
        let (_, message) = demo.expect("Degraded", "True")?;
        ensure!(
            message.contains(&first) && message.contains("starts once"),
            "{message}"
        );
        Ok(())
    })?;
    volumes.remove_filler()?;
    check_recovered(demo)?;
    ensure!(restarts(demo)?[0] == after[0] + 1, "{first} did not wait");
    check_ballast_taken(demo, &volumes).context("without the ballast's space")?;
    if kind.name == "Cache" {
        check_snapshots(Resource::new(host, kind, "sole"))?;
        check_log(Resource::new(host, kind, "logged"))?;
    }
    Ok(())
}

/// Another program takes the ballast's space under a running member. The member may stop serving,
/// but it is reported, exits at most once, and loses nothing.
fn check_ballast_taken(demo: Resource<'_>, volumes: &Volumes) -> Result<()> {
    let before = restarts(demo)?;
    let members = demo.members()?;
    volumes.exhaust_first()?;
    let other = demo.client()?.through(&members[1].name);
    wait("the other members accept writes", || {
        other.write("exhausted")
    })?;
    wait("the member is reported", || {
        let (_, message) = demo.expect("Degraded", "True")?;
        ensure!(message.contains(&members[0].name), "{message}");
        Ok(())
    })?;
    volumes.remove_first_filler()?;
    check_recovered(demo)?;
    ensure!(demo.client()?.has("exhausted")?, "a key is lost");
    let after = restarts(demo)?;
    ensure!(
        after[0] <= before[0] + 1 && after[1..] == before[1..],
        "{before:?} restarts, then {after:?}"
    );
    Ok(())
}

/// A Cache with an append-only log needs space for every write.
fn check_log(logged: Resource<'_>) -> Result<()> {
    let spec = json!({
        "persistence": { "appendFsync": "Always" },
        "backup": { "volume": volume() },
    });
    logged.create(Size::Sole, &spec)?;
    let volumes = Volumes::mount(logged)?;
    wait_healthy(logged)?;
    let client = logged.client()?;
    for key in ["kept", "deleted"] {
        wait("it accepts writes", || client.write(key))?;
    }
    volumes.fill(0)?;
    logged.wait_reason("Degraded", "True", "DiskFull")?;
    wait("writes are refused", || {
        client.write("during").err().context("a write succeeded")
    })?;
    client.delete("deleted")?;
    back_up(logged)?;
    while_killed(logged, 1, || volumes.remove_filler())?;
    check_recovered(logged)?;
    ensure!(!logged.client()?.has("deleted")?, "the delete was lost");
    Ok(())
}

/// A Cache with only snapshots keeps serving, and takes backups from memory.
fn check_snapshots(sole: Resource<'_>) -> Result<()> {
    let volumes = create(sole, Size::Sole)?;
    sole.client()?.write("kept")?;
    volumes.exhaust_first()?;
    let backup = back_up(sole)?;
    sole.wait_reason("Degraded", "True", "SnapshotFailed")?;
    let copy = Resource::new(sole.host, sole.kind, "copy");
    copy.create(Size::Sole, &super::restore::source(&backup))?;
    ensure!(copy.client()?.has("kept")?, "the backup lacks a key");
    Ok(())
}

fn create(resource: Resource<'_>, size: Size) -> Result<Volumes> {
    let spec = match (resource.kind.name, size) {
        ("RateLimiter", _) | ("Cache", Size::Replicated) => json!({}),
        ("Cache", Size::Sole) => json!({
            "persistence": { "appendOnly": false },
            "backup": { "volume": volume() },
        }),
        _ => json!({ "backup": { "volume": volume() } }),
    };
    resource.create(size, &spec)?;
    let volumes = Volumes::mount(resource)?;
    wait_healthy(resource)?;
    Ok(volumes)
}

fn check_full(demo: Resource<'_>, work: &Work<'_>) -> Result<()> {
    demo.wait_reason("Degraded", "True", "DiskFull")?;
    wait("every member serves", || {
        for member in demo.members()? {
            ensure!(member.is_ready, "{} is not ready", member.name);
        }
        Ok(())
    })?;
    work.check_on_full_disks()?;
    if demo.get()?["spec"]["backup"].is_object() {
        back_up(demo)?;
        backup_command(demo, "verify")?;
    }
    demo.wait_reason("Degraded", "True", "DiskFull").map(drop)
}

fn check_recovered(demo: Resource<'_>) -> Result<()> {
    wait_healthy(demo)?;
    let client = demo.client()?;
    wait("writes resume", || client.write("after"))?;
    ensure!(client.has("kept")? && client.has("after")?, "a key is lost");
    Ok(())
}

fn wait_healthy(resource: Resource<'_>) -> Result<()> {
    resource.wait_settled()?;
    wait("it is healthy", || resource.expect("Degraded", "False")).map(drop)
}

fn restarts(resource: Resource<'_>) -> Result<Vec<u64>> {
    let count = |name: &str| {
        let pod = resource.host.get("pod", name)?;
        pod["status"]["containerStatuses"][0]["restartCount"]
            .as_u64()
            .context("no restartCount")
    };
    resource
        .members()?
        .iter()
        .map(|it| count(&it.name))
        .collect()
}
