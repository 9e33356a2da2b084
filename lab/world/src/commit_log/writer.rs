//! A producer that others wrote, and what it is given to write.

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

/// So many records wait for their acknowledgement at most: as fast as the broker takes them, it gets more.
const IN_FLIGHT: &str = "queue.buffering.max.messages=1000";
/// A broker that was cut off says nothing any more: what was sent to it is sent to the next.
const PATIENCE: [&str; 6] = [
    "-X",
    "socket.timeout.ms=3000",
    "-X",
    "request.timeout.ms=2000",
    // The name of a pod that was replaced leads to its old address for a moment, where nobody refuses.
    "-X",
    "socket.connection.setup.timeout.ms=3000",
];
/// So many it writes before it rests.
const AT_A_TIME: u64 = 100;

/// kcat, which writes rising numbers all the time and tries again what nobody acknowledged, each record once.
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
        let input = child.stdin.take().context("its input")?;
        let told = child.stderr.take().context("what it tells")?;
        let over = Arc::<AtomicBool>::default();
        let until = Arc::clone(&over);
        Ok(Self {
            child,
            numbers: Some(std::thread::spawn(move || write(input, rest, &until))),
            listener: Some(std::thread::spawn(move || witness.listen(told))),
            over,
        })
    }

    /// Ends it; answers how many records were written, all of which are acknowledged.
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

/// A test that failed leaves nobody who writes.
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
