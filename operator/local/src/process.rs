//! The operating system process of a pod under `quorate up`: newly spawned, or adopted from an earlier run.

use std::io;
use std::os::fd::OwnedFd;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open, pidfd_send_signal};
use tokio::io::unix::AsyncFd;

use crate::launch::{PodFiles, ProcessRecord};
use crate::start_time::{start_instant, start_time};

/// A pod's process. It is held by a pidfd, so that a signal never reaches another process that reuses the pid.
#[derive(Debug)]
pub(crate) struct Process {
    pid: u32,
    started_at: Instant,
    pidfd: AsyncFd<OwnedFd>,
    /// Set if we must reap it. An adopted process was reparented to init.
    child: Option<Child>,
    /// Whether its process group is still to be killed when it exits.
    kill_group: bool,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// With this code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// The exit status is unavailable, because an earlier `up` was its parent.
    Unknown,
}

impl std::fmt::Display for Exit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Exit::Code(code) => write!(f, "exit code {code}"),
            Exit::Signal(signal) => write!(f, "signal {signal}"),
            Exit::Unknown => write!(
                f,
                "an unknown exit code (it was started by an earlier `up`)"
            ),
        }
    }
}

impl Process {
    /// Wraps a child that was just spawned.
    pub fn from_child(child: Child, kill_group: bool) -> io::Result<Self> {
        let pid = child.id();
        Ok(Self {
            pid,
            started_at: Instant::now(),
            pidfd: open(pid)?,
            child: Some(child),
            kill_group,
        })
    }

    /// Adopts the process that an earlier `up` started for this pod, if it still runs. Waits for a launcher that holds the lock
    /// but has not written its record yet.
    pub async fn adopt(files: &PodFiles) -> io::Result<Option<(Self, ProcessRecord)>> {
        for _ in 0..100 {
            if !files.locked()? {
                return Ok(None);
            }
            if let Some(record) = files.read_record()
                && let Some(process) = Self::find(&record)?
            {
                return Ok(Some((process, record)));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Err(io::Error::other(format!(
            "{} is locked by a process other than the recorded one; find it with `fuser {0}/lock`",
            files.folder().display()
        )))
    }

    /// The recorded process, if it still runs.
    pub fn find(record: &ProcessRecord) -> io::Result<Option<Self>> {
        let descriptor = match open(record.pid) {
            Ok(descriptor) => descriptor,
            Err(error) if error.raw_os_error() == Some(rustix::io::Errno::SRCH.raw_os_error()) => {
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        // Compared after the pidfd is open, so that pid reuse cannot race with the check.
        let same = start_time(record.pid).is_ok_and(|found| found == record.start_time);
        Ok(same.then_some(Self {
            pid: record.pid,
            started_at: start_instant(record.start_time)?,
            pidfd: descriptor,
            child: None,
            kill_group: record.kill_group,
        }))
    }

    /// When the process started, even if an earlier `up` started it.
    pub fn started_at(&self) -> Instant {
        self.started_at
    }

    /// Its number.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Sends a signal. It is not an error if the process has exited.
    pub fn signal(&self, signal: Signal) {
        let _ = pidfd_send_signal(self.pidfd.get_ref(), signal);
    }

    /// Waits for the process to exit, and reaps it if it is our child. Cancel safe.
    pub async fn wait(&mut self) -> Exit {
        // A pidfd becomes readable when the process exits, also for a non-parent.
        if self.pidfd.readable().await.is_err() {
            // This happens only during runtime shutdown.
            std::future::pending::<()>().await;
        }
        // The children of a wrapper such as `npm start` would keep the port and the pod's lock.
        if std::mem::take(&mut self.kill_group)
            && let Some(group) = Pid::from_raw(self.pid.cast_signed())
        {
            let _ = kill_process_group(group, Signal::KILL);
        }
        match &mut self.child {
            None => Exit::Unknown,
            Some(child) => child.wait().map_or(Exit::Unknown, exit_of),
        }
    }

    /// SIGTERM, and SIGKILL when `grace` is over.
    pub async fn terminate(&mut self, grace: Duration) -> Exit {
        self.signal(Signal::TERM);
        match tokio::time::timeout(grace, self.wait()).await {
            Ok(exit) => exit,
            Err(_) => {
                self.signal(Signal::KILL);
                self.wait().await
            }
        }
    }
}

fn exit_of(status: ExitStatus) -> Exit {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, Some(signal)) => Exit::Signal(signal),
        (None, None) => Exit::Unknown,
    }
}

fn open(pid: u32) -> io::Result<AsyncFd<OwnedFd>> {
    let pid = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .ok_or(io::ErrorKind::InvalidInput)?;
    let descriptor = pidfd_open(pid, PidfdFlags::NONBLOCK)?;
    #[expect(
        deprecated,
        reason = "its successor is unsafe, for the sake of owners that do not keep their descriptor; an OwnedFd does"
    )]
    AsyncFd::with_interest(descriptor, tokio::io::Interest::READABLE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[tokio::test]
    async fn an_exit_is_reported_and_reaped() {
        let mut process = Process::from_child(
            Command::new("sh").args(["-c", "exit 7"]).spawn().unwrap(),
            false,
        )
        .unwrap();
        assert_eq!(process.wait().await, Exit::Code(7));
        assert_eq!(process.wait().await, Exit::Code(7));
        assert!(
            std::fs::metadata(format!("/proc/{}", process.pid())).is_err(),
            "a zombie is left"
        );
    }

    #[tokio::test]
    async fn a_process_that_ignores_sigterm_is_killed_after_the_grace_period() {
        let script = "trap '' TERM; echo; while :; do sleep 0.05; done";
        let mut child = Command::new("sh")
            .args(["-c", script])
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        let mut process = Process::from_child(child, false).unwrap();
        assert_eq!(
            process.terminate(Duration::from_millis(200)).await,
            Exit::Signal(9)
        );
    }

    #[tokio::test]
    async fn a_reused_pid_is_not_adopted() {
        let mut child = Command::new("sleep").arg("10").spawn().unwrap();
        let pid = child.id();
        let record = |start_time| ProcessRecord {
            pid,
            start_time,
            pod_uid: String::new(),
            program: "sleep".into(),
            location: None,
            kill_group: false,
        };
        let start = start_time(pid).unwrap();
        assert!(Process::find(&record(start + 1)).unwrap().is_none());
        assert!(Process::find(&record(start)).unwrap().is_some());
        child.kill().unwrap();
        // A zombie still has its number and start time.
        let ended = rustix::process::WaitIdOptions::EXITED | rustix::process::WaitIdOptions::NOWAIT;
        rustix::process::waitid(
            rustix::process::WaitId::Pid(Pid::from_raw(pid as i32).unwrap()),
            ended,
        )
        .unwrap();
        assert!(Process::find(&record(start)).unwrap().is_none());
        child.wait().unwrap();
        assert!(Process::find(&record(start)).unwrap().is_none());
    }
}
