//! The watchdog: a process that kills the jobs when the agent dies, or is paused beyond its lease.
//!
//! It also forks the supervisors, because it is small and has one thread. As their subreaper, it
//! inherits and kills the job of a supervisor that dies.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, set_child_subreaper};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::cgroup::Cgroup;
use super::process_tree::{ProcessTree, reap};
use super::supervisor::{self, KILL_TIMEOUT};
use super::sys::Parent;
use super::{channel, landlock};

/// The argument with which the binary runs as the watchdog.
pub(crate) const ARGUMENT: &str = "__watchdog";
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The clock of leases. Both processes read the same one, and it runs while the machine is suspended.
pub(super) fn now() -> Duration {
    clock_gettime(ClockId::Boottime)
        .try_into()
        .unwrap_or_default()
}

/// The first message on the socket that is the watchdog's standard input.
#[derive(Serialize, Deserialize)]
pub(super) struct Config {
    pub cgroup: Option<Cgroup>,
    /// The directory with the pool's token, if it can be hidden from jobs.
    pub hidden_dir: Option<PathBuf>,
    /// The link to the scratch folder, which the watchdog removes when it exits.
    pub scratch_link: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    LeaseUntil(Duration),
    /// Carries the socket that the supervisor serves.
    ForkSupervisor,
}

/// The supervisors, each with a copy of its socket. The copy hides a supervisor's death from the
/// agent until its job is dead too, so that the next attempt cannot overlap with it.
#[derive(Default)]
struct Supervisors {
    live: HashMap<Pid, OwnedFd>,
    /// Each with the time until which its job is awaited.
    dead: Vec<(Pid, OwnedFd, Duration)>,
}

impl Supervisors {
    /// Kills the orphans of dead supervisors, and then removes their cgroups.
    fn clean_up(&mut self, cgroup: Option<&Cgroup>) {
        reap(|pid, _| {
            let socket = self.live.remove(&pid);
            self.dead
                .extend(socket.map(|socket| (pid, socket, now() + KILL_TIMEOUT)));
        });
        if self.dead.is_empty() {
            return;
        }
        let orphans = ProcessTree::read_except(|pid| self.live.contains_key(pid));
        orphans.signal(Signal::KILL);
        for (pid, ..) in self
            .dead
            .extract_if(.., |(.., until)| orphans.is_empty() || *until <= now())
        {
            if let Some(cgroup) = cgroup {
                cgroup.child(pid).remove();
            }
        }
    }
}

/// Runs until the agent has closed the socket, and all jobs are dead.
pub(crate) fn run() -> io::Result<()> {
    let agent = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let (config, _) = channel::receive::<Config>(&agent)?;
    let (parent, cgroup) = (Parent::new()?, config.cgroup.as_ref());
    set_child_subreaper(Some(getpid()))?;
    // Every supervisor and job inherits this. Only the agent needs the token.
    if let Some(directory) = &config.hidden_dir {
        landlock::hide(directory)?;
    }
    let (mut supervisors, mut lease_until) = (Supervisors::default(), Duration::MAX);
    loop {
        if parent.wait(Some(&agent), Some(CHECK_INTERVAL)) {
            match channel::receive(&agent) {
                Ok((Message::LeaseUntil(at), _)) => lease_until = at,
                Ok((Message::ForkSupervisor, mut files)) => {
                    let Some(socket) = files.pop() else { continue };
                    match parent.fork() {
                        Ok(Some(pid)) => _ = supervisors.live.insert(pid, socket),
                        Ok(None) => {
                            drop(supervisors);
                            // The agent reports a supervisor that exits during a job.
                            _ = supervisor::run(&parent, &socket.into(), cgroup);
                            return Ok(());
                        }
                        Err(error) => {
                            let response: supervisor::Response =
                                Err(format!("cannot fork: {error}"));
                            _ = channel::send(&socket.into(), &response, &[]);
                        }
                    }
                }
                Err(_) => break,
            }
        } else if lease_until <= now() && !supervisors.live.is_empty() {
            // Each supervisor dies before its job, so it cannot report the kill as a failure.
            ProcessTree::read().signal(Signal::KILL);
        }
        supervisors.clean_up(cgroup);
    }
    _ = std::fs::remove_file(&config.scratch_link);
    while !supervisors.live.is_empty() || !supervisors.dead.is_empty() {
        ProcessTree::read().signal(Signal::KILL);
        parent.wait(None, Some(CHECK_INTERVAL));
        supervisors.clean_up(cgroup);
    }
    Ok(())
}
