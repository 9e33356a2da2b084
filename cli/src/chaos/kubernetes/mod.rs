//! `quorate -k chaos run`: creates the experiment in Chaos Mesh, follows it and deletes it.

mod chaos_object;
mod injection;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use quorate_faults::kubernetes::POLL_INTERVAL;
use quorate_resource_client::{Member, Query, ResourceClient};
use serde_json::Value;
use tokio::time::sleep;

use super::observer::{Observer, READY_TIMEOUT};
use super::target::Target;
use crate::output::print_line;

pub(super) use chaos_object::ChaosObject;
use injection::{follow_fault, follow_workflow};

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
    let (target, experiment) = (observer.label.clone(), &object.experiment);
    let follow = async {
        if experiment.is_workflow() {
            follow_workflow(client, object, &target).await
        } else {
            follow_fault(client, object, &target).await
        }
    };
    // A signal does not cancel this request, which the deletion could otherwise overtake.
    let outcome = match experiment.create(client).await {
        Err(error) => Err(error),
        Ok(()) => tokio::select! {
            outcome = observer.during(follow) => outcome,
            () = interrupted() => Err(anyhow!("interrupted")),
        },
    };
    let removal = tokio::select! {
        removal = experiment.remove(client) => removal,
        () = interrupted() => Err(experiment.may_remain("interrupted")),
    };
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
    object.experiment.check_access(client).await?;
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
