//! RaftCluster scenarios on Kubernetes under continuous load: scaling, upgrades, volumes, drift and operator failures.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_testkit::{Credentials, Load, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::certificates::rotate_ca_under_load;
use crate::cluster::{Cluster, load_image, skipped, wait};
use crate::credentials::CA_FILE;
use crate::drain::wait_until_spread;
use crate::drift::check_drift_is_reverted;
use crate::install::{Tier, path};
use crate::misconfiguration::check_mistakes_are_reported;
use crate::monitoring::wait_for_prometheus_rule;
use crate::node_faults::{FaultTarget, Inject};
use crate::pods::Member;
use crate::raft_fixture::{
    RaftFixture, kill_operators, leading_operator, lease_holder, metrics, process_of,
};
use crate::stages::{in_parallel, stage};
use crate::upgrades::run_upgrades;
use crate::volumes::{lose_volume_while_killing_operators, volumes_grow};

/// The namespace of these resources.
pub const NAMESPACE: &str = "raftcluster";
const KEYS: usize = 1000;

/// The example resource and its clients.
pub struct RaftCluster {
    pub demo: RaftFixture,
    pub load: Load,
}

impl RaftCluster {
    /// Creates the example, checks that it serves, and starts the clients.
    pub fn start(cluster: &Cluster) -> Result<Self> {
        let demo = RaftFixture::new(cluster.create_namespace(NAMESPACE)?, "demo");
        the_example_serves(&demo)?;
        strangers_are_refused(&demo)?;
        a_pod_reads_by_dns_name(&demo)?;
        let load = demo.load()?;
        Ok(Self { demo, load })
    }

    /// Deletes the leader's pod, and returns the longest time without writes.
    pub fn delete_leader(&self) -> Result<Duration> {
        let demo = &self.demo;
        let leader = demo.leader()?;
        let fault = "the leader's pod deleted";
        let without = demo.measure_fault(&self.load, fault, || demo.replace(&leader))?;
        demo.wait_ready()?;
        Ok(without)
    }

    /// Stops the clients and checks their history. The resource keeps running.
    pub fn verify(self) -> Result<RaftFixture> {
        self.demo.wait_ready()?;
        self.load.finish(&self.demo.endpoints()?)?;
        Ok(self.demo)
    }
}

impl FaultTarget for RaftCluster {
    fn cluster(&self) -> &Cluster {
        &self.demo.cluster
    }

    fn pods(&self) -> Result<BTreeMap<String, Member>> {
        self.demo.members()
    }

    fn identities(&self) -> Result<BTreeMap<String, String>> {
        self.demo.identities()
    }

    fn leader_pod(&self) -> Result<Option<String>> {
        self.demo.leader().map(Some)
    }

    fn wait_ready(&self) -> Result<()> {
        self.demo.wait_ready()
    }

    fn measure_fault(&self, fault: &str, inject: Inject<'_>) -> Result<Duration> {
        self.demo.measure_fault(&self.load, fault, inject)
    }

    fn program(&self) -> Option<&'static str> {
        Some("quorate-raft-cluster")
    }

    /// An election would happen only after the leader fell silent. It can see its successor only if it transferred leadership.
    fn stopped_gracefully(&self, log: &str) -> bool {
        let handed_over = log.split("leadership is handed over").nth(1);
        handed_over.is_some_and(|after| after.contains("role=Follower"))
    }

    fn run_own_faults(&self, tier: Tier) -> Result<()> {
        let (demo, load) = (&self.demo, &self.load);
        stage("the leader is deleted", || self.delete_leader())?;
        in_parallel(vec![
            (
                "members and volumes",
                Box::new(|| {
                    scale_while_killing_operators(demo, load, tier)?;
                    if !skipped("volumes grow: not every class lets them") {
                        volumes_grow(demo, load, tier)?;
                    }
                    lose_volume_while_killing_operators(demo, load, tier)?;
                    if tier == Tier::Fast {
                        return Ok(());
                    }
                    // Not in parallel: a third group under load made operators lose their lease on two cores.
                    stage("certificates", || rotate_ca_under_load(&demo.cluster))
                }),
            ),
            ("images", Box::new(|| run_upgrades(&demo.cluster, tier))),
            (
                "mistakes",
                Box::new(|| check_mistakes_are_reported(&demo.cluster)),
            ),
        ])?;
        // These stages need a known leading operator and its counters, so no operator is killed during them.
        stage("scaled to three", || scaled_to_three(demo, load))?;
        // The scale-in may leave a majority on one node. Its move must not overlap the drift.
        if !skipped("the members are spread again") {
            demo.measure_fault(load, "spread after the scale-in", || {
                wait_until_spread(&demo.cluster)?;
                demo.wait_ready()
            })?;
        }
        stage("drift", || check_drift_is_reverted(demo, load))?;
        if skipped("rules for the Prometheus operator") {
            return Ok(());
        }
        wait_for_prometheus_rule(demo)
    }

    fn finish(self: Box<Self>) -> Result<()> {
        delete_and_check_claims_remain(&self.verify()?)
    }
}

