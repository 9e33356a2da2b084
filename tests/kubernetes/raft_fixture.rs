//! Test fixture: a RaftCluster on Kubernetes, and helpers that inspect and kill the operator.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_testkit::raft_cluster::ClientOptions;
use quorate_testkit::{Credentials, Load, condition, is_soak, signal};
use rustix::process::Signal;
use serde_json::Value;

use crate::cluster::{Cluster, run, skipped, wait};
use crate::install::SYSTEM;
use crate::pods::process;
use crate::resource::Resource;

const PUT_ATTEMPTS: usize = 5;
const PUT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A RaftCluster.
pub struct RaftFixture(Resource);

impl Deref for RaftFixture {
    type Target = Resource;

    fn deref(&self) -> &Resource {
        &self.0
    }
}

impl RaftFixture {
    pub fn new(cluster: Cluster, name: &'static str) -> Self {
        Self(Resource {
            cluster,
            kind: "raftcluster",
            name,
        })
    }

    /// Waits until the resource is Degraded with this reason and a message that contains `fragment`. Returns the message.
    pub fn wait_degraded(&self, reason: &str, fragment: &str) -> Result<String> {
        let what = format!("{} is Degraded: {reason}, {fragment}", self.name);
        wait(&what, || {
            let resource = self.resource()?;
            let degraded = condition(&resource, "Degraded").context("no condition Degraded")?;
            let holds =
                (degraded.0, degraded.1) == ("True", reason) && degraded.2.contains(fragment);
            ensure!(holds, "{degraded:?}");
            Ok(Some(degraded.2.to_owned()))
        })
    }

    /// Starts clients: three times as many as needed, because those on a partitioned member block. Each is slow, because they
    /// share two cores with the cluster.
    pub fn load(&self) -> Result<Load> {
        let options = ClientOptions {
            // The fast tier runs them beside every other kind. 100 requests a second would take a quarter of two cores.
            clients: if is_soak() { 24 } else { 10 },
            pause: Duration::from_millis(if is_soak() { 20 } else { 300 }),
            ..ClientOptions::default()
        };
        let credentials = &self.credentials()?;
        if is_soak() {
            Load::start_as(self.name, self.endpoints()?, credentials, options)
        } else {
            Load::start_slow_as(self.name, self.endpoints()?, credentials, options)
        }
    }

    /// Waits until the status names a leader, and returns its pod.
    pub fn leader(&self) -> Result<String> {
        wait("a leader is known", || {
            Ok(self.resource()?["status"]["leader"]
                .as_str()
                .map(str::to_owned))
        })
    }

    pub fn stateful_set_name(&self) -> String {
        format!("{}-rcl", self.name)
    }

    /// The members' identities, by the pod's name.
    pub fn identities(&self) -> Result<BTreeMap<String, String>> {
        let resource = self.resource()?;
        let members = resource["status"]["members"].as_array();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let members = members.into_iter().flatten();
        Ok(members
            .map(|member| (text(&member["name"]), text(&member["incarnation"])))
            .collect())
    }
}

/// The pod of the leading operator.
pub fn lease_holder(cluster: &Cluster) -> Result<String> {
    let lease = cluster.within(SYSTEM).get(&["lease", "quorate-operator"])?;
    let holder = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
    ensure!(!holder.is_empty(), "the lease has no holder");
    Ok(holder.to_owned())
}

/// The pod and PID of the leading operator.
pub fn leading_operator(cluster: &Cluster) -> Result<(String, i32)> {
    wait("an operator leads", || {
        let holder = lease_holder(cluster)?;
        let found = process_of(&holder)?;
        Ok(found.map(|pid| (holder, pid)))
    })
}

/// The PID of an operator's pod.
pub fn process_of(operator: &str) -> Result<Option<i32>> {
    let program = "/usr/local/bin/quorate-operator";
    process(program, &format!("QUORATE_IDENTITY={operator}"))
}

/// An operator's metrics.
pub fn metrics(cluster: &Cluster, operator: &str) -> Result<String> {
    let path = format!("/api/v1/namespaces/quorate-system/pods/{operator}:8080/proxy/metrics");
    cluster.kubectl(&["get", "--raw", &path, "--request-timeout=3s"])
}

/// Kills the leading operator `times` times, each while the resource is not Ready. Its pod is deleted too, because the
/// kubelet backs off before it restarts a container, but starts a new pod at once.
pub fn kill_operators(demo: &RaftFixture, times: usize) -> Result<()> {
    if skipped("the operator is killed") {
        return Ok(());
    }
    let wait_not_ready = || {
        wait("the resource is not Ready", || {
            let resource = demo.resource()?;
            let ready = condition(&resource, "Ready");
            Ok(ready.is_none_or(|ready| ready.0 != "True").then_some(()))
        })
    };
    // Even without a kill, callers rely on the operation having begun.
    wait_not_ready()?;
    for _ in 0..times {
        wait_not_ready()?;
        // Look it up last: a terminating pod may have briefly restarted the same operator.
        let (pod, pid) = leading_operator(&demo.cluster)?;
        signal(pid, Signal::KILL)?;
        wait_exited(pid)?;
        let gone = [
            "delete",
            "pod",
            &pod,
            "--wait=false",
            "--force",
            "--ignore-not-found",
        ];
        demo.cluster.within(SYSTEM).kubectl(&gone)?;
    }
    Ok(())
}

/// Waits until a process has exited.
pub fn wait_exited(pid: i32) -> Result<()> {
    let folder = PathBuf::from(format!("/proc/{pid}"));
    wait("the operator's process has ended", || {
        Ok((!folder.exists()).then_some(()))
    })
}

/// Sends idempotent PUT requests with curl, which must all get the status `expected`. They are
/// repeated only after a 503 or 504, which an election causes.
pub fn put_with_retries(
    credentials: &Credentials,
    url: &str,
    arguments: &[&str],
    expected: &str,
) -> Result<()> {
    let options = ["-XPUT", "-o", "/dev/null", "-w", "%{http_code}\n"];
    for _ in 0..PUT_ATTEMPTS {
        let mut curl = credentials.curl(url);
        curl.args(["--max-time", "60"])
            .args(options)
            .args(arguments);
        let codes = run(curl)?;
        let failed = Vec::from_iter(codes.lines().filter(|code| *code != expected));
        if failed.is_empty() {
            return Ok(());
        }
        let is_transient = failed.iter().all(|code| matches!(*code, "503" | "504"));
        ensure!(is_transient, "PUT {url}: {failed:?}");
        println!("repeating a PUT after {failed:?}");
        std::thread::sleep(PUT_RETRY_INTERVAL);
    }
    bail!("PUT {url}: unavailable in {PUT_ATTEMPTS} attempts")
}

/// Runs curl, which must succeed, and returns its output.
pub fn curl(arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("curl");
    command.args(["-sS", "--max-time", "60"]).args(arguments);
    run(command)
}
