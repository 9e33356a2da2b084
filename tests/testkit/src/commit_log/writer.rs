//! The producer of the CommitLog fault tests: kcat, fed with increasing numbers.

use std::io::{BufWriter, Write};
use std::process::{Child, ChildStdin, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::TOPIC;
use super::checker::LiveChecker;
use super::kcat::Kcat;

/// Limit on unacknowledged records, which gives backpressure.
const IN_FLIGHT: &str = "queue.buffering.max.messages=1000";
/// Short timeouts, so that requests to a partitioned broker are retried on the new leader.
const TIMEOUT_ARGS: [&str; 6] = [
    "-X",
    "socket.timeout.ms=3000",
    "-X",
    "request.timeout.ms=2000",
    // A replaced pod's name briefly resolves to its old address, where connections hang.
    "-X",
    "socket.connection.setup.timeout.ms=3000",
];
/// Records between pauses.
const RECORDS_PER_PAUSE: u64 = 100;

/// An idempotent kcat producer that writes increasing numbers and retries until each is acknowledged.
pub struct Writer {
    child: Child,
    numbers: Option<JoinHandle<std::io::Result<u64>>>,
    listener: Option<JoinHandle<()>>,
    stop: Arc<AtomicBool>,
}

impl Writer {
    pub fn start(
        addresses: &str,
        pause: Duration,
        kcat: &Kcat,
        checker: LiveChecker,
    ) -> Result<Self> {
        let mut child = kcat
            .command(addresses)
            .args(["-P", "-t", TOPIC, "-p", "0", "-E", "-vv"])
            .args(TIMEOUT_ARGS)
            .args(["-X", "enable.idempotence=true", "-X", IN_FLIGHT])
            .args(["-X", "reconnect.backoff.max.ms=200"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("please install kcat")?;
        let input = child.stdin.take().context("kcat has no stdin")?;
        let reports = child.stderr.take().context("kcat has no stderr")?;
        let stop = Arc::<AtomicBool>::default();
        let until = Arc::clone(&stop);
        Ok(Self {
            child,
            numbers: Some(std::thread::spawn(move || write(input, pause, &until))),
            listener: Some(std::thread::spawn(move || checker.listen(reports))),
            stop,
        })
    }

    /// Stops the producer and returns the number of records written. All of them are acknowledged.
    pub fn finish(&mut self) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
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
        self.stop.store(true, Ordering::Relaxed);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn write(input: ChildStdin, pause: Duration, stop: &AtomicBool) -> std::io::Result<u64> {
    let mut input = BufWriter::new(input);
    let mut next = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        writeln!(input, "{next}")?;
        next += 1;
        if !pause.is_zero() && next.is_multiple_of(RECORDS_PER_PAUSE) {
            input.flush()?;
            std::thread::sleep(pause);
        }
    }
    input.flush()?;
    Ok(next)
}