/// The example manifest, with this resource's name and namespace.
fn example(demo: &RaftFixture) -> Result<Value> {
    let text = std::fs::read_to_string(path("examples/raft-cluster.yaml"))?;
    let mut example: Value = serde_saphyr::from_str(&text)?;
    example["metadata"]["name"] = json!(demo.name);
    example["metadata"]["namespace"] = json!(demo.cluster.namespace);
    Ok(example)
}

/// Runs in a namespace with the restricted pod security profile.
fn the_example_serves(demo: &RaftFixture) -> Result<()> {
    let applied = Instant::now();
    demo.cluster.apply(&example(demo)?)?;
    demo.wait_ready()?;
    println!(
        "Ready {:.1} s after it was applied",
        applied.elapsed().as_secs_f64()
    );
    let table = demo.cluster.kubectl(&["get", "raftclusters"])?;
    println!("{table}");
    let leader = demo.leader()?;
    for word in ["AsSpecified", "3", leader.as_str()] {
        ensure!(table.contains(word), "`kubectl get` does not show {word}");
    }
    let endpoints = demo.endpoints()?;
    ensure!(endpoints.len() == 3, "{endpoints:?}");
    let keys = |endpoint: &str| format!("{endpoint}/kv/bulk-[1-{KEYS}]");
    let codes = ["-o", "/dev/null", "-w", "%{http_code}\n"];
    let written = demo.curl(
        &keys(&endpoints[0]),
        &[&codes[..], &["-X", "PUT", "-d", "value"]].concat(),
    )?;
    ensure!(written.matches("201").count() == KEYS, "{written}");
    for endpoint in &endpoints {
        let read = demo.curl(&keys(endpoint), &codes)?;
        ensure!(read.matches("200").count() == KEYS, "{endpoint}: {read}");
    }
    Ok(())
}

/// The example has no security field, so this checks the defaults.
fn strangers_are_refused(demo: &RaftFixture) -> Result<()> {
    let status = |mut curl: Command| {
        curl.args(["--max-time", "60", "-o", "/dev/null", "-w", "%{http_code}"]);
        anyhow::Ok(String::from_utf8(curl.output()?.stdout)?)
    };
    let credentials = demo.credentials()?;
    let anonymous = Credentials {
        password: None,
        ..credentials.clone()
    };
    let endpoint = demo.endpoints()?.remove(0);
    let key = format!("{endpoint}/kv/bulk-1");
    ensure!(status(credentials.curl(&key))? == "200");
    ensure!(status(anonymous.curl(&key))? == "401");
    let plaintext = status(credentials.curl(&key.replace("https:", "http:")))?;
    ensure!(plaintext.starts_with(['0', '4']), "plaintext: {plaintext}");
    // The password does not open the admin port.
    let admin = format!("{}/admin/members", endpoint.replace(":7070", ":7072"));
    for url in [admin.replace("https:", "http:"), admin] {
        let code = status(credentials.curl(&url))?;
        ensure!(["000", "400", "403"].contains(&&*code), "{url}: {code}");
    }
    Ok(())
}

