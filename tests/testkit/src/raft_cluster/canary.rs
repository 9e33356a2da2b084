//! A canary rollout test of a RaftCluster, on Kubernetes and under `quorate up`: bad builds are rolled back and a good one is
//! promoted, while the operator is killed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::{Load, condition};

/// Only catches hangs. The operator itself waits a minute for a pod that does not start.
const DEADLINE: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The working build, as `cargo xtask variants` names it.
pub const GOOD: &str = "next";

/// The faulty builds, each with text that the rollback message must contain.
pub const BAD: [(&str, &str); 5] = [
    ("errs", "requests fail"),
    ("slow", "requests take"),
    ("leaks", "MiB of memory"),
    ("broken", "CrashLoopBackOff"),
    ("never-ready", "ready"),
];

/// The image of a build.
#[must_use]
pub fn image(build: &str) -> String {
    format!("quorate.local/quorate:{build}")
}

/// A resource on a host that has the images.
pub trait CanaryHost {
    /// The resource as it is now.
    fn resource(&self) -> Result<Value>;

    /// Its pods, as a list.
    fn pods(&self) -> Result<Value>;

    /// Sets these fields of its spec.
    fn patch(&mut self, spec: &Value) -> Result<()>;

    /// Kills the operator with SIGKILL. It is then restarted.
    fn kill_operator(&mut self) -> Result<()>;
}

/// When the operator is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KillPoint {
    /// A pod has the build.
    Started,
    /// The canary is being analysed, or was seen to be unhealthy.
    Analysed,
    /// The verdict is recorded in the status.
    Decided,
}

impl KillPoint {
    /// One for each of the soak's runs.
    pub const ALL: [Self; 3] = [Self::Started, Self::Analysed, Self::Decided];

    fn of(progress: &Value) -> Self {
        let progress_fields = ["baseline", "analysisRun", "unhealthySince"];
        if progress["phase"] == "RolledBack" || progress["step"] == 1 {
            Self::Decided
        } else if progress_fields
            .iter()
            .any(|field| !progress[field].is_null())
        {
            Self::Analysed
        } else {
            Self::Started
        }
    }
}

/// Rolls builds out to a resource under client load.
pub struct Canary<'a> {
    /// The host of the resource.
    pub host: &'a mut dyn CanaryHost,
    /// Its clients.
    pub load: &'a Load,
    /// When the operator is killed, once for each build.
    pub kill_at: KillPoint,
}

impl Canary<'_> {
    /// Rolls out a faulty build and expects an automatic rollback.
    ///
    /// # Errors
    /// The build stays, reaches a second pod, or is rolled back for another reason.
    pub fn expect_rollback(&mut self, (build, why): (&str, &str)) -> Result<()> {
        let (resource, pods) = self.follow(build, "1.3.0", |resource, pods| {
            let is_reported =
                condition(resource, "Degraded").is_some_and(|it| it.1 == "RolledBack");
            let stable = &resource["status"]["stable"]["image"];
            let is_whole = resource["spec"]["members"] == pods.len();
            is_reported
                && is_whole
                && pods
                    .iter()
                    .all(|pod| image_of(pod) == stable && is_ready(pod))
        })?;
        ensure!(pods == 1, "{pods} pods had {build}");
        let message = progress(&resource)["message"]
            .as_str()
            .context("the rollout status has no message")?;
        println!("{build}: {message}");
        ensure!(
            message.contains(why),
            "{build} was rolled back for another reason: {message}"
        );
        Ok(())
    }

    /// Rolls out the working build and expects an automatic promotion.
    ///
    /// # Errors
    /// The build does not reach all members.
    pub fn expect_promotion(&mut self) -> Result<()> {
        let (resource, _) = self.follow(GOOD, "1.2.0", |resource, _| {
            let is_ready = condition(resource, "Ready").is_some_and(|it| it.0 == "True");
            is_ready || progress(resource)["phase"] == "RolledBack"
        })?;
        let status = &resource["status"];
        ensure!(status["stable"]["image"] == image(GOOD), "{status}");
        Ok(())
    }

    /// Starts a rollout and watches it until `is_over`. Returns the final resource and the number of pods that ran the build.
    fn follow(
        &mut self,
        build: &str,
        version: &str,
        is_over: impl Fn(&Value, &[Value]) -> bool,
    ) -> Result<(Value, usize)> {
        let image = image(build);
        self.host.patch(&json!({
            "image": image, "version": version,
            "resources": { "limits": { "memory": "512Mi" } },
            "rollout": { "steps": [{ "members": 1, "analyseSeconds": 20 }] },
            // Loose objectives: members and clients may share very few cores.
            "slo": { "availability": "98%", "latency": "95%" },
        }))?;
        let started = Instant::now();
        let (mut had_it, mut begun, mut kills) = (BTreeSet::new(), None, Some(self.kill_at));
        loop {
            std::thread::sleep(POLL_INTERVAL);
            let (pods, resource) = (self.host.pods()?, self.host.resource()?);
            let (pods, progress) = (
                pods["items"]
                    .as_array()
                    .context("the pod list has no items")?,
                progress(&resource),
            );
            let is_progressing = started.elapsed() < DEADLINE && progress["phase"] != "Paused";
            ensure!(
                is_progressing,
                "the rollout of {build} did not finish: {}",
                resource["status"]
            );
            let have_it = pods.iter().filter(|pod| *image_of(pod) == image);
            had_it.extend(have_it.map(|pod| pod["metadata"]["uid"].to_string()));
            if had_it.is_empty() {
                continue;
            }
            let begun = *begun.get_or_insert(self.load.now());
            let stay = pods
                .iter()
                .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
            let away = resource["spec"]["members"]
                .as_u64()
                .context("the spec has no member count")?
                - stay.count() as u64;
            ensure!(away <= 1, "{build}: {away} members are down at once");
            if kills.take_if(|at| KillPoint::of(progress) >= *at).is_some() {
                self.host.kill_operator()?;
            } else if kills.is_none() && is_over(&resource, pods) {
                let what = format!(
                    "{build} from its first pod on, operator killed when {:?}",
                    self.kill_at
                );
                self.load.report(&what, begun);
                return Ok((resource, had_it.len()));
            }
        }
    }
}

fn progress(resource: &Value) -> &Value {
    &resource["status"]["rollout"]["progress"]
}

fn image_of(pod: &Value) -> &Value {
    &pod["spec"]["containers"][0]["image"]
}

fn is_ready(pod: &Value) -> bool {
    pod["status"]["containerStatuses"][0]["ready"] == true
}
