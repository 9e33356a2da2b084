//! Client load for CommitLog fault tests: kcat produces and consumes increasing numbers, and a checker verifies that each is
//! stored exactly once and in order.

mod checker;
pub(crate) mod declaration_fixture;
pub(crate) mod fixture;
mod kafka;
mod kcat;
pub(crate) mod open_transaction_fixture;
pub(crate) mod scram_fixture;
pub(crate) mod single_broker;
pub(crate) mod transaction_fixture;
mod writer;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;

use self::checker::LiveChecker;
use self::kcat::Kcat;
use self::writer::Writer;
use crate::progress::Progress;
use crate::{Credentials, RunningWorkload, Workload};

pub use kafka::{Brokers, Kafka};

/// The workload's topic. Only partition 0 is used.
pub const TOPIC: &str = "numbers";
/// The workload's settings.
#[derive(Clone, Debug)]
pub struct Numbers {
    /// The pause after every 100 records.
    pub pause: Duration,
    /// The DNS server; `None` uses the system resolver.
    pub nameserver: Option<IpAddr>,
    /// How often the acknowledgements are counted, and a consumer that has exited is restarted.
    pub poll_interval: Duration,
}

impl Default for Numbers {
    fn default() -> Self {
        Self {
            // The checker keeps every record.
            pause: Duration::from_millis(2),
            nameserver: None,
            poll_interval: Duration::from_millis(100),
        }
    }
}

/// The running workload.
struct RunningLoad {
    writer: Writer,
    checker: LiveChecker,
    progress: Arc<Progress>,
    addresses: Arc<Mutex<String>>,
    kcat: Kcat,
    stop: Arc<AtomicBool>,
    poller: Option<JoinHandle<()>>,
}

impl Workload for Numbers {
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        _: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>> {
        let Self {
            pause,
            nameserver,
            poll_interval,
        } = self;
        let kcat = Kcat {
            nameserver,
            credentials: credentials.clone(),
        };
        let first = addresses(&endpoints)?;
        let checker = LiveChecker::default();
        let writer = Writer::start(&first, pause, &kcat, checker.clone())?;
        let (progress, stop) = (Progress::begin(), Arc::<AtomicBool>::default());
        let addresses = Arc::new(Mutex::new(first));
        let (poller_progress, until, bootstrap) =
            (progress.clone(), stop.clone(), addresses.clone());
        let follower = checker.clone();
        let poller_kcat = kcat.clone();
        let poller = std::thread::spawn(move || {
            while !until.load(Ordering::Relaxed) {
                let bootstrap = bootstrap
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone();
                let delivered = follower.delivered();
                poller_progress.count(delivered, 0);
                if delivered > 0 {
                    // The final check fails if the consumer never started.
                    let _ = follower.start_consumer(&bootstrap, &poller_kcat);
                }
                std::thread::sleep(poll_interval);
            }
            follower.stop_consumer();
        });
        Ok(Box::new(RunningLoad {
            writer,
            checker,
            progress,
            addresses,
            kcat,
            stop,
            poller: Some(poller),
        }))
    }
}

impl RunningWorkload for RunningLoad {
    /// Only the consumer needs them: the producer discovers brokers through metadata.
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

    fn check(mut self: Box<Self>, endpoints: &[String], _: &Runtime) -> Result<String> {
        let written = self.writer.finish()?;
        self.stop.store(true, Ordering::Relaxed);
        let poller = self.poller.take().map(JoinHandle::join);
        ensure!(
            poller.is_some_and(|ended| ended.is_ok()),
            "a thread panicked"
        );
        self.checker
            .check(&addresses(endpoints)?, &self.kcat, written)
    }
}

/// Stops the poller and the consumer if a test fails.
impl Drop for RunningLoad {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.checker.stop_consumer();
    }
}

/// The bootstrap list for kcat.
fn addresses(endpoints: &[String]) -> Result<String> {
    let addresses = endpoints.iter().map(|one| Some(one.split_once("://")?.1));
    let addresses = addresses.collect::<Option<Vec<_>>>();
    Ok(addresses.context("expected URLs")?.join(","))
}
