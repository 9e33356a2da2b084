//! A supervisor: a process that runs one job at a time, and is the subreaper of its process tree.
//!
//! A job has ended when its supervisor has no child left. Supervisors are reused, so a job costs
//! one `vfork` and one `exec`.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, set_child_subreaper, setpgid};
use serde::{Deserialize, Serialize};

use super::cgroup::{Cgroup, JobCgroup};
use super::channel;
use super::process_tree::{ProcessTree, reap};
use super::sys::{Exec, Parent, SpawnError};

/// How long processes may outlive the command before they get SIGTERM. A `tee` may still be writing.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long killed processes are awaited. One may be blocked in the kernel, or have another user.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const OUT_OF_MEMORY: &str = "it exceeded its memory limit";

/// A message from the agent.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Carries the descriptors of standard output and error.
    Run(Command),
    Terminate,
    Kill,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Command {
    pub arguments: Vec<String>,
    /// Added to the variables of the worker's image.
    pub env: BTreeMap<String, String>,
    pub dir: String,
    pub cpu_millis: u64,
    pub memory_bytes: u64,
    /// For the processes that the command leaves behind.
    pub grace_period: Duration,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Completion {
    pub code: Option<i32>,
    /// If set, the job has failed whatever its code.
    pub error: Option<String>,
    /// False if a process survived SIGKILL.
    pub is_reusable: bool,
}

/// The response to [`Request::Run`]. An error is the worker's fault.
pub(super) type Response = Result<Completion, String>;

#[derive(Clone, Copy)]
enum Phase {
    Running,
    /// The command has exited by itself, and left processes behind.
    Lingering {
        until: Instant,
    },
    /// Without a deadline, the agent ends the grace period.
    Terminating {
        until: Option<Instant>,
    },
    Killing {
        until: Instant,
    },
}

impl Phase {
    fn terminate(&mut self, until: Option<Instant>) {
        if matches!(self, Self::Running | Self::Lingering { .. }) {
            let tree = ProcessTree::read();
            tree.signal(Signal::TERM);
            // A stopped process could not use its grace period.
            tree.signal(Signal::CONT);
            *self = Self::Terminating { until };
        }
    }

    fn kill(&mut self) {
        if !matches!(self, Self::Killing { .. }) {
            *self = Self::Killing {
                until: Instant::now() + KILL_TIMEOUT,
            };
        }
    }
}

struct Supervisor<'a> {
    parent: &'a Parent,
    socket: &'a UnixStream,
    cgroup: Option<JobCgroup>,
    /// `NAME=VALUE` by name.
    image_env: Vec<(String, CString)>,
    null: File,
}

/// Runs jobs until the agent closes the socket.
pub(super) fn run(parent: &Parent, socket: &UnixStream, cgroup: Option<&Cgroup>) -> io::Result<()> {
    setpgid(None, None)?;
    set_child_subreaper(Some(getpid()))?;
    let image_env = std::env::vars_os().filter_map(|(name, value)| {
        // The image's variables apply to jobs, but the worker's settings do not.
        let name = name
            .into_string()
            .ok()
            .filter(|name| !name.starts_with("QUORATE_"))?;
        let entry = variable(&name, value.as_encoded_bytes()).ok()?;
        Some((name, entry))
    });
    let mut supervisor = Supervisor {
        parent,
        socket,
        cgroup: cgroup.map(|cgroup| JobCgroup::new(cgroup.child(getpid()))),
        image_env: image_env.collect(),
        null: File::open("/dev/null")?,
    };
    loop {
        // Any other request was meant for the job that has just ended.
        if let (Request::Run(command), streams) = channel::receive(socket)? {
            let response = match supervisor.spawn(&command, streams) {
                Ok(pid) => Ok(supervisor.supervise(pid, &command)),
                Err(error) => spawn_failure(error, &command),
            };
            channel::send(socket, &response, &[])?;
        }
    }
}

