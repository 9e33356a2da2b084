//! Holds every process of a program to a memory limit, as the kubelet would, and records what the processes use.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;
use quorate_testkit::MemoryCgroup;

use crate::usage;

const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// What the processes used since the last [`MemoryLimit::take`].
#[derive(Debug, Default)]
pub struct Usage {
    pub cpu: Duration,
    /// The largest resident set of any process.
    pub peak_bytes: u64,
    pub oom_kills: u64,
}

/// A thread that moves each new process into a cgroup of its own. The cgroups are removed on drop.
pub struct MemoryLimit {
    usage: Arc<Mutex<Usage>>,
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl MemoryLimit {
    pub fn start(program: &Path, bytes: u64) -> Result<Self> {
        // Fails here, and not in the thread, without the right to create a cgroup.
        drop(MemoryCgroup::create(0, bytes)?);
        let program = program.canonicalize()?;
        let usage = Arc::new(Mutex::new(Usage::default()));
        let shared = Arc::clone(&usage);
        let (stop, stopped) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut cgroups = BTreeMap::new();
            while stopped.recv_timeout(SCAN_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for pid in processes_of(&program) {
                    cgroups.entry(pid).or_insert_with(|| Limited {
                        cgroup: MemoryCgroup::create(pid, bytes).expect("one was created before"),
                        cpu: Duration::ZERO,
                    });
                }
                let mut usage = shared.lock().expect("no holder panics");
                cgroups.retain(|pid, cgroup| cgroup.sample(*pid, &mut usage));
            }
        });
        Ok(Self {
            usage,
            stop,
            thread: Some(thread),
        })
    }

    /// Limits each process to the default memory request, which includes the page cache of its files.
    pub fn default_request(program: &Path) -> Result<Self> {
        Self::start(program, 256 << 20)
    }

    pub fn take(&self) -> Usage {
        std::mem::take(&mut self.usage.lock().expect("no holder panics"))
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        if self.stop.send(()).is_ok()
            && let Some(thread) = self.thread.take()
        {
            let _ = thread.join();
        }
    }
}

fn processes_of(program: &Path) -> Vec<i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter(|entry| fs::read_link(entry.path().join("exe")).is_ok_and(|exe| exe == program))
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

/// A process in its cgroup.
struct Limited {
    cgroup: MemoryCgroup,
    /// The process's CPU time at the last sample.
    cpu: Duration,
}

impl Limited {
    /// Adds what the process has used since the last sample. Returns whether it still runs.
    fn sample(&mut self, pid: i32, usage: &mut Usage) -> bool {
        if let (Ok(cpu), Ok(rss)) = (usage::cpu(&[pid]), usage::rss_max(&[pid])) {
            usage.cpu += cpu.saturating_sub(self.cpu);
            usage.peak_bytes = usage.peak_bytes.max(rss);
            self.cpu = cpu;
            return true;
        }
        usage.oom_kills += self.cgroup.oom_kills().expect("the cgroup exists");
        false
    }
}
