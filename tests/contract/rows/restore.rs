//! A restore from a manifest with only `restoreFrom` loads nothing under defaults that keep less
//! than the original's settings. It names them, and continues once they are set or accepted.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "restore",
    hosts: &[HostType::Processes],
    sample: &["JobQueue"],
    exempt: &[
        ("RateLimiter", "it takes no backups"),
        ("WebApp", "it stores nothing"),
    ],
    run,
};

/// The path of a JobQueue's file with the content `hello`.
const FILE: &str = "/api/v1/files/2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";

/// Settings that keep more than the defaults, and what a refusal says about them.
fn settings(kind: &Kind) -> (Value, &'static [&'static str]) {
    match kind.name {
        "RaftCluster" => (
            json!({ "limits": { "maxKeyBytes": 8000 } }),
            &["limits.maxKeyBytes was 8000"],
        ),
        "Cache" => (json!({ "memory": "500Mi" }), &["memory was 500Mi"]),
        "CommitLog" => (
            json!({ "topics": { "retentionMs": 31_536_000_000_u64 } }),
            &["topics.retentionMs was 31536000000"],
        ),
        "GeoStore" => (json!({}), &[]),
        "JobQueue" => (
            json!({ "limits": { "maxFinishedJobs": 90_000 } }),
            &["limits.maxFinishedJobs was 90000"],
        ),
        "KvStore" => (
            json!({ "tables": [{ "name": "locks", "writes": "Strong" }] }),
            &["tables lacks locks (Strong)"],
        ),
        "StreamProcessor" => (
            json!({ "deadLetter": { "topic": "late" } }),
            &["deadLetter.topic was late"],
        ),
        other => panic!("name the settings that the data of a {other} depends on"),
    }
}

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let (mut settings, causes) = settings(kind);
    let demo = Resource::new(host, kind, "demo");
    let mut spec = settings.clone();
    spec["backup"] = json!({ "volume": volume() });
    demo.create(Size::Sole, &spec)?;
    demo.client()?.write("first")?;
    if kind.name == "JobQueue" {
        let client = demo.client()?;
        wait("files are accepted", || client.call("PUT", FILE, "hello"))?;
    }
    let backup = back_up(demo)?;
    host.delete(kind.name, demo.name)?;

    let bare = Resource {
        name: "bare",
        ..demo
    };
    let mut manifest = bare.manifest(Size::Sole, &json!({}));
    let usual = std::mem::replace(&mut manifest["spec"], source(&backup));
    if kind.name == "StreamProcessor" {
        for field in ["sql", "commitLog"] {
            settings[field] = usual[field].clone();
        }
    }
    host.apply(&manifest)?;
    if causes.is_empty() {
        return check_and_delete(bare, false);
    }
    let message = bare.wait_reason("Ready", "False", "RestoreFailed")?;
    ensure!(causes.iter().all(|it| message.contains(it)), "{message}");
    bare.patch(&settings)?;
    check_and_delete(bare, false)?;

    let accepted = Resource {
        name: "accepted",
        ..demo
    };
    let mut spec = source(&backup);
    let fields = causes.iter().filter_map(|it| it.split(' ').next());
    spec["restoreFrom"]["acceptChanges"] = fields.collect();
    accepted.apply(Size::Sole, &spec)?;
    check_and_delete(accepted, false)?;

    remove_settings(host, &backup)?;
    let old = Resource {
        name: "old",
        ..demo
    };
    old.apply(Size::Sole, &source(&backup))?;
    wait_event(old, "RestoreUnchecked", &backup)?;
    check_and_delete(old, true)
}

fn check_and_delete(copy: Resource<'_>, has_warning: bool) -> Result<()> {
    copy.wait_settled()?;
    let members = copy.members()?;
    let member = members
        .iter()
        .rfind(|it| it.port(copy.kind.http_port).is_some());
    let client = copy.client()?.through(&member.context("no member")?.name);
    ensure!(
        wait("it serves", || client.has("first"))?,
        "the key is lost"
    );
    if copy.kind.name == "JobQueue" {
        ensure!(client.call("GET", FILE, "")? == "hello");
    }
    let status = copy.get()?["status"]["backup"].take();
    ensure!(
        status["restoreWarning"].is_string() == has_warning,
        "{status}"
    );
    copy.host.delete(copy.kind.name, copy.name)
}

/// Leaves the manifest without settings, as release 4 wrote it.
fn remove_settings(host: &Host, backup: &str) -> Result<()> {
    let state = host.api.state_dir().context("no state folder")?;
    let file = state
        .root()
        .join(format!("volumes/default/backups/{backup}/part-0.json"));
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file)?)?;
    let contents = manifest["contents"].as_object_mut();
    contents
        .and_then(|it| it.remove("settings"))
        .context("the backup has no settings")?;
    Ok(fs::write(file, manifest.to_string())?)
}

pub(super) fn volume() -> Value {
    json!({ "claimName": "backups" })
}

/// A spec with only `restoreFrom`.
pub(super) fn source(backup: &str) -> Value {
    json!({ "restoreFrom": { "name": backup, "volume": volume() } })
}

pub(super) fn backup_command(resource: Resource<'_>, verb: &str) -> Result<String> {
    let target = format!("{}/{}", resource.kind.name.to_lowercase(), resource.name);
    resource.host.quorate(&["backup", verb, &target])
}

pub(super) fn back_up(resource: Resource<'_>) -> Result<String> {
    Ok(backup_command(resource, "create")?.trim().into())
}

pub(super) fn wait_event(resource: Resource<'_>, reason: &str, text: &str) -> Result<()> {
    wait(&format!("there is an event {reason}"), || {
        let has_text = |it: &Value| it["message"].as_str().is_some_and(|it| it.contains(text));
        ensure!(
            resource
                .events()?
                .iter()
                .any(|it| it["reason"] == reason && has_text(it))
        );
        Ok(())
    })
}
