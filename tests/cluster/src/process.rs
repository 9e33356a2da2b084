//! Finds the processes of the Kubernetes test cluster by an environment variable that their children inherit. There are no pid
//! files, so `down` finds everything even after a crash.

use std::fs::File;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_devtools::tool;
use rustix::process::{Pid, Signal, kill_process};

use super::paths::ClusterPaths;

const CLUSTER: &str = "QUORATE_CLUSTER";
const PART: &str = "QUORATE_CLUSTER_PART";

/// Linux's limit for the arguments and environment of a process.
const MAX_ENVIRONMENT_BYTES: usize = 6 << 20;
/// How long a process may take to finish an `exec`.
const EXEC_TIMEOUT: Duration = Duration::from_secs(10);

/// A process of the cluster: the part it belongs to, such as `etcd` or `node1/kubelet`.
#[derive(Debug)]
pub struct Process {
    pub pid: Pid,
    pub part: String,
    /// Its `comm` name, at most 15 characters.
    pub name: String,
}

impl Process {
    /// Whether it is a containerd shim, which inherits its component's marker and may outlive it.
    pub fn is_shim(&self) -> bool {
        self.name.starts_with("containerd-shim")
    }
}

/// Starts a part in the background; it outlives us. Its log is truncated only by `down`.
pub fn start(
    paths: &ClusterPaths,
    part: &str,
    program: &Path,
    arguments: &[String],
) -> Result<Pid> {
    let log = paths.log(part);
    std::fs::create_dir_all(log.parent().context("no log folder")?)?;
    let log = File::options().create(true).append(true).open(log)?;
    let child = Command::new(program)
        .args(arguments)
        .env_clear()
        .env("PATH", tool::path())
        .env("HOME", paths.state())
        // All parts share a few cores, so they trade memory for less garbage collection.
        .env("GOGC", "300")
        .env(CLUSTER, paths.state())
        .env(PART, part)
        .current_dir(paths.state())
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C in the terminal must reach only xtask.
        .process_group(0)
        .spawn()
        .with_context(|| format!("cannot start {}", program.display()))?;
    Ok(Pid::from_child(&child))
}

/// The cluster's processes, with their parts.
pub fn running(paths: &ClusterPaths) -> Result<Vec<Process>> {
    let mark = format!("{CLUSTER}={}", paths.state().display());
    let mut found = Vec::new();
    for (pid, environment) in environments()? {
        if let Some(part) = part(&environment, &mark) {
            let comm = format!("/proc/{}/comm", pid.as_raw_nonzero());
            let name = std::fs::read_to_string(comm).unwrap_or_default();
            found.push(Process { pid, part, name });
        }
    }
    Ok(found)
}

/// The processes whose environment names a folder, or something in it.
pub fn with_folder_in_env(folder: &str) -> Result<Vec<Pid>> {
    let mut found = environments()?;
    found.retain(|(_, environment)| String::from_utf8_lossy(environment).contains(folder));
    Ok(found.into_iter().map(|(pid, _)| pid).collect())
}

/// The initial environment of every process.
fn environments() -> Result<Vec<(Pid, Vec<u8>)>> {
    let (mut found, mut buffer) = (Vec::new(), vec![0; MAX_ENVIRONMENT_BYTES]);
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let name = entry.file_name();
        let pid = name.to_str().and_then(|name| name.parse().ok());
        // It may have exited, or belong to another user.
        if let Some(pid) = pid.and_then(Pid::from_raw)
            && let Ok(environment) = environment(&entry.path(), &mut buffer)
        {
            found.push((pid, environment));
        }
    }
    Ok(found)
}

/// The environment of the process with this folder in `/proc`. It reads as empty during an `exec`, so this waits for the end of one.
fn environment(folder: &Path, buffer: &mut [u8]) -> std::io::Result<Vec<u8>> {
    let deadline = Instant::now() + EXEC_TIMEOUT;
    loop {
        // One read: an `exec` between two would truncate the result.
        let length = File::open(folder.join("environ"))?.read(buffer)?;
        if length > 0 || has_no_environment(folder)? || Instant::now() > deadline {
            return Ok(buffer[..length].to_vec());
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether it is a kernel thread, has exited, or was started without variables.
fn has_no_environment(folder: &Path) -> std::io::Result<bool> {
    let stat = std::fs::read_to_string(folder.join("stat"))?;
    // The name, which is field 2 in proc_pid_stat(5), may contain spaces.
    let after_name = stat.rsplit(')').next().unwrap_or(&stat);
    let [vsize, start_code, env_start, env_end] =
        [23, 26, 50, 51].map(|field| after_name.split_whitespace().nth(field - 3));
    // An `exec` sets `start_code` after the environment.
    Ok(vsize == Some("0") || (start_code != Some("0") && env_start == env_end))
}

fn has(environment: &[u8], variable: &str) -> bool {
    let mut variables = environment.split(|byte| *byte == 0);
    variables.any(|other| other == variable.as_bytes())
}

fn part(environment: &[u8], mark: &str) -> Option<String> {
    if !has(environment, mark) {
        return None;
    }
    let mut variables = environment.split(|byte| *byte == 0);
    let prefix = format!("{PART}=");
    let part = variables.find_map(|variable| variable.strip_prefix(prefix.as_bytes()))?;
    Some(String::from_utf8_lossy(part).into_owned())
}

/// Kills what `list` finds until it is empty, because a process may have been starting another.
pub fn kill_all(list: impl Fn() -> Result<Vec<Pid>>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(20);
    loop {
        let pids = list()?;
        if pids.is_empty() {
            return Ok(());
        }
        if Instant::now() > end {
            bail!("processes {pids:?} did not exit: inspect them with `ps`, then try again");
        }
        for pid in pids {
            // It may have ended by itself.
            let _ = kill_process(pid, Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Polls until `ready` returns true.
pub fn wait(what: &str, seconds: u64, mut ready: impl FnMut() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs(seconds);
    while !ready()? {
        if Instant::now() > end {
            bail!("{what} took longer than {seconds} s");
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_found_during_exec() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().to_str().unwrap();
        let script = r#"exec sh -c "$0" "$0""#;
        let mut command = Command::new("sh");
        command.args(["-c", script, script]).env("FOLDER", path);
        let mut child = command.spawn().unwrap();
        let pid = Pid::from_child(&child);
        let is_found = || with_folder_in_env(path).is_ok_and(|pids| pids == [pid]);
        let misses = (0..200).filter(|_| !is_found()).count();
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(misses, 0);
    }

    #[test]
    fn only_marked_processes_belong_to_the_cluster() {
        let ours = b"A=b\0QUORATE_CLUSTER=/c/state\0QUORATE_CLUSTER_PART=node1/kubelet\0";
        let mark = "QUORATE_CLUSTER=/c/state";
        assert_eq!(part(ours, mark).unwrap(), "node1/kubelet");
        assert_eq!(part(ours, "QUORATE_CLUSTER=/other"), None);
        assert_eq!(part(b"A=b\0", mark), None);
    }
}
