//! Signals to local processes.

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// Sends a signal to a process or, as in `kill(2)`, to the process group `-pid`.
///
/// # Errors
/// The process does not exist, or belongs to another user.
pub fn signal(pid: i32, signal: Signal) -> Result<()> {
    // -1 would mean every process.
    let id = Pid::from_raw(pid.saturating_abs()).filter(|_| pid != -1);
    let id = id.with_context(|| format!("{pid} is not a valid process ID"))?;
    let send = if pid < 0 {
        kill_process_group
    } else {
        kill_process
    };
    send(id, signal).with_context(|| format!("cannot send {signal:?} to process {pid}"))
}

/// Whether the kernel reports the process, or the group's leader, as stopped.
pub(crate) fn is_stopped(pid: i32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.unsigned_abs()));
    status.is_ok_and(|status| status.contains("\nState:\tT"))
}
