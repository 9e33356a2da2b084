//! `quorate chaos run` on the processes of `quorate up`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_faults::{Injector, LocalInjector};
use quorate_lab_plan::FaultAction;
use quorate_local::{StateDir, fired_alerts, prometheus_address};
use quorate_resource_client::{Query, ResourceClient};
use serde_json::Value;
use tokio::time::sleep;

use super::experiment::Experiment;
use super::fault::resolve;
use super::observer::{Observer, READY_TIMEOUT};
use super::target::Target;
use crate::output::print_line;

pub(super) async fn run(
    client: &ResourceClient,
    dir: &StateDir,
    experiment: &Experiment,
) -> anyhow::Result<()> {
    let all_pods = Query::of("pods", None);
    let before = client.list(&all_pods).await?;
    let target = Target::of(&experiment.victims.matching(&before)?)?;
    let mut observer = Observer::start(client, &target, &experiment.expected).await?;

    let resource = client
        .get(
            target.resource_type,
            Some(target.namespace),
            Some(target.name),
        )
        .await?;
    let injector = LocalInjector::new(client.clone(), &resource)?;
    // Pods and their roles may have changed during the wait.
    let pods = client.list(&all_pods).await?;
    let victims = experiment.victims.pick(&pods)?;
    let started = Instant::now();
    let fault = injector
        .inject(&resolve(experiment, &victims, &pods)?)
        .await?;
    print_line(format!(
        "{}: {}",
        target.label(),
        describe_fault(experiment, &victims)
    ));
    let hold = async {
        sleep(experiment.duration.saturating_sub(started.elapsed())).await;
        Ok(())
    };
    observer.during(hold).await?;
    fault.heal().await?;
    observer.end_fault();
    observer.await_recovery(READY_TIMEOUT).await?;
    let fired = alerts_within(dir, &target, observer.elapsed()).await;
    observer.report(fired.as_ref().ok_or("with `quorate up --observe`"))
}

/// The alerts that fired, each with how long ago it first did. `None` without Prometheus.
async fn alerts_within(
    dir: &StateDir,
    target: &Target<'_>,
    within: Duration,
) -> Option<BTreeMap<String, Duration>> {
    let (prometheus, kind) = (prometheus_address(dir)?, &target.resource_type.kind);
    fired_alerts(prometheus, kind, target.namespace, target.name, within)
        .await
        .ok()
}

/// A one-line description of the fault.
fn describe_fault(experiment: &Experiment, victims: &[&Value]) -> String {
    let names = victims
        .iter()
        .filter_map(|pod| pod["metadata"]["name"].as_str());
    let names = names.collect::<Vec<_>>().join(", ");
    let seconds = experiment.duration.as_secs();
    match experiment.action {
        FaultAction::Kill => format!("{names} killed"),
        FaultAction::Pause => format!("{names} stopped for {seconds} s (Ctrl-C ends it)"),
        FaultAction::Partition(..) => {
            format!("{names} partitioned for {seconds} s (Ctrl-C ends it)")
        }
        _ => {
            format!("disk fault on {names} for {seconds} s (Ctrl-C ends it)")
        }
    }
}
