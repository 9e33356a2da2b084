//! The steps of an upgrade test, from the previous release to the working tree, the same on Kubernetes and under `quorate up`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::consent::{CONSENT_REQUIRED, consent_lines};
use super::fixture::identity;
use crate::condition;

/// Only catches hangs. One wait covers a restart of every member.
const DEADLINE: Duration = Duration::from_secs(600);

/// A resource on a host whose operator is the working tree's.
pub trait Host {
    /// The resource as it is now.
    fn resource(&self) -> Result<Value>;
    fn pods(&self) -> Result<Vec<Value>>;
    /// Sets these fields of its spec.
    fn patch(&self, spec: &Value) -> Result<()>;
    /// Gives a rollout the command `abort`, `retry` or `promote`.
    fn rollout(&self, command: &str) -> Result<()>;
    /// Deletes a pod.
    fn delete_pod(&self, name: &str) -> Result<()>;
    fn claims(&self) -> Result<Vec<Value>>;
}

/// The steps of an upgrade. The release created the resource without `auth` and `tls`, and with a
/// pinned image.
#[derive(Clone, Copy)]
pub struct Upgrade<'a> {
    /// Where it runs.
    pub host: &'a dyn Host,
    /// The image of the release.
    pub old_image: &'a str,
    /// The image of the working tree.
    pub new_image: &'a str,
    /// How many pods it has.
    pub members: usize,
    /// How many pods a rollout step of one member upgrades: one in each pool that rolls out at the same time.
    pub canaries: usize,
}

/// The UID of each pod, by its name.
///
/// # Errors
/// When there is no pod.
pub fn pod_uids(host: &dyn Host) -> Result<BTreeMap<String, String>> {
    let text = |pod: &Value, field| pod["metadata"][field].as_str().map(str::to_owned);
    let pods = host.pods()?;
    let uids = pods
        .iter()
        .map(|pod| text(pod, "name").zip(text(pod, "uid")));
    let uids: BTreeMap<_, _> = uids.flatten().collect();
    ensure!(!uids.is_empty(), "there is no pod");
    Ok(uids)
}

/// Runs a named step under client load.
pub type UnderLoad<'a> = &'a dyn Fn(&str, &dyn Fn() -> Result<()>) -> Result<()>;

