//! CPU and memory limits for each job, in cgroups below the worker's own.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use rustix::process::{Pid, getpid, test_kill_process};
use serde::{Deserialize, Serialize};

use super::process_tree::parse_pid;

const MOUNT: &str = "/sys/fs/cgroup";
/// The kernel's default period of 100 ms has this many microseconds for each thousandth of a core.
const QUOTA_PER_MILLICORE: u64 = 100;
/// A cgroup is reused if what earlier jobs left charged to it is below this part of the new limit.
const MAX_RESIDUE_DIVISOR: u64 = 32;

/// The directories of one cgroup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Cgroup {
    V1 { cpu: PathBuf, memory: PathBuf },
    V2(PathBuf),
}

impl Cgroup {
    /// The worker's own cgroup, if it may create children in it. Call it before starting any process.
    pub fn own() -> io::Result<Self> {
        let membership = fs::read_to_string("/proc/self/cgroup")?;
        let dir = |controller: &str| {
            let mut entries = membership
                .lines()
                .filter_map(|line| line.split_once(':')?.1.split_once(":/"));
            let (_, path) = entries
                .find(|(controllers, _)| controllers.split(',').any(|name| name == controller))?;
            Some(Path::new(MOUNT).join(controller).join(path))
        };
        let own = match dir("cpu").zip(dir("memory")) {
            Some((cpu, memory)) => Self::V1 { cpu, memory },
            None => Self::V2(delegate(dir("").ok_or(ErrorKind::Unsupported)?)?),
        };
        JobCgroup::new(own.child(getpid())).prepare(10, 1 << 20)?;
        own.remove_stale_children();
        Ok(own)
    }

    /// The cgroup for the jobs of a supervisor.
    pub fn child(&self, supervisor: Pid) -> Self {
        let name = format!("quorate-{supervisor}-job");
        match self {
            Self::V1 { cpu, memory } => Self::V1 {
                cpu: cpu.join(&name),
                memory: memory.join(&name),
            },
            Self::V2(dir) => Self::V2(dir.join(name)),
        }
    }

    /// Has no effect while it has processes.
    pub fn remove(&self) {
        for dir in self.dirs() {
            _ = fs::remove_dir(dir);
        }
    }

    /// Removes the empty cgroups of supervisors that were killed together with their watchdog.
    fn remove_stale_children(&self) {
        let owner = |name: &str| parse_pid(name.strip_prefix("quorate-")?.split_once("-job")?.0);
        for entry in self
            .dirs()
            .into_iter()
            .flat_map(fs::read_dir)
            .flatten()
            .flatten()
        {
            let owner = entry.file_name().to_str().and_then(owner);
            if owner.is_some_and(|pid| test_kill_process(pid) == Err(Errno::SRCH)) {
                _ = fs::remove_dir(entry.path());
            }
        }
    }

    fn dirs(&self) -> Vec<&PathBuf> {
        match self {
            Self::V1 { cpu, memory } => vec![cpu, memory],
            Self::V2(dir) => vec![dir],
        }
    }

    /// Creates it, and opens the files to which a single-threaded process writes `0` to join.
    fn create(&self) -> io::Result<Vec<File>> {
        let name = match self {
            // Moving one thread avoids a system-wide lock.
            Self::V1 { .. } => "tasks",
            Self::V2(_) => "cgroup.procs",
        };
        let entries = self.dirs().into_iter().map(|dir| {
            fs::create_dir(dir)?;
            File::options().write(true).open(dir.join(name))
        });
        entries.collect()
    }

    fn limit_cpu(&self, millis: u64) -> io::Result<()> {
        let quota = millis * QUOTA_PER_MILLICORE;
        match self {
            Self::V1 { cpu, .. } => match write(cpu, "cpu.cfs_quota_us", quota) {
                // Version 1 refuses a quota above the parent's, which then applies.
                Err(error) if error.kind() == ErrorKind::InvalidInput => {
                    write(cpu, "cpu.cfs_quota_us", -1)
                }
                other => other,
            },
            Self::V2(dir) => write(dir, "cpu.max", quota),
        }
    }