impl Supervisor<'_> {
    fn spawn(&mut self, command: &Command, streams: Vec<OwnedFd>) -> Result<Pid, SpawnError> {
        let [stdout, stderr] = &streams[..] else {
            return Err(Errno::MFILE.into());
        };
        let arguments = command.arguments.iter().map(|it| CString::new(it.as_str()));
        let own = command
            .env
            .iter()
            .map(|(name, value)| variable(name, value.as_bytes()));
        let own = own.collect::<io::Result<Vec<_>>>()?;
        let inherited = self
            .image_env
            .iter()
            .filter(|(name, _)| !command.env.contains_key(name));
        let env = inherited.map(|(_, entry)| entry).chain(&own);
        self.parent.spawn(&Exec {
            arguments: &arguments.collect::<Result<Vec<_>, _>>()?,
            env: &env.map(CString::as_c_str).collect::<Vec<_>>(),
            dir: &CString::new(command.dir.as_str())?,
            stdio: [self.null.as_fd(), stdout.as_fd(), stderr.as_fd()],
            cgroup_entries: match &mut self.cgroup {
                Some(cgroup) => cgroup.prepare(command.cpu_millis, command.memory_bytes)?,
                None => &[],
            },
        })
    }

    /// Returns when the whole process tree has ended.
    fn supervise(&mut self, main: Pid, command: &Command) -> Completion {
        let mut memory = (self.cgroup.is_none() && command.memory_bytes > 0)
            .then(|| MemoryMonitor::new(command.memory_bytes));
        let (mut phase, mut socket) = (Phase::Running, Some(self.socket));
        let (mut code, mut is_oom) = (None, false);
        let is_reusable = loop {
            let has_timer = memory.is_some() || !matches!(phase, Phase::Running);
            if self
                .parent
                .wait(socket, has_timer.then_some(CHECK_INTERVAL))
            {
                match channel::receive(self.socket) {
                    Ok((Request::Terminate, _)) => phase.terminate(None),
                    Ok(_) => phase.kill(),
                    Err(_) => {
                        socket = None;
                        phase.kill();
                    }
                }
            }
            let has_children = reap(|pid, status| {
                if pid == main && code.is_none() {
                    code = status
                        .exit_status()
                        .or(status.terminating_signal().map(|it| 128 + it));
                }
            });
            if !has_children {
                break true;
            }
            let now = Instant::now();
            if memory
                .as_mut()
                .is_some_and(|memory| memory.is_exceeded(now))
            {
                is_oom = true;
                phase.kill();
            }
            match phase {
                Phase::Running if code.is_some() => {
                    phase = Phase::Lingering {
                        until: now + LINGER_TIMEOUT,
                    }
                }
                Phase::Lingering { until } if until <= now => {
                    phase.terminate(Some(now + command.grace_period))
                }
                Phase::Terminating { until: Some(until) } if until <= now => phase.kill(),
                Phase::Killing { until } if until <= now => break false,
                Phase::Killing { .. } => ProcessTree::read().signal(Signal::KILL),
                _ => {}
            }
        };
        is_oom |= self.cgroup.as_mut().is_some_and(JobCgroup::take_oom_kill) && code != Some(0);
        Completion {
            code,
            error: is_oom.then(|| OUT_OF_MEMORY.into()),
            is_reusable,
        }
    }
}

/// Enforces a memory limit by sampling, where there is no cgroup. The job could otherwise reach
/// the pod's limit, at which the kernel kills the agent and every other job.
struct MemoryMonitor {
    limit: u64,
    sample_at: Instant,
    was_above: bool,
}

impl MemoryMonitor {
    fn new(limit: u64) -> Self {
        Self {
            limit,
            sample_at: Instant::now() + CHECK_INTERVAL,
            was_above: false,
        }
    }

    fn is_exceeded(&mut self, now: Instant) -> bool {
        if now < self.sample_at {
            return false;
        }
        let is_above = ProcessTree::read().exceeds_memory(self.limit);
        // Sampling a large tree takes at most a twentieth of a core.
        self.sample_at = now + CHECK_INTERVAL.max(now.elapsed() * 20);
        // One sample is not enough: during a `vfork`, the parent's memory counts twice.
        std::mem::replace(&mut self.was_above, is_above) && is_above
    }
}

fn variable(name: &str, value: &[u8]) -> io::Result<CString> {
    Ok(CString::new([name.as_bytes(), b"=", value].concat())?)
}

fn spawn_failure(error: SpawnError, command: &Command) -> Response {
    let (code, error) = match error {
        SpawnError::Setup(error) => return Err(format!("cannot start a process: {error}")),
        SpawnError::Chdir(error) => (
            None,
            format!("cannot enter its workingDir {:?}: {error}", command.dir),
        ),
        SpawnError::Exec(error) => (
            // The codes of a shell.
            Some(if error.kind() == ErrorKind::NotFound {
                127
            } else {
                126
            }),
            format!(
                "cannot execute {:?} on the worker: {error}",
                command.arguments[0]
            ),
        ),
    };
    Ok(Completion {
        code,
        error: Some(error),
        is_reusable: true,
    })
}
