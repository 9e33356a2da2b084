//! A password changes, or authentication is turned on, while bound clients send requests.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::contract::HostType::{Kubernetes, Processes};
use crate::contract::{BoundApp, Host, Kind, Resource, Row, Size, kinds, wait};

const WEB_APP: (&str, &str) = ("WebApp", "the application checks its own clients");

pub const CHANGE: Row = Row {
    name: "password",
    hosts: &[Processes, Kubernetes],
    sample: &["Cache"],
    exempt: &[WEB_APP],
    run: change,
};

pub const CAP: Row = Row {
    name: "password-cap",
    sample: &[],
    run: cap,
    ..CHANGE
};

pub const TURN_ON: Row = Row {
    name: "authentication",
    sample: &["RaftCluster"],
    exempt: &[WEB_APP, ("JobQueue", "tokens are always required")],
    run: turn_on,
    ..CHANGE
};

/// Long enough to be tokens.
const PASSWORDS: [&str; 4] = [
    "the-first-password",
    "the-second-password",
    "the-third-password",
    "the-fourth-password",
];

fn change(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = store(host, kind);
    store.create(Size::Replicated, &set_password(store, PASSWORDS[0])?)?;
    create_processor(store, &json!({ "commitLog": { "generateUser": false } }))?;
    let bound = bind(store)?;
    let pods = uids(store)?;
    rotate(store, 1)?;

    // This spec is never applied, so its other Secret must reach no binding.
    let mut paused = json!({ "paused": true });
    if let Some(auth) = kind.auth {
        paused["auth"] = auth("other", "").1;
    }
    store.patch(&paused)?;
    store.wait_reason("Progressing", "False", "Paused")?;
    rotate(store, 2).context("while paused")?;

    let resources = [store.get()?, bound.app.get()?];
    invalidate(host, resources)?;
    let store = self::store(host, kind);
    for resource in [store, BoundApp::of(store).app] {
        resource.wait_reason("Stalled", "True", "InvalidSpec")?;
    }
    wait("the members are ready", || store.client()?.ping())?;
    rotate(store, 3).context("while invalid")?;
    ensure!(uids(store)? == pods, "a member was restarted");
    Ok(())
}

fn rotate(store: Resource<'_>, index: usize) -> Result<()> {
    let bound = BoundApp::of(store);
    let new = PASSWORDS[index];
    bound.under_load(|| {
        set_password(store, new)?;
        bound.wait_for("password", new)?;
        wait_ended(store, "PasswordOverlap", Some(PASSWORDS[index - 1]), new)
    })?;
    ensure!(store.client()?.binding["password"] == new);
    check_processor(store, new)
}

/// A paused application keeps its password, so the overlap lasts until the cap.
fn cap(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let [first, second, third, fourth] = PASSWORDS;
    let resource = store(host, kind);
    resource.create(Size::Sole, &set_password(resource, first)?)?;
    replace_at_once(resource, first, second).context("without bound clients")?;
    pause(bind(resource)?)?;
    set_password(resource, third)?;
    let before = uids(resource)?;
    host.delete("pod", &resource.members()?[0].name)?;
    wait("the member has restarted", || {
        ensure!(uids(resource)?.first().is_some_and(|it| *it != before[0]));
        resource.expect_login(Some(third), true)
    })?;
    resource.expect_login(Some(second), true)?;
    restart_operator(host)?;

    let resource = store(host, kind);
    // The new generation shows that the new operator has written the condition.
    wait("the host answers", || {
        resource.patch(&json!({ "clientOverlapSeconds": 7200 }))
    })?;
    let message = resource.wait_reason("PasswordOverlap", "True", "WaitingForClients")?;
    ensure!(message.contains("WebApp shop"), "{message}");
    resource.wait_settled()?;
    resource.expect_login(Some(second), true)?;
    resource.patch(&json!({ "clientOverlapSeconds": 1 }))?;
    wait_ended(resource, "PasswordOverlap", Some(second), third)?;
    ensure!(
        resource
            .events()?
            .iter()
            .any(|it| it["reason"] == "OverlapExpired")
    );

    resource.patch(&json!({ "clientOverlapSeconds": 0 }))?;
    wait("the overlap Secret is gone", || {
        ensure!(resource.get()?["status"]["overlap"].is_null());
        Ok(())
    })?;
    replace_at_once(resource, third, fourth).context("with a cap of 0")
}

fn turn_on(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = store(host, kind);
    let password = PASSWORDS[0];
    store.create(Size::Replicated, &json!({ "auth": { "anonymous": true } }))?;
    create_processor(store, &json!({}))?;
    let bound = BoundApp::create(store)?;
    let anonymous = store.client()?;
    let pods = uids(store)?;
    pause(bound)?;

    let mut patch = set_password(store, password)?;
    patch["auth"]["anonymous"] = Value::Null;
    if processor(store).is_some() {
        // The ACLs of the processor's user end `allowEveryoneIfNoAclFound` for its topics.
        let acl = json!({ "resource": "Topic", "name": "*", "operations": ["All"] });
        patch["users"] = json!([{ "name": "app", "acls": [acl] }]);
    }
    store.patch(&patch)?;
    store.wait_reason("AnonymousAccess", "True", "WaitingForMembers")?;
    let mut refusal = None;
    wait("the binding has the password", || {
        // Members restart meanwhile, so a request may lose its connection.
        if let Err(error) = anonymous.ping()
            && error.to_string().contains(": 401 ")
        {
            refusal = Some(error);
        }
        ensure!(store.client()?.binding.contains_key("password"));
        Ok(())
    })?;
    ensure!(refusal.is_none(), "{refusal:?}");
    ensure!(
        uids(store)?.iter().all(|it| !pods.contains(it)),
        "the binding changed before the members"
    );
    store.wait_reason("AnonymousAccess", "True", "WaitingForClients")?;
    store.wait_settled()?;
    store.expect_login(None, true)?;
    store.expect_login(Some(password), true)?;

    bound.under_load(|| {
        bound.app.patch(&json!({ "paused": false }))?;
        bound.wait_for("password", password)?;
        wait_ended(store, "AnonymousAccess", None, password)
    })?;
    check_processor(store, "after")
}