/// The image has curl as the member binary.
fn a_pod_reads_by_dns_name(demo: &RaftFixture) -> Result<()> {
    let image = "quorate.local/curl:1";
    let curl = "quorate-raft-cluster=/usr/bin/curl";
    load_image(&["--tag", image, "--alone", "--bin", curl])?;
    let command = format!(
        "quorate-raft-cluster -sS --max-time 10 --cacert {CA_FILE} --oauth2-bearer $(PASSWORD) \
         $(URL)/kv/bulk-1 https://$(HOST):2379/version"
    );
    let variables = [
        ("PASSWORD", "password"),
        ("URL", "http-uri"),
        ("HOST", "host"),
    ];
    let command = Vec::from_iter(command.split(' '));
    let pod = demo.client_pod("reader", image, &command, &variables)?;
    demo.cluster.apply(&pod)?;
    wait("a pod reads by DNS name", || {
        let logs = demo.cluster.kubectl(&["logs", "reader"])?;
        Ok((logs.starts_with("value") && logs.contains("etcdserver")).then_some(()))
    })
}

fn scale_while_killing_operators(demo: &RaftFixture, load: &Load, tier: Tier) -> Result<()> {
    let mut earlier = None;
    let sizes: &[_] = match tier {
        // `scaled_to_three` scales in afterwards.
        Tier::Fast => &[5],
        Tier::Soak => &[5, 3, 5],
    };
    for &members in sizes {
        let fault = format!("scaled to {members}, operators killed");
        demo.measure_fault(load, &fault, || {
            demo.scale(members)?;
            kill_operators(demo, tier.kills().max(1))?;
            demo.wait_ready()
        })?;
        // A removed member no longer serves, but its pod may linger.
        let identities = wait("only the wanted members remain", || {
            let identities = demo.identities()?;
            Ok((identities.len() == members as usize).then_some(identities))
        })?;
        if members == 5 {
            let newest = [&identities["demo-rcl-3"], &identities["demo-rcl-4"]].map(Clone::clone);
            if let Some(earlier) = earlier.replace(newest.clone()) {
                let is_new = newest.iter().all(|id| !earlier.contains(id));
                ensure!(is_new, "an identity was used twice: {earlier:?} {newest:?}");
            }
        }
    }
    Ok(())
}

fn scaled_to_three(demo: &RaftFixture, load: &Load) -> Result<()> {
    if !skipped("an operator is paused") {
        return pause_leading_operator(demo, load);
    }
    demo.measure_fault(load, "scaled to 3", || {
        demo.scale(3)?;
        demo.wait_ready()
    })?;
    Ok(())
}

/// The paused operator resumes after another has taken over, finds that it lost the lease, and returns to standby.
fn pause_leading_operator(demo: &RaftFixture, load: &Load) -> Result<()> {
    demo.measure_fault(load, "scaled to 3, the operator paused", || {
        let (paused, pid) = leading_operator(&demo.cluster)?;
        signal(pid, Signal::STOP)?;
        demo.scale(3)?;
        // Do not wait until the group is Ready: the kubelet kills a container that fails its probes for 20 s.
        wait("another operator leads", || {
            Ok((lease_holder(&demo.cluster)? != paused).then_some(()))
        })?;
        signal(pid, Signal::CONT)?;
        wait("the operator that was paused waits", || {
            let metrics = metrics(&demo.cluster, &paused)?;
            Ok(metrics
                .contains("quorate_operator_is_leader 0")
                .then_some(()))
        })?;
        demo.wait_ready()?;
        ensure!(lease_holder(&demo.cluster)? != paused, "{paused} leads");
        ensure!(process_of(&paused)? == Some(pid), "{paused} has ended");
        Ok(())
    })?;
    Ok(())
}

fn delete_and_check_claims_remain(demo: &RaftFixture) -> Result<()> {
    demo.cluster
        .kubectl(&["delete", "raftcluster", demo.name])?;
    let label = demo.selector();
    let all = [
        "statefulsets",
        "pods",
        "services",
        "configmaps",
        "serviceaccounts",
        "networkpolicies",
        "poddisruptionbudgets",
    ];
    wait("nothing is left but claims", || {
        let left = demo.cluster.items(&all, &label)?;
        Ok((left == json!([])).then_some(()))
    })?;
    let claims = demo.cluster.get(&["pvc", "-l", &label])?;
    let kept = claims["items"].as_array().map_or(0, Vec::len);
    ensure!(
        kept == 5,
        "the policy must keep the claims of all five ordinals: {kept}"
    );
    Ok(())
}
