//! `quorate -k chaos run`: creates the experiment in Chaos Mesh, follows it and deletes it.

mod chaos_object;
mod injection;
mod records;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail, ensure};
use http::Method;
use quorate_resource_client::{ClientError, Member, Query, ResourceClient};
use serde_json::Value;
use tokio::time::sleep;

use super::observer::{Observer, READY_TIMEOUT};
use super::target::Target;
use crate::output::print_line;

pub(super) use chaos_object::ChaosObject;
use injection::{POLL_INTERVAL, follow_fault, follow_workflow};

const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Exceeds the kubelet's longest restart backoff of five minutes.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(6);

/// `interrupted` completes at the next signal.
pub(super) async fn run(
    client: &ResourceClient,
    object: &ChaosObject,
    mut interrupted: impl AsyncFnMut(),
) -> anyhow::Result<()> {
    let mut observer = tokio::select! {
        observer = prepare(client, object) => observer?,
        () = interrupted() => bail!("interrupted: no fault was injected"),
    };
    let target = observer.label.clone();
    let follow = async {
        if object.is_workflow() {
            follow_workflow(client, object, &target).await
        } else {
            follow_fault(client, object, &target).await
        }
    };
    // A signal does not cancel this request, which the deletion could otherwise overtake.
    let path = format!("{}?fieldValidation=Strict", object.collection_path());
    let body = Some(("application/json", &object.document));
    let outcome = match client.request(Method::POST, &path, body).await {
        // The object may exist although the response was lost.
        Err(error) => Err(error).context("cannot create the experiment"),
        Ok(_) => tokio::select! {
            outcome = observer.during(follow) => outcome,
            () = interrupted() => Err(anyhow!("interrupted")),
        },
    };
    let removal = tokio::select! {
        removal = remove(client, object) => removal,
        () = interrupted() => Err(anyhow!("interrupted")),
    };
    let removal = removal.map_err(|error| {
        let (label, namespace) = (object.label(), &object.namespace);
        anyhow!("the fault may remain ({error}): see `kubectl describe -n {namespace} {label}`")
    });
    match (outcome, removal) {
        (Ok(()), removal) => removal?,
        (Err(error), Ok(())) => bail!("{error:#}; no fault remains"),
        (Err(error), Err(removal)) => bail!("{error:#}; {removal}"),
    }
    let minutes = RECOVERY_TIMEOUT.as_secs() / 60;
    print_line(format!(
        "{target}: the fault is over; waiting up to {minutes} min for Ready"
    ));
    tokio::select! {
        recovery = recover(client, object, &mut observer) => recovery?,
        () = interrupted() => bail!("interrupted; no fault remains"),
    }
    observer.report(Err("in your Prometheus"))
}

/// Checks that the fault could be followed and removed, and waits until its target is Ready.
async fn prepare(client: &ResourceClient, object: &ChaosObject) -> anyhow::Result<Observer> {
    // Discovery needs no permission, so a 403 cannot hide that Chaos Mesh is missing.
    let discovery = client.request(Method::GET, "/apis", None).await?;
    let mut groups = discovery["groups"].as_array().into_iter().flatten();
    ensure!(
        groups.any(|group| group["name"] == "chaos-mesh.org"),
        "Chaos Mesh is not installed on this cluster: install it from https://chaos-mesh.org, or run the experiment under `quorate up`"
    );
    // The object does not exist yet, so these requests only test the permissions.
    exists(client, object).await?;
    delete(client, object).await?;

    let (pods, mut selected) = (list_pods(client, object).await?, Vec::new());
    for fault in &object.faults {
        selected.extend(fault.victims.matching(&pods)?);
    }
    Observer::start(client, &Target::of(&selected)?, &object.expected).await
}

async fn list_pods(client: &ResourceClient, object: &ChaosObject) -> anyhow::Result<Vec<Value>> {
    let namespaces = object.faults.iter().flat_map(|it| it.victims.namespaces());
    let mut pods = Vec::new();
    for namespace in namespaces.collect::<BTreeSet<_>>() {
        let query = Query::of("pods", Some(namespace));
        pods.extend(client.list(&query).await?);
    }
    Ok(pods)
}

/// Waits for the pods first: a busy operator may still report the status from before the fault.
async fn recover(
    client: &ResourceClient,
    object: &ChaosObject,
    observer: &mut Observer,
) -> anyhow::Result<()> {
    observer.end_fault();
    let started = Instant::now();
    let pods_ready = async {
        while started.elapsed() < READY_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let pods = list_pods(client, object).await?;
            let are_ready = |pods: Vec<&Value>| pods.iter().all(|pod| Member::of(pod).is_ready);
            let mut selections = object.faults.iter().map(|it| it.victims.matching(&pods));
            if selections.all(|selected| selected.is_ok_and(are_ready)) {
                break;
            }
        }
        Ok(())
    };
    observer.during(pods_ready).await?;
    observer.await_recovery(RECOVERY_TIMEOUT).await
}

/// A finalizer keeps the object of a fault until Chaos Mesh has undone the fault.
async fn remove(client: &ResourceClient, object: &ChaosObject) -> anyhow::Result<()> {
    delete(client, object).await?;
    let started = Instant::now();
    while exists(client, object).await? {
        ensure!(
            started.elapsed() < REMOVAL_TIMEOUT,
            "Chaos Mesh has not confirmed its removal within {} s",
            REMOVAL_TIMEOUT.as_secs()
        );
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn delete(client: &ResourceClient, object: &ChaosObject) -> Result<(), ClientError> {
    let path = format!("{}/{}", object.collection_path(), object.name);
    match client.request(Method::DELETE, &path, None).await {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(()),
    }
}

/// Whether the object exists, or a fault that it has created.
async fn exists(client: &ResourceClient, object: &ChaosObject) -> Result<bool, ClientError> {
    let steps = object.faults.iter().filter(|fault| fault.step.is_some());
    for query in steps
        .map(|fault| object.children(fault))
        .chain([object.query()])
    {
        if !client.list(&query).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
