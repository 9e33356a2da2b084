//! Kubernetes tests of rolling upgrades: to a good image, to three broken images, and to a missing image.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::Instant;

use anyhow::{Result, ensure};
use quorate_testkit::Load;
use quorate_testkit::raft_cluster::canary::{self, KillPoint};
use serde_json::json;
use tempfile::TempDir;

use crate::analyses::analyse_builds;
use crate::cluster::{self, Cluster};
use crate::install::{Tier, delete_with_data};
use crate::raft_fixture::{RaftFixture, kill_operators};

const NEXT: &str = "quorate.local/quorate:next";

/// An image whose upgrade must fail.
struct BadImage {
    image: &'static str,
    /// The fault that the image's build simulates. `None` if the image does not exist.
    fault: Option<&'static str>,
    version: Option<&'static str>,
    /// A fragment of the expected status message.
    why: &'static str,
}

/// The first two are detected at once, and the others after the startup timeout of a new pod.
const BAD: [BadImage; 4] = [
    BadImage {
        image: "quorate.local/missing:1",
        fault: None,
        version: None,
        why: "ImagePull",
    },
    BadImage {
        image: "quorate.local/crashes:1",
        fault: Some("crashes"),
        version: Some("1.3.0"),
        why: "CrashLoopBackOff",
    },
    BadImage {
        image: "quorate.local/never-ready:1",
        fault: Some("never-ready"),
        version: Some("1.3.0"),
        why: "does not become ready",
    },
    BadImage {
        image: "quorate.local/cannot-join:1",
        fault: Some("cannot-join"),
        version: Some("1.3.0"),
        why: "no leader among its peers",
    },
];

/// Records every pod with a watch. A final list would miss pods that were created and deleted.
struct Watch {
    child: Child,
    seen: PathBuf,
    _folder: TempDir,
}

impl Watch {
    fn start(demo: &RaftFixture) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let seen = folder.path().join("seen");
        let selector = demo.selector();
        let line = "jsonpath={.metadata.uid} {.spec.containers[0].image}{\"\\n\"}";
        let watch = ["get", "pods", "-l", &selector, "--watch", "-o", line];
        Ok(Self {
            child: demo.cluster.spawn(&watch, &seen)?,
            seen,
            _folder: folder,
        })
    }

    /// The UIDs of the pods that had this image.
    fn of_image(&self, image: &str) -> Result<BTreeSet<String>> {
        let seen = std::fs::read_to_string(&self.seen)?;
        let pods = seen.lines().filter_map(|line| line.split_once(' '));
        let found = pods.filter(|(_, its)| *its == image);
        Ok(found.map(|(uid, _)| uid.to_owned()).collect())
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // This fails only if it has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Uses its own resource, so that other scenarios can run in parallel.
pub fn run_upgrades(cluster: &Cluster, tier: Tier) -> Result<()> {
    load_build(canary::GOOD)?;
    with_new_cluster(cluster, |rolled, load| {
        upgrade_while_killing_operators(rolled, load, tier)?;
        if tier == Tier::Fast {
            return Ok(());
        }
        for bad in &BAD {
            a_bad_image_stops_at_one(rolled, load, bad, tier)?;
        }
        bad_builds_are_rolled_back(rolled, load)
    })
}

/// Runs `act` on a new resource under load, then checks the clients' history and deletes the resource.
pub fn with_new_cluster(
    cluster: &Cluster,
    act: impl FnOnce(&RaftFixture, &Load) -> Result<()>,
) -> Result<()> {
    let retention = json!({ "whenScaled": "Delete", "whenDeleted": "Delete" });
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "rolled" },
        "spec": { "members": 3, "storage": { "retention": retention } },
    }))?;
    let rolled = RaftFixture::new(cluster.clone(), "rolled");
    rolled.wait_ready()?;
    let load = rolled.load()?;
    act(&rolled, &load)?;
    load.finish(&rolled.endpoints()?)?;
    delete_with_data(cluster, "raftcluster", rolled.name)
}