impl Upgrade<'_> {
    /// Upgrades a resource whose clients stay as they are. `pods` are the [UIDs](pod_uids)
    /// from before the operator's upgrade.
    ///
    /// # Errors
    /// When a step does not end as it should, or a member lost its volume or its identity.
    pub fn keep_clients(
        &self,
        pods: &BTreeMap<String, String>,
        under_load: UnderLoad<'_>,
    ) -> Result<()> {
        let before = self.volumes()?;
        under_load("the resource is held", &|| self.stay_held(pods))?;
        let lines = self.lines()?.0;
        under_load("a canary is rolled back", &|| self.roll_back_canary(&lines))?;
        under_load("the members move to mutual TLS", &|| self.complete())?;
        ensure!(!self.clients_use_tls()?, "the clients were moved to TLS");
        self.expect_volumes(&before)
    }

    /// Upgrades a resource to the new defaults in one edit. `under_load` is called once its
    /// clients can use them, while members still restart.
    ///
    /// # Errors
    /// As [`Self::keep_clients`].
    pub fn accept_defaults(
        &self,
        pods: &BTreeMap<String, String>,
        under_load: UnderLoad<'_>,
    ) -> Result<()> {
        let before = self.volumes()?;
        self.stay_held(pods)?;
        let mut spec = self.lines()?.1;
        spec["image"] = json!(self.new_image);
        self.host.patch(&spec)?;
        self.wait("the clients are told to use TLS", || self.clients_use_tls())?;
        under_load("the members stop accepting plaintext", &|| {
            self.wait_upgraded()
        })?;
        self.expect_volumes(&before)
    }

    fn volumes(&self) -> Result<BTreeSet<String>> {
        Ok(self.host.claims()?.iter().map(identity).collect())
    }

    /// Replication would hide a member that could not open its data and was replaced.
    fn expect_volumes(&self, before: &BTreeSet<String>) -> Result<()> {
        let after = self.volumes()?;
        ensure!(
            *before == after,
            "volumes changed from {before:?} to {after:?}"
        );
        Ok(())
    }

    /// No pod restarts, and a deleted one comes back with the old image.
    fn stay_held(&self, pods: &BTreeMap<String, String>) -> Result<()> {
        let is_held = || Ok(self.ready_reason()?.as_deref() == Some(CONSENT_REQUIRED));
        self.wait("the resource is held, and serves", is_held)?;
        let mut expected = pods.clone();
        let (name, uid) = expected.pop_first().context("the resource has no pods")?;
        self.host.delete_pod(&name)?;
        self.wait("the deleted pod is back", || {
            let is_new = pod_uids(self.host)?
                .get(&name)
                .is_some_and(|now| *now != uid);
            Ok(is_new && self.serving(self.old_image)? == self.members && is_held()?)
        })?;
        let mut found = pod_uids(self.host)?;
        found.remove(&name);
        ensure!(
            found == expected,
            "pods changed from {expected:?} to {found:?}"
        );
        Ok(())
    }

    fn lines(&self) -> Result<(Value, Value)> {
        consent_lines(&self.host.resource()?)
    }

    /// One member runs the new image and writes to its volume; then the old image must open that volume again.
    fn roll_back_canary(&self, lines: &Value) -> Result<()> {
        let mut spec = lines.clone();
        spec["image"] = json!(self.new_image);
        spec["rollout"] = json!({ "steps": [{ "members": 1, "pause": true }] });
        self.host.patch(&spec)?;
        self.wait_paused()?;
        self.host.rollout("abort")?;
        self.wait("every member runs the old image again", || {
            let is_back = self.serving(self.old_image)? == self.members;
            Ok(is_back && self.phase()? == "RolledBack")
        })
    }

    fn complete(&self) -> Result<()> {
        self.host.rollout("retry")?;
        self.wait_paused()?;
        // Each phase of the change to TLS would pause too.
        self.host.patch(&json!({ "rollout": { "steps": [] } }))?;
        self.wait_upgraded()
    }

    fn wait_upgraded(&self) -> Result<()> {
        self.wait("every member runs the new image with mutual TLS", || {
            let tls = self.host.resource()?["status"]["tls"].take();
            Ok(tls["active"].is_object()
                && tls["phase"].is_null()
                && self.serving(self.new_image)? == self.members
                && self.ready_reason()?.as_deref() == Some("AsSpecified"))
        })
    }

    fn wait_paused(&self) -> Result<()> {
        self.wait("the rollout pauses after its first step", || {
            Ok(self.phase()? == "Paused" && self.serving(self.new_image)? == self.canaries)
        })
    }

    fn phase(&self) -> Result<Value> {
        Ok(self.host.resource()?["status"]["rollout"]["progress"]["phase"].take())
    }

    fn clients_use_tls(&self) -> Result<bool> {
        let resource = self.host.resource()?;
        let url = resource["status"]["endpoints"]["client"][0].as_str();
        let scheme = url
            .and_then(|it| it.split_once("://"))
            .context("no endpoint")?
            .0;
        Ok(!["http", "redis", "kafka"].contains(&scheme))
    }

    /// `None` unless it is Ready.
    fn ready_reason(&self) -> Result<Option<String>> {
        let resource = self.host.resource()?;
        let ready = condition(&resource, "Ready").filter(|(status, ..)| *status == "True");
        Ok(ready.map(|(_, reason, _)| reason.to_owned()))
    }

    /// How many pods are ready with this image.
    fn serving(&self, image: &str) -> Result<usize> {
        let pods = self.host.pods()?;
        let serving = pods.iter().filter(|pod| {
            pod["spec"]["containers"][0]["image"] == image
                && pod["status"]["containerStatuses"][0]["ready"] == true
                && pod["metadata"]["deletionTimestamp"].is_null()
        });
        Ok(serving.count())
    }

    fn wait(&self, what: &str, holds: impl Fn() -> Result<bool>) -> Result<()> {
        let started = Instant::now();
        loop {
            let result = holds();
            if matches!(result, Ok(true)) {
                return Ok(());
            }
            if started.elapsed() > DEADLINE {
                let status = &self.host.resource()?["status"];
                bail!("timed out waiting until {what}: {result:?}; status: {status}");
            }
            std::thread::sleep(Duration::from_millis(250));
        }
    }
}
