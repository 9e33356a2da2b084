//! A sole member loses its volume. That is reported, and costs no backup of the earlier data.

use anyhow::{Result, ensure};
use serde_json::json;

use super::restore::{back_up, backup_command, source, volume, wait_event};
use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "lost-volume",
    hosts: &[HostType::Processes, HostType::Kubernetes],
    sample: &["CommitLog"],
    exempt: &[("WebApp", "it has no volume")],
    run,
};

/// The sole member of any other kind is a Raft group, which never starts again from nothing.
const START_EMPTY: [&str; 3] = ["Cache", "CommitLog", "GeoStore"];

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let demo = Resource::new(host, kind, "demo");
    if kind.name == "RateLimiter" {
        // It takes no backups.
        demo.create(Size::Sole, &json!({}))?;
        return lose_volume(demo).map(drop);
    }
    if host.is_kubernetes() {
        host.apply(&json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "backups" },
            "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } },
            },
        }))?;
    }
    demo.create(
        Size::Sole,
        &json!({ "backup": { "keep": 1, "volume": volume() } }),
    )?;
    demo.client()?.write("first")?;
    let good = back_up(demo)?;

    replace_pod(demo)?;
    demo.wait_settled()?;
    ensure!(
        demo.expect("DataReset", "True").is_err(),
        "a restart counts as a reset"
    );

    let message = lose_volume(demo)?;
    if !START_EMPTY.contains(&kind.name) {
        demo.expect("Ready", "False")?;
        ensure!(back_up(demo).is_err(), "an empty member was backed up");
        return check_restores(demo, &good);
    }
    ensure!(message.contains(&good), "{message}");
    demo.wait_reason("Degraded", "True", "DataReset")?;
    let second = write_and_back_up(demo)?;
    lose_volume(demo)?;
    write_and_back_up(demo)?;
    let third = back_up(demo)?;
    expect_backups(demo, &[&good, &second, &third])?;
    check_restores(demo, &good)?;

    backup_command(demo, "release")?;
    wait("the reset is released", || demo.expect("Degraded", "False"))?;
    ensure!(demo.expect("DataReset", "True").is_err());
    expect_backups(demo, &[&back_up(demo)?])
}

fn replace_pod(demo: Resource<'_>) -> Result<()> {
    let pod = demo.members()?.remove(0).name;
    let uid = || anyhow::Ok(demo.host.get("pod", &pod)?["metadata"]["uid"].take());
    let before = uid()?;
    demo.host.delete("pod", &pod)?;
    wait("the pod is replaced", || {
        ensure!(uid()? != before);
        Ok(())
    })
}

/// Returns the message of the condition and the event.
fn lose_volume(demo: Resource<'_>) -> Result<String> {
    let before = demo.expect("DataReset", "True").ok();
    let claim = format!("data-{}", demo.members()?[0].name);
    demo.host.delete("pvc", &claim)?;
    replace_pod(demo)?;
    let message = wait("the loss is reported", || {
        let reported = demo.expect("DataReset", "True")?;
        ensure!(
            Some(&reported) != before.as_ref(),
            "only the earlier one is"
        );
        Ok(reported.1)
    })?;
    wait_event(demo, "DataReset", &message)?;
    Ok(message)
}

/// The write keeps the backup from being recognised by its size.
fn write_and_back_up(demo: Resource<'_>) -> Result<String> {
    demo.wait_settled()?;
    let client = demo.client()?;
    ensure!(!client.has("first")?, "the volume was not lost");
    client.write("later")?;
    back_up(demo)
}

fn expect_backups(demo: Resource<'_>, expected: &[&str]) -> Result<()> {
    let listed = backup_command(demo, "list")?;
    let names = listed.lines().skip(1).filter_map(|it| it.split(' ').next());
    ensure!(
        names.eq(expected.iter().copied()),
        "expected {expected:?}:\n{listed}"
    );
    Ok(())
}

fn check_restores(demo: Resource<'_>, backup: &str) -> Result<()> {
    let copy = Resource {
        name: "copy",
        ..demo
    };
    copy.create(Size::Sole, &source(backup))?;
    let client = copy.client()?;
    ensure!(
        wait("it serves", || client.has("first"))?,
        "the key is lost"
    );
    Ok(())
}
