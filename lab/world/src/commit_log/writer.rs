//! The workload's producer: kcat, fed with increasing numbers.

use std::io::{BufWriter, Write};
use std::net::IpAddr;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::TOPIC;
use super::witness::Witness;
use crate::names::program;

/// Limit on unacknowledged records, which gives backpressure.
const IN_FLIGHT: &str = "queue.buffering.max.messages=1000";
/// Short timeouts, so that requests to a partitioned broker are retried on the new leader.
const PATIENCE: [&str; 6] = [
    "-X",
    "socket.timeout.ms=3000",
    "-X",
    "request.timeout.ms=2000",
    // A replaced pod's name briefly resolves to its old address, where connections hang.
    "-X",
    "socket.connection.setup.timeout.ms=3000",
];
/// Records between pauses.
const AT_A_TIME: u64 = 100;

/// An idempotent kcat producer that writes increasing numbers and retries until each is acknowledged.
pub struct Writer {
    child: Child,
    numbers: Option<JoinHandle<std::io::Result<u64>>>,
    listener: Option<JoinHandle<()>>,
    over: Arc<AtomicBool>,
}

impl Writer {
    pub fn start(
        addresses: &str,
        rest: Duration,
        nameserver: Option<IpAddr>,
        witness: Witness,
    ) -> Result<Self> {
        let mut child = program("kcat", nameserver)
            .args(["-b", addresses, "-P", "-t", TOPIC, "-p", "0", "-E", "-vv"])
            .args(PATIENCE)
            .args(["-X", "enable.idempotence=true", "-X", IN_FLIGHT])
            .args(["-X", "reconnect.backoff.max.ms=200"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("please install kcat")?;
        let input = child.stdin.take().context("kcat has no stdin")?;
        let told = child.stderr.take().context("kcat has no stderr")?;
        let over = Arc::<AtomicBool>::default();
        let until = Arc::clone(&over);
        Ok(Self {
            child,
            numbers: Some(std::thread::spawn(move || write(input, rest, &until))),
            listener: Some(std::thread::spawn(move || witness.listen(told))),
            over,
        })
    }

    /// Stops the producer and returns the number of records written. All of them are acknowledged.
    pub fn finish(&mut self) -> Result<u64> {
        self.over.store(true, Ordering::Relaxed);
        let numbers = self.numbers.take().and_then(|numbers| numbers.join().ok());
        let numbers = numbers.context("a thread panicked")?;
        let ended = self.child.wait()?;
        ensure!(ended.success(), "kcat: {ended}");
        let listened = self.listener.take().and_then(|one| one.join().ok());
        listened.context("a thread panicked")?;
        Ok(numbers?)
    }
}

/// Stops the producer if a test fails.
impl Drop for Writer {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn write(input: ChildStdin, rest: Duration, over: &AtomicBool) -> std::io::Result<u64> {
    let mut input = BufWriter::new(input);
    let mut next = 0_u64;
    while !over.load(Ordering::Relaxed) {
        writeln!(input, "{next}")?;
        next += 1;
        if !rest.is_zero() && next.is_multiple_of(AT_A_TIME) {
            input.flush()?;
            std::thread::sleep(rest);
        }
    }
    input.flush()?;
    Ok(next)
}
