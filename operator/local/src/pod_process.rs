//! Access to a pod's process from outside its supervisor, for fault injection.

use std::fs::File;

use anyhow::Result;
use rustix::process::Signal;

use crate::launch::PodFiles;
use crate::process::Process;
use crate::start_time::start_time;
use crate::state_dir::{StateDir, make_dir, open_lock};
use crate::unsupervised::GRACE_PERIOD;

/// Whichever process currently runs a pod.
#[derive(Clone, Debug)]
pub struct PodProcess(PodFiles);

/// Keeps a pod from starting. It is a file lock, so it also ends if its process is killed.
#[derive(Debug)]
pub struct RestartHold {
    _lock: File,
}

impl PodProcess {
    /// The process of the named pod.
    #[must_use]
    pub fn new(dir: &StateDir, namespace: &str, name: &str) -> Self {
        Self(PodFiles::new(
            dir.pod(namespace, name),
            dir.log(namespace, name),
        ))
    }

    /// The PID, if the pod is running.
    #[must_use]
    pub fn pid(&self) -> Option<i32> {
        let record = self.0.read_record()?;
        (start_time(record.pid).ok()? == record.start_time).then_some(record.pid.cast_signed())
    }

    /// Prevents restarts until the result is dropped. Holds may overlap.
    ///
    /// # Errors
    /// The pod's folder cannot be written.
    pub fn hold_restarts(&self) -> Result<RestartHold> {
        make_dir(self.0.folder())?;
        let lock = open_lock(&self.0.hold())?;
        lock.lock_shared()?;
        Ok(RestartHold { _lock: lock })
    }

    /// Sends a signal, then SIGKILL after the grace period, and waits for the exit.
    /// Returns whether the pod was running.
    ///
    /// # Errors
    /// The process cannot be opened.
    pub async fn kill(&self, signal: Signal) -> Result<bool> {
        let record = self.0.read_record();
        let Some(mut process) = record.as_ref().map(Process::find).transpose()?.flatten() else {
            return Ok(false);
        };
        process.signal(signal);
        if tokio::time::timeout(GRACE_PERIOD, process.wait())
            .await
            .is_err()
        {
            process.signal(Signal::KILL);
            process.wait().await;
        }
        Ok(true)
    }
}
