//! The steps of an upgrade test, from an earlier release to the working tree, the same on Kubernetes and under `quorate up`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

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

/// The steps of an upgrade. The resource was created by the release, and pins its image.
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

impl Upgrade<'_> {
    /// Runs all steps. `run_under_load` runs one of them under client load.
    ///
    /// # Errors
    /// When a step does not end as it should, or a member lost its volume or its identity.
    pub fn run(
        &self,
        run_under_load: impl Fn(&str, &dyn Fn() -> Result<()>) -> Result<()>,
    ) -> Result<()> {
        let before = self.volumes()?;
        run_under_load("the new operator manages the old image", &|| {
            self.manage_pinned()
        })?;
        run_under_load("a canary is rolled back", &|| self.roll_back_canary())?;
        run_under_load("the upgrade completes", &|| self.complete())?;
        // Replication would hide a member that could not open its data and was replaced.
        let after = self.volumes()?;
        ensure!(
            before == after,
            "volumes changed from {before:?} to {after:?}"
        );
        Ok(())
    }

    fn volumes(&self) -> Result<BTreeSet<String>> {
        Ok(self.host.claims()?.iter().map(identity).collect())
    }

    /// The operator rolls out a change of settings, and replaces a deleted pod, all with the old image.
    fn manage_pinned(&self) -> Result<()> {
        let before = self.pod_uids()?;
        self.host
            .patch(&json!({ "logging": { "filter": "info,h2=warn" } }))?;
        self.wait("every pod has the new settings", || {
            let now = self.pod_uids()?;
            let is_new = |(name, uid)| now.get(name).is_some_and(|now| now != uid);
            Ok(before.iter().all(is_new) && self.is_ready()?)
        })?;
        let (name, uid) = self
            .pod_uids()?
            .pop_first()
            .context("the resource has no pods")?;
        self.host.delete_pod(&name)?;
        self.wait("the deleted pod is back", || {
            let is_new = self.pod_uids()?.get(&name).is_some_and(|now| *now != uid);
            Ok(is_new && self.serving(self.old_image)? == self.members && self.is_ready()?)
        })
    }

    /// One member runs the new image and writes to its volume; then the old image must open that volume again.
    fn roll_back_canary(&self) -> Result<()> {
        let steps = json!([{ "members": 1, "pause": true }]);
        let spec = json!({ "image": self.new_image, "rollout": { "steps": steps } });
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
        self.host.rollout("promote")?;
        self.wait("every member runs the new image", || {
            Ok(self.serving(self.new_image)? == self.members && self.is_ready()?)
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

    fn is_ready(&self) -> Result<bool> {
        let resource = self.host.resource()?;
        Ok(condition(&resource, "Ready").is_some_and(|(status, ..)| status == "True"))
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

    fn pod_uids(&self) -> Result<BTreeMap<String, String>> {
        let text = |pod: &Value, field| pod["metadata"][field].as_str().map(str::to_owned);
        let pods = self.host.pods()?;
        let uids = pods
            .iter()
            .map(|pod| text(pod, "name").zip(text(pod, "uid")));
        let uids: BTreeMap<_, _> = uids.flatten().collect();
        ensure!(!uids.is_empty(), "there is no pod");
        Ok(uids)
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
