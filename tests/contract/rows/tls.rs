//! TLS is turned on for clients, or its issuer changes, on a running resource.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Authority, condition};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::contract::HostType::{Kubernetes, Processes};
use crate::contract::{BoundApp, Client, Host, Kind, Resource, Row, Size, wait};

pub const TURN_ON: Row = Row {
    name: "tls-on",
    hosts: &[Processes, Kubernetes],
    sample: &["RateLimiter"],
    exempt: &[("WebApp", "its Ingress or Gateway terminates TLS")],
    run: turn_on,
};

pub const ISSUER: Row = Row {
    name: "tls-issuer",
    sample: &[],
    run: change_issuer,
    ..TURN_ON
};

pub const INTERRUPTED: Row = Row {
    name: "tls-interrupted",
    hosts: &[Processes],
    sample: &[],
    run: interrupt,
    ..TURN_ON
};

const REQUEST_INTERVAL: Duration = Duration::from_millis(500);
/// A request may reach a member that is stopping, or meet a failover.
const MAX_ATTEMPTS: usize = 10;

fn plaintext() -> Value {
    json!({ "tls": { "clients": "Plaintext" } })
}

/// Omitting `clients` would not do, because that never locks a running resource's clients out.
fn client_tls() -> Value {
    json!({ "tls": { "clients": "Tls", "secretName": null } })
}

/// Writes a Secret from a new CA, and returns the patch of the spec that uses it.
fn own_issuer(store: Resource<'_>) -> Result<Value> {
    let member = store.members()?.remove(0);
    let (_, peers) = member.host.split_once('.').context("no subdomain")?;
    let service = peers.replace("-peers.", "-client.");
    let mut names = vec![
        format!("*.{peers}.cluster.local"),
        // A StreamProcessor connects to this name.
        format!("{service}.cluster.local"),
        service,
    ];
    // Without cluster DNS, brokers advertise their addresses.
    if !store.host.is_kubernetes() {
        names.extend(
            store
                .members()?
                .iter()
                .filter_map(|it| Some(it.ip?.to_string())),
        );
    }
    let name = format!("{}-certificate", store.name);
    let authority = Authority::new(&name)?;
    let secret = authority.secret_with_names(&name, names, &[&authority])?;
    store.host.set_secret(&name, &secret["stringData"])?;
    Ok(json!({ "tls": { "issuer": null, "secretName": name } }))
}

fn turn_on(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = Resource::new(host, kind, "demo");
    if let Some(dependency) = store.dependency() {
        dependency.create(Size::Sole, &plaintext())?;
    }
    store.create(Size::Replicated, &plaintext())?;
    change(store, &client_tls())?;
    change_dependency(store, |_| Ok(client_tls()))
}

fn change_issuer(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = Resource::new(host, kind, "demo");
    store.create(Size::Replicated, &json!({}))?;
    let old = store.get()?["status"]["tls"]["active"]["secretName"].take();
    let old = old.as_str().context("no status.tls")?;
    change(store, &own_issuer(store)?)?;
    ensure!(host.secret(old).is_err(), "the old CA's key remains");
    change_dependency(store, own_issuer)
}

/// A paused application cannot restart, so it keeps the old side open.
fn change(store: Resource<'_>, patch: &Value) -> Result<()> {
    let bound = BoundApp::create(store)?;
    let old = store.client()?;
    let was_plain = !old.binding.contains_key("ca.crt");
    wait("it serves", || old.write("before"))?;
    pause(bound.app)?;
    under_load(bound, || {
        store.patch(patch)?;
        wait_for_message(store, "WebApp shop")?;
        check_plaintext_status(store, was_plain)?;
        let new = store.client()?;
        ensure!(new.binding.get("ca.crt") != old.binding.get("ca.crt"));
        for member in store.members()? {
            retry(|| old.through(&member.name).write("old-side"))?;
            retry(|| new.through(&member.name).write("new-side"))?;
        }
        bound.app.patch(&json!({ "paused": false }))?;
        store.wait_settled()
    })?;
    check_plaintext_status(store, false)?;
    check_replaced(&old, &["before", "old-side", "new-side"])
}

/// The members are bound clients of the resource that they depend on.
fn change_dependency(store: Resource<'_>, patch: fn(Resource<'_>) -> Result<Value>) -> Result<()> {
    let Some(dependency) = store.dependency() else {
        return Ok(());
    };
    pause(store)?;
    dependency.patch(&patch(dependency)?)?;
    wait_for_message(dependency, &format!("{} {}", store.kind.name, store.name))?;
    store.client()?.write("while-open")?;
    store.patch(&json!({ "paused": false }))?;
    dependency.wait_settled()?;
    store.wait_settled()?;
    wait("it serves", || store.client()?.write("afterwards"))
}

