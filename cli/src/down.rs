//! `quorate down`: stops the `up` of a state folder, and its members.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_faults::unmount_if_stale;
use quorate_local::{StateDir, StateDirError, UpLock, stop_unsupervised};
use rustix::process::{Pid, Signal, kill_process};

use crate::hints::state_dir_flag;
use crate::output::print_line;
use crate::warn;
use quorate_faults::revert_abandoned;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long the lock may be held by a process that its file does not name. A new holder writes
/// its process ID just after it takes the lock.
const UNKNOWN_HOLDER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn down(state: &Path) -> Result<()> {
    let idle = format!("nothing is running in {}", state.display());
    if !state.join("up.lock").try_exists()? {
        print_line(idle);
        return Ok(());
    }
    let dir = StateDir::existing(state)?;
    // First, because a paused member cannot stop gracefully.
    for text in revert_abandoned(&dir.faults()) {
        warn(&text);
    }
    let (lock, mut was_running) = stop_up(&dir).await?;
    if lock.is_some() {
        let announce = |pod: &str| print_line(format!("stopping {pod}, which a killed `up` left"));
        was_running |= stop_unsupervised(&dir, announce).await? > 0;
        unmount_if_stale(&dir.volumes()).context("cannot unmount the file system of --chaos")?;
    }
    if was_running {
        print_line(format!(
            "stopped; everything is kept: run `quorate up{}` to resume",
            state_dir_flag(&dir)
        ));
    } else {
        print_line(idle);
    }
    Ok(())
}

/// Terminates the holder of the folder's lock. Returns the lock unless another process took it
/// first, and whether it had a holder.
async fn stop_up(dir: &StateDir) -> Result<(Option<UpLock>, bool)> {
    let (mut signalled, mut last_seen) = (None, Instant::now());
    loop {
        let recorded = match dir.lock() {
            Err(StateDirError::InUse { pid, .. }) => pid,
            lock => return Ok((Some(lock?), signalled.is_some())),
        };
        if let Some(pid) = lock_holder(dir, &recorded) {
            last_seen = Instant::now();
            // A later holder is a concurrent `down`, or a new `up`.
            match signalled.replace(pid) {
                Some(first) if first != pid => return Ok((None, true)),
                Some(_) => {}
                None => {
                    terminate(pid).with_context(|| format!("cannot stop process {recorded}"))?;
                    print_line("stopping the members (a second `quorate down` kills them)");
                }
            }
        }
        anyhow::ensure!(
            last_seen.elapsed() < UNKNOWN_HOLDER_TIMEOUT,
            "the `up` of {} (process {recorded}) runs as another user or in another container; \
             run `quorate down` there",
            dir.root().display()
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The process `pid`, if it has the lock file open. In another PID namespace, the same number
/// belongs to an unrelated process.
fn lock_holder(dir: &StateDir, pid: &str) -> Option<Pid> {
    let pid: i32 = pid.parse().ok()?;
    let lock = dir.root().join("up.lock");
    let mut files = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    files.find(|file| file.path().read_link().is_ok_and(|target| target == lock))?;
    Pid::from_raw(pid)
}

fn terminate(pid: Pid) -> rustix::io::Result<()> {
    // An `up` that was suspended with Ctrl-Z handles no signal until it continues.
    match kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT)) {
        Err(rustix::io::Errno::SRCH) => Ok(()),
        result => result,
    }
}
