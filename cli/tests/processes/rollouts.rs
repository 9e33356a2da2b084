//! Tests canary rollouts: bad builds are rolled back automatically, and a good one serves real traffic before it is promoted.

use std::sync::MutexGuard;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_world::raft_cluster::ClientOptions;
use quorate_world::raft_cluster::canary::{BAD, Canary, CanaryHost, GOOD, KillPoint, image};
use quorate_world::{Expect, Load, Up, Workload, cache, commit_log, rate_limiter};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::paste::paste;
use crate::raft_cluster::variant;
use crate::turn::{quorate, turn};

const NAME: &str = "demo";
const DEADLINE: Duration = Duration::from_secs(180);
/// The clients' pause between operations: these tests take minutes.
const REST: Duration = Duration::from_millis(10);

#[test]
fn builds_that_serve_badly_are_taken_back_and_a_good_one_goes_through() -> Result<()> {
    // The next test tries every bad build.
    builds_are_tried(&BAD[..1], KillPoint::Analysed)
}

#[test]
#[ignore = "a quarter of an hour: make soak PART=rollouts"]
fn each_bad_build_is_taken_back_whenever_the_operator_is_killed() -> Result<()> {
    let mut moments = KillPoint::ALL.into_iter();
    moments.try_for_each(|kills| builds_are_tried(&BAD, kills))
}

fn builds_are_tried(bad: &[(&str, &str)], kills: KillPoint) -> Result<()> {
    let builds = bad.iter().map(|(build, _)| *build).chain([GOOD]);
    let mut rolled = Rolled::start("RaftCluster", &json!({ "members": 3 }), builds)?;
    let load = rolled.load(ClientOptions {
        pause: 2 * REST,
        ..ClientOptions::default()
    })?;
    load.window("all builds", Expect::Service, || {
        let (site, load) = (&mut rolled, &load);
        for bad in bad {
            Canary {
                host: site,
                load,
                kill_at: kills,
            }
            .expect_rollback(*bad)?;
            ensure!(
                !site.was_raised()?,
                "{bad:?} raised the feature level, which prevents a rollback"
            );
        }
        Canary {
            host: site,
            load,
            kill_at: kills,
        }
        .expect_promotion()?;
        site.up
            .wait("a higher feature level", DEADLINE, || site.was_raised())
    })?;
    rolled.judge(load)
}

/// The first upgraded member is a non-voter here, and returns as a replica, which receives no requests.
#[test]
#[ignore = "make soak PART=rollouts"]
fn a_canary_has_its_share_of_a_cache() -> Result<()> {
    let spec = json!({
        "mode": "Cluster", "shards": 2, "replicas": 2, "memory": "64Mi", "replication": { "acknowledge": "Replica" },
    });
    let clients = cache::Clients {
        pause: REST,
        ..cache::Clients::default()
    };
    is_used_and_taken_back(Rolled::start("Cache", &spec, ["broken"])?, clients)
}

/// The canary restarts without leading any partition.
#[test]
#[ignore = "make soak PART=rollouts"]
fn a_canary_has_its_share_of_a_commit_log() -> Result<()> {
    let rolled = Rolled::start("CommitLog", &json!({ "brokers": 3 }), ["broken"])?;
    // After these eight partitions, the last broker is next in turn to lead the load's partition.
    let broker = rolled.up.members()?.first().context("a broker")?.address;
    let others = format!("for topic in a b; do echo x | kcat -b {broker} -P -t $topic; done");
    paste(rolled.folder.path(), &[&others])?;
    is_used_and_taken_back(
        rolled,
        commit_log::Numbers {
            pause: REST,
            ..commit_log::Numbers::default()
        },
    )
}

#[test]
#[ignore = "make soak PART=rollouts"]
fn a_canary_has_its_share_of_a_rate_limiter() -> Result<()> {
    let rolled = Rolled::start("RateLimiter", &rate_limiter::spec(), ["broken"])?;
    is_used_and_taken_back(
        rolled,
        rate_limiter::RateLimitWorkload {
            pause: REST,
            faults: 1,
        },
    )
}

/// A good revision serves enough requests to pass analysis and is promoted. One that does not start is rolled back.
fn is_used_and_taken_back(mut rolled: Rolled, clients: impl Workload) -> Result<()> {
    let load = rolled.load(clients)?;
    let rollout = json!({ "steps": [{ "members": 1, "analyseSeconds": 15, "pause": true }] });
    load.window("upgraded by steps", Expect::Service, || {
        rolled.patch(
            &json!({ "image": image(GOOD), "rollout": rollout, "slo": { "latency": "95%" } }),
        )?;
        let told = rolled.wait_asks()?;
        ensure!(told.starts_with("the step is complete"), "{told}");
        let target = format!("{}/{NAME}", rolled.kind);
        rolled.up.run(&["rollout", "promote", &target])?;
        rolled.up.wait_ready(&rolled.kind, NAME, DEADLINE)
    })?;
    load.window("a broken build, and back", Expect::Service, || {
        rolled.patch(&json!({ "image": image("broken") }))?;
        println!("{}", rolled.wait_asks()?);
        rolled.up.wait("no pod has it", DEADLINE, || {
            Ok(!rolled.pods()?.to_string().contains(&image("broken")))
        })?;
        rolled.patch(&json!({ "image": image(GOOD) }))
    })?;
    rolled.judge(load)
}

/// A running resource and its manifest.
struct Rolled {
    up: Up,
    /// The kind's name on the command line.
    kind: String,
    asked: Value,
    file: String,
    folder: TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Rolled {
    /// Starts with an image for each of these builds. Any other image is the shipped build.
    fn start<'b>(
        kind: &str,
        spec: &Value,
        builds: impl IntoIterator<Item = &'b str>,
    ) -> Result<Self> {
        let (turn, folder) = (turn(), tempfile::tempdir()?);
        let asked = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": NAME }, "spec": spec });
        let file = folder.path().join("resource.yaml").display().to_string();
        std::fs::write(&file, asked.to_string())?;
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
            asked,
            file,
            folder,
            _turn: turn,
        })
    }

    fn load(&self, clients: impl Workload) -> Result<Load> {
        Load::start(&self.kind, self.up.endpoints(&self.kind, NAME)?, clients)
    }

    fn judge(&self, load: Load) -> Result<()> {
        self.up.wait_ready(&self.kind, NAME, DEADLINE)?;
        load.finish(&self.up.endpoints(&self.kind, NAME)?)
    }

    /// Waits until the rollout is paused or rolled back, and returns its message.
    fn wait_asks(&self) -> Result<String> {
        let mut told = None;
        self.up.wait("it is paused or rolled back", DEADLINE, || {
            let status = &self.resource()?["status"];
            let words = status["rollout"]["progress"]["message"].as_str();
            told = Some(words.with_context(|| status.to_string())?.to_owned());
            Ok(true)
        })?;
        told.context("why")
    }

    /// Whether a member reports a feature level above that of the shipped build.
    fn was_raised(&self) -> Result<bool> {
        let address = self.up.members()?.first().context("a member")?.address;
        let ask = format!("curl -fsS http://{address}:7073/status");
        let status: Value = serde_json::from_str(&paste(self.folder.path(), &[&ask])?)?;
        Ok(status["groups"][0]["featureLevel"].as_u64() > Some(1))
    }
}

impl CanaryHost for Rolled {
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
            self.asked["spec"][field] = value.clone();
        }
        std::fs::write(&self.file, self.asked.to_string())?;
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
