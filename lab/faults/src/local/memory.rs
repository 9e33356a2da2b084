//! Measures and bounds memory pressure.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// A process's resident memory in bytes.
pub(super) fn resident(pid: i32) -> Option<u64> {
    proc_field(&format!("/proc/{pid}/status"), "VmRSS:")
}

/// Refuses an allocation that could starve the machine's other processes.
pub(super) fn ensure_available(bytes: u64, nodes: usize) -> Result<()> {
    let available =
        proc_field("/proc/meminfo", "MemAvailable:").context("cannot read /proc/meminfo")?;
    // In a container, /proc/meminfo describes the host.
    let limits = ["memory.max", "memory/memory.limit_in_bytes"]
        .into_iter()
        .filter_map(|file| {
            let text = fs::read_to_string(Path::new("/sys/fs/cgroup").join(file)).ok()?;
            text.trim().parse::<u64>().ok()
        });
    let allowed = limits.fold(available, u64::min) / 2 / nodes.max(1) as u64;
    ensure!(
        bytes <= allowed,
        "memory pressure may take half of the available memory: set its size to at most {}Mi",
        allowed >> 20
    );
    Ok(())
}

fn proc_field(path: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let kibibytes = text.split_once(name)?.1.split_whitespace().next()?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}