    /// 0 lifts the limit. A limited job cannot evade it by swapping, if the kernel accounts for swap.
    fn limit_memory(&self, bytes: u64) -> io::Result<()> {
        match self {
            Self::V1 { memory, .. } => {
                let limit = if bytes == 0 { -1 } else { i128::from(bytes) };
                // The limit on memory and swap must never be below that on memory.
                _ = write(memory, "memory.memsw.limit_in_bytes", -1);
                write(memory, "memory.limit_in_bytes", limit)?;
                _ = write(memory, "memory.memsw.limit_in_bytes", limit);
                Ok(())
            }
            Self::V2(dir) if bytes == 0 => {
                _ = write(dir, "memory.swap.max", "max");
                write(dir, "memory.max", "max")
            }
            Self::V2(dir) => {
                _ = write(dir, "memory.swap.max", 0);
                write(dir, "memory.max", bytes)
            }
        }
    }

    fn read_memory_file(&self, v1: &str, v2: &str) -> Option<String> {
        let path = match self {
            Self::V1 { memory, .. } => memory.join(v1),
            Self::V2(dir) => dir.join(v2),
        };
        fs::read_to_string(path).ok()
    }

    fn memory_usage(&self) -> Option<u64> {
        self.read_memory_file("memory.usage_in_bytes", "memory.current")?
            .trim()
            .parse()
            .ok()
    }

    fn oom_kills(&self) -> Option<u64> {
        let events = self.read_memory_file("memory.oom_control", "memory.events")?;
        events
            .lines()
            .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
    }
}

/// The cgroup of a supervisor's jobs. It is reused, because creating one costs as much as a short job.
pub(super) struct JobCgroup {
    cgroup: Cgroup,
    /// Empty if the next job needs a new cgroup.
    entries: Vec<File>,
    memory_bytes: u64,
}

impl JobCgroup {
    pub fn new(cgroup: Cgroup) -> Self {
        Self {
            cgroup,
            entries: Vec::new(),
            memory_bytes: 0,
        }
    }

    /// Sets the limits of the next job, and returns the files through which it joins.
    pub fn prepare(&mut self, cpu_millis: u64, memory_bytes: u64) -> io::Result<&[File]> {
        let is_small = |usage| usage <= memory_bytes / MAX_RESIDUE_DIVISOR;
        let is_reusable = !self.entries.is_empty()
            && (memory_bytes == 0 || self.cgroup.memory_usage().is_some_and(is_small));
        if !is_reusable || self.limit(cpu_millis, memory_bytes).is_err() {
            self.entries.clear();
            self.cgroup.remove();
            (self.entries, self.memory_bytes) = (self.cgroup.create()?, 0);
            self.limit(cpu_millis, memory_bytes)?;
        }
        Ok(&self.entries)
    }

    fn limit(&mut self, cpu_millis: u64, memory_bytes: u64) -> io::Result<()> {
        // Writing even an equal quota refills it, so that a job is not throttled for the previous one.
        self.cgroup.limit_cpu(cpu_millis)?;
        if memory_bytes != self.memory_bytes {
            self.cgroup.limit_memory(memory_bytes)?;
            self.memory_bytes = memory_bytes;
        }
        Ok(())
    }

    /// Whether the kernel has killed a process of the last job for lack of memory.
    pub fn take_oom_kill(&mut self) -> bool {
        let has_killed = self.cgroup.oom_kills() > Some(0);
        if has_killed {
            self.entries.clear();
        }
        has_killed
    }
}

impl Drop for JobCgroup {
    fn drop(&mut self) {
        self.cgroup.remove();
    }
}

fn write(dir: &Path, name: &str, value: impl Display) -> io::Result<()> {
    File::options()
        .write(true)
        .open(dir.join(name))?
        .write_all(value.to_string().as_bytes())
}

/// Version 2 limits children only if their parent has no processes, so the worker moves into a child of its own.
fn delegate(dir: PathBuf) -> io::Result<PathBuf> {
    // Other processes are not ours to move, and a cgroup elsewhere would escape this one's limits.
    if parse_pid(fs::read_to_string(dir.join("cgroup.procs"))?.trim()) != Some(getpid()) {
        return Err(io::Error::other(
            "the worker shares its cgroup with other processes",
        ));
    }
    fs::create_dir_all(dir.join("agent"))?;
    write(&dir, "agent/cgroup.procs", 0)?;
    write(&dir, "cgroup.subtree_control", "+cpu +memory")?;
    Ok(dir)
}
