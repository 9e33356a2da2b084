//! A benchmarked server process: started, awaited until it listens, and killed on drop.

use std::ffi::OsStr;
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running server.
pub struct Process(Child);

/// A command that runs `program` on the first CPU and discards its output.
pub fn pinned(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("taskset");
    command.args(["-c", "0"]).arg(program);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

impl Process {
    /// Runs `command`, and returns when it accepts connections at `address`.
    pub fn start(command: &mut Command, address: &str) -> Result<Self> {
        Self::start_within(command, address, START_TIMEOUT)
    }

    /// Like [`Self::start`], for a server that starts slowly.
    pub fn start_within(command: &mut Command, address: &str, timeout: Duration) -> Result<Self> {
        // Otherwise the load would go to a server that the benchmark did not start.
        drop(TcpListener::bind(address).with_context(|| format!("{address} is not free"))?);
        let mut process = Self::spawn(command)?;
        let started = Instant::now();
        while TcpStream::connect(address).is_err() {
            let is_starting = process.0.try_wait()?.is_none() && started.elapsed() < timeout;
            ensure!(is_starting, "{command:?} does not listen at {address}");
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(process)
    }

    /// Runs `command`, and does not wait for it.
    pub fn spawn(command: &mut Command) -> Result<Self> {
        let child = command.stdin(Stdio::null()).spawn();
        let child = child.with_context(|| format!("cannot run {command:?}"))?;
        Ok(Self(child))
    }

    /// The process ID.
    pub fn pid(&self) -> Result<i32> {
        Ok(self.0.id().try_into()?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
