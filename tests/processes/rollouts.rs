//! Tests canary rollouts: bad builds are rolled back automatically, and a good one serves real traffic before it is promoted.

use std::sync::MutexGuard;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::raft_cluster::ClientOptions;
use quorate_testkit::raft_cluster::canary::{BAD, Canary, CanaryHost, GOOD, KillPoint, image};
use quorate_testkit::{Expect, Load, Up, Workload, cache, commit_log, rate_limiter};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::raft_cluster::variant;
use crate::shell::run_shell;
use crate::test_lock::{lock_machine, quorate};

const NAME: &str = "demo";
const DEADLINE: Duration = Duration::from_secs(180);
/// The clients' pause between operations: these tests take minutes.
const CLIENT_PAUSE: Duration = Duration::from_millis(10);

#[test]
#[ignore = "a quarter of an hour: make soak PART=upgrades/rollouts"]
fn each_bad_build_is_rolled_back_whenever_the_operator_is_killed() -> Result<()> {
    let mut kill_points = KillPoint::ALL.into_iter();
    kill_points.try_for_each(|kills| try_builds(&BAD, kills))
}

fn try_builds(bad: &[(&str, &str)], kills: KillPoint) -> Result<()> {
    let builds = bad.iter().map(|(build, _)| *build).chain([GOOD]);
    let mut fixture = RolloutFixture::start("RaftCluster", &json!({ "members": 3 }), builds)?;
    let load = fixture.load(ClientOptions {
        pause: 2 * CLIENT_PAUSE,
        ..ClientOptions::default()
    })?;
    load.measure_fault("all builds", Expect::Service, || {
        let (host, load) = (&mut fixture, &load);
        for bad in bad {
            Canary {
                host,
                load,
                kill_at: kills,
            }
            .expect_rollback(*bad)?;
            ensure!(
                !host.is_feature_level_raised()?,
                "{bad:?} raised the feature level, which prevents a rollback"
            );
        }
        Canary {
            host,
            load,
            kill_at: kills,
        }
        .expect_promotion()?;
        host.up.wait("a higher feature level", DEADLINE, || {
            host.is_feature_level_raised()
        })
    })?;
    fixture.verify(load)
}

/// The first upgraded member is a non-voter here, and returns as a replica, which receives no requests.
#[test]
#[ignore = "make soak PART=upgrades/rollouts"]
fn a_cache_canary_receives_traffic() -> Result<()> {
    let spec = json!({
        "mode": "Cluster", "shards": 2, "replicas": 2, "memory": "64Mi",
    });
    let clients = cache::Clients {
        pause: CLIENT_PAUSE,
        ..cache::Clients::default()
    };
    promote_then_roll_back(RolloutFixture::start("Cache", &spec, ["broken"])?, clients)
}

/// The canary restarts without leading any partition.
#[test]
#[ignore = "make soak PART=upgrades/rollouts"]
fn a_commit_log_canary_receives_traffic() -> Result<()> {
    let fixture = RolloutFixture::start("CommitLog", &json!({ "brokers": 3 }), ["broken"])?;
    // After these eight partitions, the last broker is next in turn to lead the load's partition.
    let broker = fixture.up.members()?.first().context("no broker")?.address;
    let others = format!("for topic in a b; do echo x | kcat -b {broker} -P -t $topic; done");
    run_shell(fixture.folder.path(), &[&others])?;
    promote_then_roll_back(
        fixture,
        commit_log::Numbers {
            pause: CLIENT_PAUSE,
            ..commit_log::Numbers::default()
        },
    )
}

#[test]
#[ignore = "make soak PART=upgrades/rollouts"]
fn a_rate_limiter_canary_receives_traffic() -> Result<()> {
    let fixture = RolloutFixture::start("RateLimiter", &rate_limiter::spec(), ["broken"])?;
    promote_then_roll_back(
        fixture,
        rate_limiter::RateLimitWorkload {
            pause: CLIENT_PAUSE,
            faults: 1,
        },
    )
}

