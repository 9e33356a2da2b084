//! The CommitLog test workload: kcat produces and consumes increasing numbers, and a checker verifies that each is stored exactly
//! once and in order.

pub(crate) mod fixture;
mod kafka;
mod witness;
mod writer;

use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;

use self::witness::Witness;
use self::writer::Writer;
use crate::names::program;
use crate::progress::Progress;
use crate::{AtWork, Workload};

pub use kafka::{Brokers, Kafka};

/// The workload's topic. Only partition 0 is used.
pub const TOPIC: &str = "numbers";
/// The workload's settings.
#[derive(Clone, Debug)]
pub struct Numbers {
    /// The pause after every 100 records.
    pub rest: Duration,
    /// The DNS server; `None` uses the system resolver.
    pub nameserver: Option<IpAddr>,
    /// How often the high watermark is polled.
    pub looks_every: Duration,
}

impl Default for Numbers {
    fn default() -> Self {
        Self {
            // The checker keeps every record.
            rest: Duration::from_millis(2),
            nameserver: None,
            looks_every: Duration::from_millis(100),
        }
    }
}

/// The running workload.
struct Written {
    writer: Writer,
    witness: Witness,
    progress: Arc<Progress>,
    addresses: Arc<Mutex<String>>,
    nameserver: Option<IpAddr>,
    over: Arc<AtomicBool>,
    looks: Option<JoinHandle<()>>,
}

impl Workload for Numbers {
    fn start(self, endpoints: Vec<String>, _: &Runtime) -> Result<Box<dyn AtWork>> {
        let Self {
            rest,
            nameserver,
            looks_every,
        } = self;
        let first = addresses(&endpoints)?;
        let witness = Witness::default();
        let writer = Writer::start(&first, rest, nameserver, witness.clone())?;
        let (progress, over) = (Progress::begin(), Arc::<AtomicBool>::default());
        let addresses = Arc::new(Mutex::new(first));
        let (told, until, whom) = (progress.clone(), over.clone(), addresses.clone());
        let follower = witness.clone();
        let looks = std::thread::spawn(move || {
            while !until.load(Ordering::Relaxed) {
                let whom = whom.lock().unwrap_or_else(PoisonError::into_inner).clone();
                // A failed poll says nothing about progress.
                if let Ok(end) = end(&whom, nameserver) {
                    told.count(end, 0);
                    // The final check fails if the consumer never started.
                    let _ = follower.follow(&whom, nameserver);
                }
                std::thread::sleep(looks_every);
            }
            follower.dismiss();
        });
        Ok(Box::new(Written {
            writer,
            witness,
            progress,
            addresses,
            nameserver,
            over,
            looks: Some(looks),
        }))
    }
}

impl AtWork for Written {
    /// Only the poller and the consumer need them: the producer discovers brokers through metadata.
    fn set_endpoints(&self, endpoints: Vec<String>) {
        if let Ok(now) = addresses(&endpoints) {
            *self
                .addresses
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = now;
        }
    }

    fn now(&self) -> u64 {
        self.progress.now()
    }

    fn acknowledged(&self, from: u64, to: u64) -> (usize, usize) {
        let writes = self.progress.acknowledged(from, to);
        (writes, writes)
    }

    fn longest_without_writes(&self, from: u64, to: u64) -> u64 {
        self.progress.longest_without_writes(from, to)
    }

    fn judge(mut self: Box<Self>, endpoints: &[String], _: &Runtime) -> Result<String> {
        let written = self.writer.finish()?;
        self.over.store(true, Ordering::Relaxed);
        let looks = self.looks.take().map(JoinHandle::join);
        ensure!(
            looks.is_some_and(|ended| ended.is_ok()),
            "a thread panicked"
        );
        self.witness
            .judge(&addresses(endpoints)?, self.nameserver, written)
    }
}

/// Stops the poller and the consumer if a test fails.
impl Drop for Written {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        self.witness.dismiss();
    }
}

/// The bootstrap list for kcat.
fn addresses(endpoints: &[String]) -> Result<String> {
    let addresses = endpoints.iter().map(|one| one.strip_prefix("kafka://"));
    let addresses = addresses.collect::<Option<Vec<_>>>();
    Ok(addresses.context("expected kafka:// URLs")?.join(","))
}

/// The high watermark, which is the number of acknowledged records.
fn end(addresses: &str, nameserver: Option<IpAddr>) -> Result<u64> {
    let mut asked: Command = program("kcat", nameserver);
    asked.args([
        "-b",
        addresses,
        "-Q",
        "-t",
        &format!("{TOPIC}:0:-1"),
        "-m",
        "1",
    ]);
    let said = asked.stderr(Stdio::null()).output()?.stdout;
    let said = String::from_utf8(said)?;
    let offset = said.trim().rsplit(' ').next().context("an offset")?;
    offset.parse().with_context(|| said.clone())
}
