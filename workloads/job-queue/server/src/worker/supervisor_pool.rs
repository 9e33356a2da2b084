//! The agent's connections to the watchdog and the supervisors.

use std::io::{self, PipeWriter};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::net::{RecvFlags, recv};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::process::Child;

use super::channel;
use super::supervisor::{Command, Completion, Request, Response};
use super::watchdog::{ARGUMENT, Config, Message};

const MAX_IDLE_SUPERVISORS: usize = 32;
/// A smaller extension of the lease is not worth waking the watchdog.
const LEASE_STEP: Duration = Duration::from_millis(100);

pub(super) struct SupervisorPool(Mutex<Inner>);

struct Inner {
    watchdog: UnixStream,
    lease_until: Duration,
    idle: Vec<SupervisorHandle>,
}

impl SupervisorPool {
    /// Starts the watchdog.
    pub fn new(config: &Config) -> io::Result<(Self, Child)> {
        let (watchdog, remote) = UnixStream::pair()?;
        let child = tokio::process::Command::new(std::env::current_exe()?)
            .arg(ARGUMENT)
            .stdin(OwnedFd::from(remote))
            .process_group(0)
            .spawn()?;
        channel::send(&watchdog, config, &[])?;
        let inner = Inner {
            watchdog,
            lease_until: Duration::ZERO,
            idle: Vec::new(),
        };
        Ok((Self(Mutex::new(inner)), child))
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_lease(&self, until: Duration) {
        let mut inner = self.lock();
        if !(inner.lease_until..inner.lease_until + LEASE_STEP).contains(&until) {
            inner.lease_until = until;
            // A failure means that the watchdog has exited, which ends the worker.
            _ = channel::send(&inner.watchdog, &Message::LeaseUntil(until), &[]);
        }
    }

    /// Passes a command to an idle or new supervisor. Blocks.
    pub fn run(&self, command: Command, streams: [PipeWriter; 2]) -> io::Result<SupervisorHandle> {
        let (request, streams) = (Request::Run(command), streams.each_ref().map(AsFd::as_fd));
        // An expired lease has killed the idle supervisors too.
        for supervisor in std::iter::from_fn(|| self.lock().idle.pop()) {
            if channel::send(supervisor.0.get_ref(), &request, &streams).is_ok() {
                return Ok(supervisor);
            }
        }
        let (socket, remote) = UnixStream::pair()?;
        channel::send(
            &self.lock().watchdog,
            &Message::ForkSupervisor,
            &[remote.as_fd()],
        )?;
        drop(remote);
        #[expect(deprecated, reason = "it is sound for an owned descriptor")]
        let socket = AsyncFd::with_interest(socket, Interest::READABLE)?;
        channel::send(socket.get_ref(), &request, &streams)?;
        Ok(SupervisorHandle(socket))
    }

    /// Keeps a supervisor whose job has ended.
    pub fn release(&self, supervisor: SupervisorHandle) {
        let idle = &mut self.lock().idle;
        if idle.len() < MAX_IDLE_SUPERVISORS {
            idle.push(supervisor);
        }
    }

    /// Makes the watchdog kill what is left, clean up and exit.
    pub fn close(&self) {
        _ = self.lock().watchdog.shutdown(Shutdown::Both);
    }
}

/// Dropping it ends the supervisor and its job.
pub(super) struct SupervisorHandle(AsyncFd<UnixStream>);

impl SupervisorHandle {
    /// A failure shows in [`Self::wait`].
    pub fn send(&self, request: &Request) {
        _ = channel::send(self.0.get_ref(), request, &[]);
    }

    /// Waits until the job's whole process tree has ended. Cancel safe.
    pub async fn wait(&self) -> io::Result<Completion> {
        let response = self.0.async_io(Interest::READABLE, |socket| {
            recv(socket, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT)?;
            channel::receive::<Response>(socket)
        });
        match response.await {
            Ok((response, _)) => response.map_err(io::Error::other),
            Err(_) => Err(io::Error::other("its supervisor process was killed")),
        }
    }
}