/// A mistaken Secret, an operator that is killed in each phase, a client that never restarts, and
/// a revert.
fn interrupt(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let store = Resource::new(host, kind, "demo");
    let mut spec = plaintext();
    spec["clientOverlapSeconds"] = json!(1);
    store.create(Size::Sole, &spec)?;
    store.patch(&json!({ "tls": { "clients": "Tls", "secretName": "missing" } }))?;
    store.wait_reason("Degraded", "True", "BadCertificates")?;
    retry(|| store.client()?.write("before"))?;
    store.annotate("quorate.dev/hold-tls-phase", "Switching")?;
    store.patch(&client_tls())?;
    kill_operator_in(host, kind, "Accepting")?;
    kill_operator_in(host, kind, "Switching")?;

    let store = Resource::new(host, kind, "demo");
    wait_for_message(store, "held by the annotation")?;
    let secured = store.client()?.binding;
    ensure!(secured.contains_key("ca.crt"));
    store.patch(&plaintext())?;
    store.annotate("quorate.dev/hold-tls-phase", "Accepting")?;
    kill_operator_in(host, kind, "Closing")?;

    let store = Resource::new(host, kind, "demo");
    store.wait_settled()?;
    check_replaced(&Client::new(store, secured), &["before"])?;

    pause(BoundApp::create(store)?.app)?;
    store.annotate("quorate.dev/hold-tls-phase", "")?;
    store.patch(&client_tls())?;
    store.wait_settled()?;
    let events = json!(store.events()?).to_string();
    ensure!(events.contains("WebApp shop must restart"), "{events}");
    check_plaintext_status(store, false)
}

fn kill_operator_in(host: &mut Host, kind: &'static Kind, phase: &str) -> Result<()> {
    wait(&format!("the phase is {phase}"), || {
        let resource = host.get(kind.name, "demo")?;
        let status = &resource["status"];
        // Plaintext that the spec asks for is not reported.
        let expected = (resource["spec"]["tls"]["clients"] == "Tls").then_some(phase);
        let reported = condition(&resource, "PlaintextAccess").map(|(_, reason, _)| reason);
        ensure!(
            status["tls"]["phase"] == phase && reported == expected,
            "{status}"
        );
        Ok(())
    })?;
    let up = host.up.as_mut().context("not on processes")?;
    up.stop(Signal::KILL, Duration::from_secs(60))?;
    up.start_again()?;
    wait("the operator is back", || {
        host.get(kind.name, "demo").map(drop)
    })
}

fn pause(resource: Resource<'_>) -> Result<()> {
    resource.patch(&json!({ "paused": true }))?;
    resource
        .wait_reason("Progressing", "False", "Paused")
        .map(drop)
}

fn wait_for_message(store: Resource<'_>, text: &str) -> Result<()> {
    wait(&format!("Progressing says `{text}`"), || {
        let (reason, message) = store.expect("Progressing", "True")?;
        ensure!(
            reason == "ChangingTls" && message.contains(text),
            "{reason}: {message}"
        );
        Ok(())
    })
}

fn check_plaintext_status(store: Resource<'_>, is_open: bool) -> Result<()> {
    let status = store.get()?["status"].take();
    // The peer and admin ports keep their mutual TLS throughout.
    ensure!(status["insecure"] == false, "{status}");
    ensure!(
        store.expect("PlaintextAccess", "True").is_ok() == is_open,
        "{status}"
    );
    Ok(())
}

/// Every member serves the keys to the current binding, and refuses the old one.
fn check_replaced(old: &Client<'_>, keys: &[&str]) -> Result<()> {
    let new = old.resource.client()?;
    for member in old.resource.members()? {
        for key in keys {
            ensure!(
                retry(|| new.through(&member.name).has(key))?,
                "{key} is lost"
            );
        }
        ensure!(
            old.through(&member.name).ping().is_err(),
            "{} serves the old binding",
            member.name
        );
    }
    Ok(())
}

fn retry<T>(request: impl Fn() -> Result<T>) -> Result<T> {
    for _ in 1..MAX_ATTEMPTS {
        match request() {
            Ok(response) => return Ok(response),
            Err(error) => println!("retrying: {error:#}"),
        }
        std::thread::sleep(REQUEST_INTERVAL);
    }
    request()
}

/// Unlike [`BoundApp::under_load`], it retries, because members restart.
fn under_load(bound: BoundApp<'_>, change: impl FnOnce() -> Result<()>) -> Result<()> {
    std::thread::scope(|scope| {
        let (running, stopped) = mpsc::channel::<()>();
        let load = scope.spawn(move || {
            while stopped.recv_timeout(REQUEST_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                retry(|| {
                    let clients = bound.clients()?;
                    ensure!(!clients.is_empty(), "the application has no pod");
                    clients.iter().try_for_each(|client| client.write("load"))
                })?;
            }
            anyhow::Ok(())
        });
        let changed = change();
        drop(running);
        load.join().expect("the load does not panic")?;
        changed
    })
}