fn upgrade_while_killing_operators(demo: &RaftFixture, load: &Load, tier: Tier) -> Result<()> {
    let started = Instant::now();
    demo.measure_fault(
        load,
        &format!("upgraded, {} operator kills", tier.kills()),
        || {
            demo.patch(&json!({ "image": NEXT, "version": "1.2.0" }))?;
            kill_operators(demo, tier.kills())?;
            demo.wait_ready()?;
            println!("upgraded in {:.1} s", started.elapsed().as_secs_f64());
            Ok(())
        },
    )?;
    ensure!(demo.resource()?["status"]["currentVersion"] == "1.2.0");
    Ok(())
}

/// With `rollback: Never`, the upgrade stops at one member, which recovers when the image is reverted.
fn a_bad_image_stops_at_one(
    demo: &RaftFixture,
    load: &Load,
    bad: &BadImage,
    tier: Tier,
) -> Result<()> {
    if let Some(fault) = bad.fault {
        load_image(bad.image, "broken", fault, &["--alone"])?;
    }
    let fault = format!("{} and back", bad.image);
    let watch = Watch::start(demo)?;
    demo.measure_fault(load, &fault, || {
        let rollout = json!({ "rollback": "Never" });
        demo.patch(&json!({ "image": bad.image, "version": bad.version, "rollout": rollout }))?;
        if bad.fault == Some("crashes") {
            kill_operators(demo, tier.kills())?;
        }
        println!("{}", demo.wait_degraded("UpgradeStopped", bad.why)?);
        let table = demo.cluster.kubectl(&["get", "raftcluster", demo.name])?;
        ensure!(table.contains("UpgradeStopped"), "{table}");
        let filter = "--field-selector=reason=UpgradeStopped";
        let events = demo.cluster.kubectl(&["get", "events", filter])?;
        ensure!(events.contains("the upgrade stopped at"), "{events}");
        ensure!(watch.of_image(bad.image)?.len() == 1);
        demo.patch(&json!({ "image": NEXT, "version": "1.2.0", "rollout": null }))?;
        demo.wait_ready()
    })?;
    let good = watch.of_image(NEXT)?;
    for member in demo.members()?.values() {
        ensure!(good.contains(&member.uid), "not seen: {member:?}");
    }
    let ran = watch.of_image(bad.image)?;
    ensure!(ran.len() == 1, "{ran:?} had {}", bad.image);
    Ok(())
}

/// The rollback is automatic, and survives operators being killed.
fn bad_builds_are_rolled_back(demo: &RaftFixture, load: &Load) -> Result<()> {
    let builds = 2;
    analyse_builds(demo, load, KillPoint::Analysed, builds, |tried| {
        canary::BAD[..builds].iter().try_for_each(|bad| {
            load_build(bad.0)?;
            tried.expect_rollback(*bad)
        })
    })
}

/// Loads an image with only one build from `cargo xtask variants`. A full image would occupy a busy machine for 30 s, and
/// make other scenarios miss their deadlines.
pub fn load_build(build: &str) -> Result<()> {
    load_image(&canary::image(build), build, build, &["--alone"])
}

/// Like [`load_build`], with all other binaries too.
pub fn load_release(build: &str) -> Result<()> {
    load_image(&canary::image(build), build, build, &[])
}

/// Loads an image with another build of the member.
fn load_image(name: &str, variant: &str, fault: &str, more: &[&str]) -> Result<()> {
    let variants = Path::new(env!("CARGO_BIN_EXE_quorate-xtask")).with_file_name("variants");
    let binary = variants.join(variant).join("quorate-raft-cluster");
    let binary = format!("quorate-raft-cluster={}", binary.display());
    let fault = format!("--env=BROKEN_BUILD={fault}");
    cluster::load_image(&[&["--tag", name, "--bin", &binary, &fault], more].concat())
}
