//! A second process that kills the jobs when the agent dies, or is paused beyond its lease.

use std::collections::BTreeMap;
use std::io::{self, PipeWriter, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};

use super::cgroup::Cgroup;

/// The argument with which the binary runs as the watchdog.
pub(crate) const ARGUMENT: &str = "__watchdog";
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The clock of leases. Both processes read the same one, and it runs while the machine is suspended.
pub(super) fn now() -> Duration {
    clock_gettime(ClockId::Boottime)
        .try_into()
        .unwrap_or_default()
}

/// A line on the watchdog's standard input. Jobs are named by their process group.
#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    LeaseUntil(Duration),
    Started(i32, Cgroup),
    Ended(i32),
}

pub(super) struct Watchdog(Mutex<PipeWriter>);

impl Watchdog {
    pub fn spawn() -> io::Result<(Self, Child)> {
        let (reader, writer) = io::pipe()?;
        let child = Command::new(std::env::current_exe()?)
            .arg(ARGUMENT)
            .stdin(reader)
            .process_group(0)
            .spawn()?;
        Ok((Self(Mutex::new(writer)), child))
    }

    /// A failure means that the watchdog has exited, which ends the worker.
    pub fn send(&self, message: &Message) {
        let line = serde_json::to_string(message).unwrap_or_default() + "\n";
        _ = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .write_all(line.as_bytes());
    }
}

pub(super) fn signal_group(group: i32, signal: Signal) {
    _ = Pid::from_raw(group)
        .filter(|_| group > 1)
        .map(|group| kill_process_group(group, signal));
}

/// Runs until standard input is closed.
pub(crate) fn run() {
    let (sender, messages) = mpsc::channel();
    std::thread::spawn(move || {
        let mut parsed = io::stdin()
            .lines()
            .map_while(|line| serde_json::from_str::<Message>(&line.ok()?).ok());
        parsed.try_for_each(|message| sender.send(message))
    });
    let (mut jobs, mut lease_until) = (BTreeMap::new(), Duration::MAX);
    loop {
        match messages.recv_timeout(CHECK_INTERVAL) {
            Ok(Message::LeaseUntil(at)) => lease_until = at,
            Ok(Message::Started(group, cgroup)) => _ = jobs.insert(group, cgroup),
            Ok(Message::Ended(group)) => _ = jobs.remove(&group),
            Err(RecvTimeoutError::Timeout) if now() < lease_until => {}
            Err(error) => {
                jobs.keys()
                    .for_each(|group| signal_group(*group, Signal::KILL));
                std::mem::take(&mut jobs).values().for_each(Cgroup::destroy);
                if error == RecvTimeoutError::Disconnected {
                    return;
                }
            }
        }
    }
}
