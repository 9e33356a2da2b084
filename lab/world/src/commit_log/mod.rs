//! Clients of a CommitLog that others wrote (kcat), and their judge: of rising numbers each is there, once and in order.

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

/// What it writes to, in the first partition.
pub const TOPIC: &str = "numbers";
/// How the client behaves.
#[derive(Clone, Debug)]
pub struct Numbers {
    /// How long it rests between hundreds of records.
    pub rest: Duration,
    /// Whom it asks for names; without it, whomever the machine asks.
    pub nameserver: Option<IpAddr>,
    /// How often is asked how many records there are.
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

/// The client at work.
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
                // Without an answer there may be more, and nobody knows.
                if let Ok(end) = end(&whom, nameserver) {
                    told.count(end, 0);
                    // The judge misses one that never began.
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
    /// The writer hears of brokers from brokers.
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

/// A test that failed leaves nobody who asks.
impl Drop for Written {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        self.witness.dismiss();
    }
}

/// How kcat is told of brokers.
fn addresses(endpoints: &[String]) -> Result<String> {
    let addresses = endpoints.iter().map(|one| one.strip_prefix("kafka://"));
    let addresses = addresses.collect::<Option<Vec<_>>>();
    Ok(addresses.context("URLs of Kafka's")?.join(","))
}

/// How many records are acknowledged.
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
