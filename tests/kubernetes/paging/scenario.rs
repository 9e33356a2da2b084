//! A scenario of `scenarios.yaml`: one resource under traffic, its healthy upgrade, its fault and the repair.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::alertmanager::Alertmanager;
use super::process::{Background, tethered};
use crate::cluster::{Cluster, run, wait};
use crate::install::path;
use crate::resource::Resource;

/// The name of every scenario's resource.
pub const NAME: &str = "demo";

/// Long enough for a scrape of every pod.
const WARM_UP: Duration = Duration::from_secs(45);
/// Long enough for an alert that the upgrade caused to fire before the fault.
const AFTER_UPGRADE: Duration = Duration::from_secs(75);
/// How long after a fault further notifications are awaited. The last symptom is `QuorateUnseen`,
/// after a scrape, an evaluation, its 5 minutes and its route's wait.
const OBSERVATION: Duration = Duration::from_secs(450);
/// Guards against an expected notification that never arrives. A ticket takes up to 7 minutes.
const DEADLINE: Duration = Duration::from_secs(660);

/// The header of `scenarios.yaml` describes the fields.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Scenario {
    pub name: String,
    example: String,
    spec: Value,
    pub team: String,
    setup: Option<String>,
    traffic: Option<String>,
    upgrade: Option<Value>,
    fault: String,
    repair: Option<String>,
    pub page: Option<Page>,
    pub ticket: Option<String>,
    pub spends_budget: bool,
}

/// The one page that a fault must cause.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Page {
    pub alert: String,
    /// A part of the summary.
    pub cause: String,
}

#[derive(Deserialize)]
struct ScenarioFile {
    scenarios: Vec<Scenario>,
}

impl Scenario {
    /// They are leaked, because a [`Resource`] has static names.
    pub fn read_all() -> Result<&'static [Self]> {
        let text = std::fs::read_to_string(path("tests/kubernetes/paging/scenarios.yaml"))?;
        Ok(serde_saphyr::from_str::<ScenarioFile>(&text)?
            .scenarios
            .leak())
    }

    /// Returns when the fault began.
    pub fn run(
        &self,
        cluster: &Cluster,
        alertmanager: &Alertmanager,
        folder: &Path,
    ) -> Result<Timestamp> {
        let resource = Resource {
            cluster: cluster.create_namespace(&self.name)?,
            kind: self.example.replace('-', "").leak(),
            name: NAME,
        };
        if let Some(setup) = &self.setup {
            run(shell(&resource, setup))?;
        }
        let mut spec = self.spec.clone();
        spec["monitoring"]["alertLabels"] = json!({ "team": self.team });
        let example = format!("examples/{}.yaml", self.example);
        let resource = resource.create_from_example(&example, spec)?;
        let log = folder.join(format!("{}.log", self.name));
        let traffic = self.traffic.as_ref().map(|round| {
            let script = format!("read_binding; while :; do {{ {round}; }} || :; sleep 1; done");
            Background::start(&mut shell(&resource, &script), &log)
        });
        let _traffic = traffic.transpose()?;
        let fault = self.disrupt(&resource, alertmanager);
        let status = resource.resource()?["status"].take();
        println!("{} ends with {}", self.name, status["conditions"]);
        fault
    }

    fn disrupt(&self, resource: &Resource, alertmanager: &Alertmanager) -> Result<Timestamp> {
        sleep(WARM_UP);
        if let Some(change) = &self.upgrade {
            upgrade(resource, change).context("the healthy upgrade")?;
            sleep(AFTER_UPGRADE);
        }
        let fault = Timestamp::now();
        let injected = Instant::now();
        println!("{}: the fault begins at {fault:.0}", self.name);
        run(shell(resource, &self.fault))?;
        let has_arrived = |alert: &str| {
            let mut all = alertmanager.notifications().into_iter();
            all.any(|it| it.is_about(&self.name) && it.has(alert))
        };
        // The expectations report a notification that is missing.
        let await_notification = |alert: &str| {
            while !has_arrived(alert) && injected.elapsed() < DEADLINE {
                sleep(Duration::from_secs(1));
            }
        };
        if let Some(page) = &self.page {
            await_notification(&page.alert);
        }
        if let Some(repair) = &self.repair {
            run(shell(resource, repair))?;
            resource.wait_ready().context("the repair")?;
        }
        if let Some(ticket) = &self.ticket {
            await_notification(ticket);
        }
        sleep(OBSERVATION.saturating_sub(injected.elapsed()));
        Ok(fault)
    }
}

/// Makes a change that replaces the pods, and waits until it is complete.
fn upgrade(resource: &Resource, change: &Value) -> Result<()> {
    let uids = || -> Result<BTreeMap<String, String>> {
        let pods = resource.members()?.into_iter();
        Ok(pods.map(|(name, pod)| (name, pod.uid)).collect())
    };
    let old = uids()?;
    resource.patch(change)?;
    let namespace = &resource.cluster.namespace;
    wait(&format!("{namespace} has only new pods"), || {
        // The scenarios share two cores with the cluster.
        sleep(Duration::from_secs(2));
        let now = uids()?;
        let is_new = old.iter().all(|(name, uid)| now.get(name) != Some(uid));
        Ok(is_new.then_some(()))
    })?;
    resource.wait_ready()
}

/// A script that can call the functions of `commands.sh`.
fn shell(resource: &Resource, script: &str) -> Command {
    let mut shell = tethered("sh");
    shell
        .args(["-ec", &format!(". ./commands.sh; {script}")])
        .current_dir(path("tests/kubernetes/paging"))
        .envs(resource.cluster.environment())
        .env("NAMESPACE", &resource.cluster.namespace)
        .env("RESOURCE", format!("{}/{NAME}", resource.kind))
        .env("SELECTOR", resource.selector());
    shell
}