/// A CommitLog gets the name that a StreamProcessor refers to.
fn store<'a>(host: &'a Host, kind: &'static Kind) -> Resource<'a> {
    let name = if kind.name == "CommitLog" {
        "events"
    } else {
        "demo"
    };
    Resource::new(host, kind, name)
}

/// Returns the patch of the spec that requires the password.
fn set_password(store: Resource<'_>, password: &str) -> Result<Value> {
    let Some(auth) = store.kind.auth else {
        let entries = json!({ "token": password });
        store.host.set_secret("demo-job-tenant-default", &entries)?;
        return Ok(json!({}));
    };
    let (mut entries, auth) = auth("login", password);
    // The StreamProcessor of the row `password` logs in as the super user.
    if let Some(admin) = entries.get_mut("admin") {
        *admin = json!(format!("{password}-of-admin"));
    }
    store.host.set_secret("login", &entries)?;
    Ok(json!({ "auth": auth }))
}

fn bind(store: Resource<'_>) -> Result<BoundApp<'_>> {
    let bound = BoundApp::create(store)?;
    wait("the store knows its client", || {
        let status = store.get()?["status"].take();
        let secret = status["overlap"]["secretName"]
            .as_str()
            .context("no overlap")?;
        let password = json!(store.client()?.binding["password"]).to_string();
        ensure!(store.host.secret(secret)?["overlap.json"].contains(&password));
        Ok(())
    })?;
    Ok(bound)
}

fn pause(bound: BoundApp<'_>) -> Result<()> {
    bound.app.patch(&json!({ "paused": true }))?;
    bound.app.wait_reason("Progressing", "False", "Paused")?;
    Ok(())
}

/// A second bound client, if the store is a CommitLog.
fn processor(store: Resource<'_>) -> Option<Resource<'_>> {
    (store.kind.name == "CommitLog")
        .then(|| Resource::new(store.host, kinds::named("StreamProcessor"), "job"))
}

fn create_processor(store: Resource<'_>, patch: &Value) -> Result<()> {
    let Some(processor) = processor(store) else {
        return Ok(());
    };
    processor.create(Size::Sole, patch)?;
    processor.client()?.write("start")
}

fn check_processor(store: Resource<'_>, key: &str) -> Result<()> {
    let Some(processor) = processor(store) else {
        return Ok(());
    };
    processor.wait_settled()?;
    processor.client()?.write(key)?;
    let log = processor
        .host
        .quorate(&["logs", &processor.members()?[0].name])?;
    let reports = format!("{log}{:?}", processor.events()?).to_lowercase();
    ensure!(!reports.contains("authentication"), "{reports}");
    Ok(())
}

fn wait_ended(store: Resource<'_>, condition: &str, old: Option<&str>, new: &str) -> Result<()> {
    wait(&format!("{condition} has ended"), || {
        let conditions = store.get()?["status"]["conditions"].to_string();
        ensure!(!conditions.contains(condition), "{conditions}");
        store.expect_login(old, false)
    })?;
    store.expect_login(Some(new), true)
}

fn replace_at_once(store: Resource<'_>, old: &str, new: &str) -> Result<()> {
    set_password(store, new)?;
    wait("the new password works", || {
        store.expect_login(Some(new), true)
    })?;
    store.expect_login(Some(old), false)
}

fn uids(store: Resource<'_>) -> Result<Vec<Value>> {
    let pods = store.pods()?.into_iter();
    Ok(pods.map(|mut it| it["metadata"]["uid"].take()).collect())
}

/// Unpauses the resources with a typo that Kubernetes admits. `quorate apply` does not, so there
/// the stored resources are edited.
fn invalidate(host: &mut Host, resources: [Value; 2]) -> Result<()> {
    let patch = json!({ "paused": false, "resources": { "limits": { "memory": "1GB" } } });
    if let Some(up) = &mut host.up {
        up.stop(Signal::KILL, Duration::from_secs(60))?;
    }
    for mut resource in resources {
        let kind = kinds::named(resource["kind"].as_str().context("no kind")?);
        let name = resource["metadata"]["name"].as_str().context("no name")?;
        let Some(state) = host.api.state_dir() else {
            Resource::new(host, kind, name).patch(&patch)?;
            continue;
        };
        let file = format!("{}s/default/{name}.json", kind.name.to_lowercase());
        for field in ["paused", "resources"] {
            resource["spec"][field] = patch[field].clone();
        }
        std::fs::write(state.objects().join(file), resource.to_string())?;
    }
    host.up.as_mut().map_or(Ok(()), |up| up.start_again())
}

fn restart_operator(host: &mut Host) -> Result<()> {
    let Some(up) = &mut host.up else {
        let selector = "--selector=app.kubernetes.io/name=quorate-operator";
        return host
            .kubectl(&["delete", "pods", "-n", "quorate-system", selector])
            .map(drop);
    };
    up.stop(Signal::KILL, Duration::from_secs(60))?;
    up.start_again()
}