/// A good revision serves enough requests to pass analysis and is promoted. One that does not start is rolled back.
fn promote_then_roll_back(mut fixture: RolloutFixture, clients: impl Workload) -> Result<()> {
    let load = fixture.load(clients)?;
    let rollout = json!({ "steps": [{ "members": 1, "analyseSeconds": 15, "pause": true }] });
    load.measure_fault("upgraded by steps", Expect::Service, || {
        fixture.patch(
            &json!({ "image": image(GOOD), "rollout": rollout, "slo": { "latency": "95%" } }),
        )?;
        let message = fixture.wait_halted()?;
        ensure!(message.starts_with("the step is complete"), "{message}");
        let target = format!("{}/{NAME}", fixture.kind);
        fixture.up.run(&["rollout", "promote", &target])?;
        fixture.up.wait_ready(&fixture.kind, NAME, DEADLINE)
    })?;
    load.measure_fault("a broken build, and back", Expect::Service, || {
        fixture.patch(&json!({ "image": image("broken") }))?;
        println!("{}", fixture.wait_halted()?);
        fixture.up.wait("no pod has it", DEADLINE, || {
            Ok(!fixture.pods()?.to_string().contains(&image("broken")))
        })?;
        fixture.patch(&json!({ "image": image(GOOD) }))
    })?;
    fixture.verify(load)
}

/// A running resource and its manifest.
struct RolloutFixture {
    up: Up,
    /// The kind's name on the command line.
    kind: String,
    manifest: Value,
    file: String,
    folder: TempDir,
    _lock: MutexGuard<'static, ()>,
}

impl RolloutFixture {
    /// Starts with an image for each of these builds. Any other image is the shipped build.
    fn start<'b>(
        kind: &str,
        spec: &Value,
        builds: impl IntoIterator<Item = &'b str>,
    ) -> Result<Self> {
        let (lock, folder) = (lock_machine(), tempfile::tempdir()?);
        let manifest = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": NAME }, "spec": spec });
        let file = folder.path().join("resource.yaml").display().to_string();
        std::fs::write(&file, manifest.to_string())?;
        let entry = |build| format!("--image={}={}", image(build), variant(build).display());
        let images: Vec<_> = builds.into_iter().map(entry).collect();
        let mut arguments = vec!["-f", &file];
        arguments.extend(images.iter().map(String::as_str));
        let up = Up::start(&quorate(), &folder.path().join("state"), &arguments)?;
        let kind = kind.to_ascii_lowercase();
        up.wait_ready(&kind, NAME, DEADLINE)?;
        Ok(Self {
            up,
            kind,
            manifest,
            file,
            folder,
            _lock: lock,
        })
    }

    fn load(&self, clients: impl Workload) -> Result<Load> {
        Load::start(&self.kind, self.up.endpoints(&self.kind, NAME)?, clients)
    }

    fn verify(&self, load: Load) -> Result<()> {
        self.up.wait_ready(&self.kind, NAME, DEADLINE)?;
        load.finish(&self.up.endpoints(&self.kind, NAME)?)
    }

    /// Waits until the rollout is paused or rolled back, and returns its message.
    fn wait_halted(&self) -> Result<String> {
        let mut message = None;
        self.up
            .wait("the rollout is paused or rolled back", DEADLINE, || {
                let status = &self.resource()?["status"];
                let words = status["rollout"]["progress"]["message"].as_str();
                message = Some(words.with_context(|| status.to_string())?.to_owned());
                Ok(true)
            })?;
        message.context("no rollout message")
    }

    /// Whether a member reports a feature level above that of the shipped build.
    fn is_feature_level_raised(&self) -> Result<bool> {
        let address = self.up.members()?.first().context("no member")?.address;
        let command = format!("curl -fsS http://{address}:7073/status");
        let status: Value = serde_json::from_str(&run_shell(self.folder.path(), &[&command])?)?;
        Ok(status["groups"][0]["featureLevel"].as_u64() > Some(3))
    }
}

impl CanaryHost for RolloutFixture {
    fn resource(&self) -> Result<Value> {
        self.up.get(&self.kind, NAME)
    }

    fn pods(&self) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.up.run(&["get", "pods", "-o", "json"])?,
        )?)
    }

    fn patch(&mut self, spec: &Value) -> Result<()> {
        for (field, value) in spec.as_object().into_iter().flatten() {
            self.manifest["spec"][field] = value.clone();
        }
        std::fs::write(&self.file, self.manifest.to_string())?;
        self.up.run(&["apply", "-f", &self.file]).map(drop)
    }

    fn kill_operator(&mut self) -> Result<()> {
        self.up.stop(Signal::KILL, DEADLINE)?;
        self.up.start_again()?;
        self.up.wait("another answers", DEADLINE, || {
            self.resource().map(|_| true)
        })
    }
}
