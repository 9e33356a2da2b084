//! A three-member RaftCluster in place of the test cluster's etcd, and the process that keeps killing
//! its leader. It runs under the `quorate` beside this program.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_devtools::say::say;
use quorate_devtools::tool;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::paths::{ClusterPaths, write};
use super::process;

const NAME: &str = "kubernetes";
const KILLER: &str = "leader-killer";
const KILL_INTERVAL: Duration = Duration::from_secs(30);
const COMMANDS: [&str; 3] = ["helm", "kubectl", "quorate"];
const WRITING_VERBS: &str = "annotate apply cordon create delete drain install label patch replace \
                             restart scale taint test uncordon uninstall upgrade";

/// Starts the members, and returns the etcd URLs.
pub fn start(paths: &ClusterPaths) -> Result<String> {
    let (manifest, state) = (paths.state().join("storage.json"), state_dir(paths));
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": { "name": NAME }, "spec": { "members": 3, "etcd": {} },
    });
    write(&manifest, resource.to_string())?;
    let arguments = [
        "up".into(),
        format!("--file={}", manifest.display()),
        format!("--state-dir={}", state.display()),
    ];
    process::start(paths, "etcd", &quorate()?, &arguments)?;
    process::wait("the RaftCluster", 60, || Ok(ready_status(&state).is_ok()))?;
    let urls: Vec<String> =
        serde_json::from_value(ready_status(&state)?["endpoints"]["etcd"].take())?;
    Ok(urls.join(","))
}

/// Returns after the first kill. The API server must be ready: it exits if its startup is delayed.
pub fn start_killer(paths: &ClusterPaths) -> Result<()> {
    let arguments = [
        "cluster".into(),
        "kill-leaders".into(),
        state_dir(paths).display().to_string(),
    ];
    process::start(paths, KILLER, &std::env::current_exe()?, &arguments)?;
    process::wait("the first kill of a leader", 60, || Ok(kills(paths) > 0))
}

/// Kills the members, which do not inherit the cluster's marker. `quorate up` must be dead.
pub fn stop(paths: &ClusterPaths) -> Result<()> {
    let state = state_dir(paths);
    if !state.exists() {
        return Ok(());
    }
    process::kill_all(|| process::with_folder_in_env(&format!("{}/", state.display())))?;
    say(format!(
        "the RaftCluster's leader was killed {} times",
        kills(paths)
    ))
}

/// Runs until it is killed itself.
pub fn kill_leaders(state: &Path) -> Result<()> {
    loop {
        match kill_leader(state) {
            Ok(pod) => say(format!("killed {pod}"))?,
            Err(error) => say(format!("{error:#}"))?,
        }
        std::thread::sleep(KILL_INTERVAL);
    }
}

fn kill_leader(state: &Path) -> Result<String> {
    let status = ready_status(state)?;
    let leader = status["leader"].as_str().context("there is no leader")?;
    let pod = get(state, "pod", leader)?;
    let pid = pod["metadata"]["annotations"]["quorate.dev/pid"].as_str();
    let pid = pid.and_then(|pid| Pid::from_raw(pid.parse().ok()?));
    // As with etcd, a write in flight fails when the leader dies. Controllers, kubelets and the
    // operator repeat theirs, but a command does not.
    while is_a_command_writing()? {
        std::thread::sleep(Duration::from_millis(200));
    }
    kill_process(pid.context("the leader has no process")?, Signal::KILL)?;
    Ok(leader.to_owned())
}

fn is_a_command_writing() -> Result<bool> {
    Ok(std::fs::read_dir("/proc")?.flatten().any(|entry| {
        std::fs::read_to_string(entry.path().join("cmdline")).is_ok_and(|line| {
            let mut words = line.split('\0');
            words
                .next()
                .is_some_and(|program| COMMANDS.iter().any(|it| program.ends_with(it)))
                && words.any(|word| WRITING_VERBS.split(' ').any(|verb| verb == word))
        })
    }))
}

fn kills(paths: &ClusterPaths) -> usize {
    let log = std::fs::read_to_string(paths.log(KILLER));
    log.map_or(0, |log| {
        log.lines()
            .filter(|line| line.starts_with("killed "))
            .count()
    })
}

/// The status, if the cluster can lose a member.
fn ready_status(state: &Path) -> Result<Value> {
    let status = get(state, "raftcluster", NAME)?["status"].take();
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let is_ready = conditions.any(|it| it["type"] == "Ready" && it["status"] == "True");
    anyhow::ensure!(
        is_ready && status["readyReplicas"] == 3,
        "not all members are ready"
    );
    Ok(status)
}

fn get(state: &Path, kind: &str, name: &str) -> Result<Value> {
    let state = format!("--state-dir={}", state.display());
    Ok(serde_json::from_str(&tool::run(
        quorate()?,
        &["get", kind, name, "-o", "json", &state],
    )?)?)
}

fn state_dir(paths: &ClusterPaths) -> PathBuf {
    paths.state().join("quorate")
}

fn quorate() -> Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("quorate"))
}
