//! `quorate chaos`: runs Chaos Mesh experiments against local processes.

mod alerts;
mod expected;
mod experiment;
mod fault;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use quorate_kind_clients::status::is_ready;
use quorate_kind_clients::table::lines;
use quorate_local::{Control, ControlError, ResourceType, fired_alerts, resource_types};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use crate::args::{ChaosArgs, ChaosCommand};
use crate::manifest;
use crate::observe;
use crate::output::print;
use crate::tally::{shorten, summary};

use expected::ConditionTracker;
use experiment::{Experiment, FaultAction};
use fault::ActiveFault;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the resource may take to become Ready, before and after the fault.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long conditions may take to reflect a fault.
const SETTLE_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn chaos(control: &Control, args: ChaosArgs) -> anyhow::Result<()> {
    let ChaosCommand::Run(args) = args.command;
    let manifest = manifest::read(std::slice::from_ref(&args.file))?;
    ensure!(manifest.errors.is_empty(), "{}", summary(&manifest.errors));
    let [document] = manifest.documents.as_slice() else {
        bail!(
            "{} holds {} experiments; name a file with exactly one",
            args.file.display(),
            manifest.documents.len()
        );
    };
    let experiment = Experiment::read(document, args.seconds)
        .map_err(|error| anyhow::anyhow!(shorten(&format!("{error:#}"))))?;
    // Install the handlers before injecting: the default action of a signal would skip the destructor that removes the fault.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = run(control, &experiment) => return result,
        _ = hangup.recv() => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    bail!("interrupted: the fault was removed");
}

async fn run(control: &Control, experiment: &Experiment) -> anyhow::Result<()> {
    let before = pods(control).await?;
    let target = Target::of(&experiment.victims.matching(&before)?)?;
    let resource = target.wait_ready(control).await?;
    let mut watch = ConditionTracker::new(&experiment.expected, &resource);

    // A member may have restarted with a new PID during the wait.
    let pods_now = pods(control).await?;
    let victims = experiment.victims.pick(&pods_now)?;
    let started = Instant::now();
    let mut fault = ActiveFault::inject(&experiment.action, &victims, &pods_now, control.dir())?;
    println!(
        "{}: {}",
        target.label(),
        describe_fault(experiment, &victims)
    );
    while started.elapsed() < experiment.duration {
        fault.pause_replacements(&pods(control).await?);
        watch.observe(started.elapsed(), &target.get(control).await?);
        sleep(POLL_INTERVAL).await;
    }
    drop(fault);
    let over = started.elapsed();
    while started.elapsed() < over + READY_TIMEOUT {
        watch.observe(started.elapsed(), &target.get(control).await?);
        if watch.is_complete() && started.elapsed() > over + SETTLE_TIME {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }

    let mut table = watch.table(over);
    let fired = target.fired_alerts(control, started.elapsed()).await;
    if let Some(fired) = &fired {
        table.extend(alerts::rows(&experiment.alerts, fired, started.elapsed()));
    }
    print(&lines(&table))?;
    if !experiment.alerts.is_empty() {
        let who = match fired {
            Some(_) => "Alerts expected",
            None => "Alerts expected with `quorate up --observe`",
        };
        println!(
            "{who} if the fault lasts for the file's duration (some only under load): {}",
            experiment.alerts
        );
    }
    ensure!(
        watch.is_as_expected(),
        "{} did not react as expected",
        target.label()
    );
    Ok(())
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
        FaultAction::DiskFault { .. } => {
            format!("disk fault on {names} for {seconds} s (Ctrl-C ends it)")
        }
    }
}

async fn pods(control: &Control) -> anyhow::Result<Vec<Value>> {
    let resource_type = resource_types().named("pods").context("pods are known")?;
    let mut list = control.get(resource_type, None, None).await?;
    match list["items"].take() {
        Value::Array(pods) => Ok(pods),
        _ => bail!("`quorate up` did not return a list of pods"),
    }
}

/// The resource that owns the victims.
struct Target<'p> {
    resource_type: &'static ResourceType,
    namespace: &'p str,
    name: &'p str,
}

impl<'p> Target<'p> {
    /// The single resource that owns all of these pods.
    fn of(pods: &[&'p Value]) -> anyhow::Result<Self> {
        let mut owners = pods.iter().map(|pod| {
            let labels = &pod["metadata"]["labels"];
            let app = &labels["app.kubernetes.io/name"];
            let mut kinds = resource_types().iter();
            let found = Self {
                resource_type: kinds.find(|resource_type| {
                    resource_type
                        .custom
                        .is_some_and(|kind| *app == kind.kind_names().app)
                })?,
                namespace: pod["metadata"]["namespace"].as_str()?,
                name: labels["app.kubernetes.io/instance"].as_str()?,
            };
            Some(found)
        });
        let first = owners.next().flatten();
        let first = first.context("the selected pods are not members of a Quorate resource")?;
        let (label, namespace) = (first.label(), first.namespace);
        let is_only = owners.all(|other| {
            other.is_some_and(|other| other.label() == label && other.namespace == namespace)
        });
        ensure!(
            is_only,
            "the selector matches pods outside {label}: select one resource with the labels app.kubernetes.io/name and instance"
        );
        Ok(first)
    }

    fn label(&self) -> String {
        format!("{}/{}", self.resource_type.singular, self.name)
    }

    async fn get(&self, control: &Control) -> Result<Value, ControlError> {
        control
            .get(self.resource_type, Some(self.namespace), Some(self.name))
            .await
    }

    /// The alerts that fired within this time, each with how long ago it first fired. `None` without Prometheus.
    async fn fired_alerts(
        &self,
        control: &Control,
        within: Duration,
    ) -> Option<BTreeMap<String, Duration>> {
        let prometheus = observe::address(control.dir())?;
        let (kind, namespace, name) = (&self.resource_type.kind, self.namespace, self.name);
        fired_alerts(prometheus, kind, namespace, name, within)
            .await
            .ok()
    }

    async fn wait_ready(&self, control: &Control) -> anyhow::Result<Value> {
        let started = Instant::now();
        loop {
            let resource = self.get(control).await?;
            if is_ready(&resource) {
                return Ok(resource);
            }
            ensure!(
                started.elapsed() < READY_TIMEOUT,
                "{} is not Ready, so no fault was injected",
                self.label()
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_experiment_targets_exactly_one_resource() {
        let resource_type = resource_types()
            .iter()
            .find(|resource_type| resource_type.custom.is_some())
            .unwrap();
        let app = resource_type.custom.unwrap().kind_names().app;
        let pod = |app: &str, name: &str, namespace: &str| {
            let labels =
                json!({ "app.kubernetes.io/name": app, "app.kubernetes.io/instance": name });
            json!({ "metadata": { "namespace": namespace, "labels": labels } })
        };
        let ours = pod(app, "a", "n");
        let target = Target::of(&[&ours, &ours]).unwrap();
        assert_eq!(target.label(), format!("{}/a", resource_type.singular));
        for other in [pod(app, "b", "n"), pod(app, "a", "m"), pod("web", "a", "n")] {
            assert!(Target::of(&[&ours, &other]).is_err());
        }
        assert!(Target::of(&[&pod("web", "a", "n")]).is_err());
    }
}
