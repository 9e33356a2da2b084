//! CPU and memory limits for each job, in cgroups below the worker's own.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

const MOUNT: &str = "/sys/fs/cgroup";
/// The kernel's default period of 100 ms has this many microseconds for each thousandth of a core.
const QUOTA_PER_MILLICORE: u64 = 100;
const REMOVE_ATTEMPTS: usize = 200;
const REMOVE_DELAY: Duration = Duration::from_millis(10);

/// The directories of one cgroup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Cgroup {
    Unavailable,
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
        own.create_child(&format!("quorate-{}", std::process::id()), 10, 1 << 20)?
            .destroy();
        Ok(own)
    }

    fn dirs(&self) -> Vec<&PathBuf> {
        match self {
            Self::Unavailable => Vec::new(),
            Self::V1 { cpu, memory } => vec![cpu, memory],
            Self::V2(dir) => vec![dir],
        }
    }

    /// `memory_bytes` 0 sets no memory limit.
    pub fn create_child(&self, name: &str, cpu_millis: u64, memory_bytes: u64) -> io::Result<Self> {
        let (child, cpu_file, memory_file) = match self {
            Self::Unavailable => return Ok(Self::Unavailable),
            Self::V1 { cpu, memory } => (
                Self::V1 {
                    cpu: cpu.join(name),
                    memory: memory.join(name),
                },
                cpu.join(name).join("cpu.cfs_quota_us"),
                memory.join(name).join("memory.limit_in_bytes"),
            ),
            Self::V2(dir) => (
                Self::V2(dir.join(name)),
                dir.join(name).join("cpu.max"),
                dir.join(name).join("memory.max"),
            ),
        };
        let configure = || {
            child.dirs().into_iter().try_for_each(fs::create_dir)?;
            match fs::write(cpu_file, (cpu_millis * QUOTA_PER_MILLICORE).to_string()) {
                // Version 1 refuses a quota above the parent's, which then applies.
                Err(error) if error.kind() == ErrorKind::InvalidInput => {}
                other => other?,
            }
            if memory_bytes > 0 {
                fs::write(memory_file, memory_bytes.to_string())
            } else {
                Ok(())
            }
        };
        configure().inspect_err(|_| child.destroy())?;
        Ok(child)
    }

    /// The files to which a single-threaded process writes `0` to join.
    pub fn entry_files(&self) -> io::Result<Vec<File>> {
        // Moving one thread avoids a system-wide lock.
        let name = if matches!(self, Self::V1 { .. }) {
            "tasks"
        } else {
            "cgroup.procs"
        };
        self.dirs()
            .into_iter()
            .map(|dir| File::options().write(true).open(dir.join(name)))
            .collect()
    }

    pub fn had_oom_kill(&self) -> bool {
        let events = match self {
            Self::Unavailable => return false,
            Self::V1 { memory, .. } => memory.join("memory.oom_control"),
            Self::V2(dir) => dir.join("memory.events"),
        };
        fs::read_to_string(events).is_ok_and(|events| {
            events.lines().any(|line| {
                line.strip_prefix("oom_kill ")
                    .is_some_and(|count| count != "0")
            })
        })
    }

    /// Kills all its processes, including those that left their process group, and removes it. Blocks.
    pub fn destroy(&self) {
        for dir in self.dirs() {
            for _ in 0..REMOVE_ATTEMPTS {
                if !fs::remove_dir(dir).is_err_and(|error| error.kind() == ErrorKind::ResourceBusy)
                {
                    break;
                }
                processes(dir)
                    .into_iter()
                    .for_each(|pid| _ = kill_process(pid, Signal::KILL));
                std::thread::sleep(REMOVE_DELAY);
            }
        }
    }
}

fn processes(dir: &Path) -> Vec<Pid> {
    let listed = fs::read_to_string(dir.join("cgroup.procs")).unwrap_or_default();
    listed
        .lines()
        .filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
        .collect()
}

/// Version 2 limits children only if their parent has no processes, so the worker moves into a child of its own.
fn delegate(dir: PathBuf) -> io::Result<PathBuf> {
    if processes(&dir) != [rustix::process::getpid()] {
        return Err(io::Error::other(
            "the worker shares its cgroup with other processes",
        ));
    }
    fs::create_dir_all(dir.join("agent"))?;
    fs::write(dir.join("agent/cgroup.procs"), "0")?;
    fs::write(dir.join("cgroup.subtree_control"), "+cpu +memory")?;
    Ok(dir)
}
