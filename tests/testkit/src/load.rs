//! Runs a client workload throughout a fault test, measures availability around each fault, and checks the history at the end.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;

use crate::{Credentials, RunningWorkload, Workload};

/// Writes that must be acknowledged before the first fault, and after each.
const WRITES: usize = 250;
/// The same for clients that send few requests.
const SLOW_WRITES: usize = 50;
/// The same in a soak run: about ten seconds of writes.
const SOAK_WRITES: usize = 5_000;
/// The same in a soak run for clients that send few requests. The slowest take about 40 seconds for these.
const SLOW_SOAK_WRITES: usize = 500;
/// How long a fault lasts in a soak run.
const SOAK_FAULT_DURATION: Duration = Duration::from_secs(10);
/// Writes that must be acknowledged during a fault. It is low because clients spend most of that time in timeouts.
const WRITES_DURING_FAULT: usize = 25;
/// The longest allowed time without an acknowledged write.
const MAX_WRITE_GAP: Duration = Duration::from_secs(30);
/// How often progress is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The expected availability during a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The resource keeps serving.
    Service,
    /// A total outage: nothing can be acknowledged while it lasts.
    Outage,
}

/// Whether this is a soak run, in which tests take longer. `make soak` sets `QUORATE_SOAK`.
#[must_use]
pub fn is_soak() -> bool {
    std::env::var_os("QUORATE_SOAK").is_some()
}

/// Running clients, and the name that their figures are printed under.
pub struct Load {
    name: String,
    /// The acknowledged writes that show that the resource is serving.
    writes: usize,
    clients: Box<dyn RunningWorkload>,
    runtime: Runtime,
}

impl Load {
    /// Starts the workload on these base URLs, and waits for its first acknowledged writes.
    ///
    /// # Errors
    /// The clients cannot start, or are not served.
    pub fn start(name: &str, endpoints: Vec<String>, workload: impl Workload) -> Result<Self> {
        Self::start_as(name, endpoints, &Credentials::default(), workload)
    }

    /// [`Load::start`] for clients that log in.
    ///
    /// # Errors
    /// As [`Load::start`].
    pub fn start_as(
        name: &str,
        endpoints: Vec<String>,
        credentials: &Credentials,
        workload: impl Workload,
    ) -> Result<Self> {
        let writes = if is_soak() { SOAK_WRITES } else { WRITES };
        Self::start_with(name, endpoints, credentials, workload, writes)
    }

    /// [`Load::start`] for clients with long pauses. It waits for fewer writes, also after each fault.
    ///
    /// # Errors
    /// As [`Load::start`].
    pub fn start_slow(name: &str, endpoints: Vec<String>, workload: impl Workload) -> Result<Self> {
        Self::start_slow_as(name, endpoints, &Credentials::default(), workload)
    }

    /// [`Load::start_slow`] for clients that log in.
    ///
    /// # Errors
    /// As [`Load::start`].
    pub fn start_slow_as(
        name: &str,
        endpoints: Vec<String>,
        credentials: &Credentials,
        workload: impl Workload,
    ) -> Result<Self> {
        let writes = if is_soak() {
            SLOW_SOAK_WRITES
        } else {
            SLOW_WRITES
        };
        Self::start_with(name, endpoints, credentials, workload, writes)
    }

    fn start_with(
        name: &str,
        endpoints: Vec<String>,
        credentials: &Credentials,
        workload: impl Workload,
        writes: usize,
    ) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let clients = workload.start_as(endpoints, credentials, &runtime)?;
        let load = Self {
            name: name.to_owned(),
            writes,
            clients,
            runtime,
        };
        load.wait_served()?;
        Ok(load)
    }

    /// Sends later operations to these base URLs.
    pub fn set_endpoints(&self, endpoints: Vec<String>) {
        self.clients.set_endpoints(endpoints);
    }

    /// Waits for enough further acknowledged writes to show that the resource is serving.
    ///
    /// # Errors
    /// No write is acknowledged for too long.
    pub fn wait_served(&self) -> Result<()> {
        self.wait_acknowledged(self.writes)
    }

    /// Waits until clients are served during a fault. A soak run waits at least ten seconds.
    ///
    /// # Errors
    /// No write is acknowledged for too long.
    pub fn wait_served_during_fault(&self) -> Result<()> {
        if is_soak() {
            std::thread::sleep(SOAK_FAULT_DURATION);
        }
        self.wait_acknowledged(WRITES_DURING_FAULT)
    }

    /// Waits for `wanted` further acknowledged writes.
    ///
    /// # Errors
    /// No write is acknowledged for too long.
    pub fn wait_acknowledged(&self, wanted: usize) -> Result<()> {
        let from = self.clients.now();
        let (mut seen, mut last) = (0, Instant::now());
        while seen < wanted {
            std::thread::sleep(POLL_INTERVAL);
            let (_, writes) = self.clients.acknowledged(from, self.clients.now());
            if writes > seen {
                (seen, last) = (writes, Instant::now());
            }
            ensure!(
                last.elapsed() < MAX_WRITE_GAP,
                "{seen} writes were acknowledged, and then none for {MAX_WRITE_GAP:?}; last error: {:?}",
                self.clients.last_error()
            );
        }
        Ok(())
    }

    /// Measures one fault. Runs `inject`, which returns when the fault is over, and waits until clients are served again.
    /// Prints their statistics, and returns the longest time without writes.
    ///
    /// # Errors
    /// `inject` fails, or no write is acknowledged for too long.
    pub fn measure_fault(
        &self,
        fault: &str,
        expect: Expect,
        inject: impl FnOnce() -> Result<()>,
    ) -> Result<Duration> {
        let from = self.clients.now();
        inject().with_context(|| fault.to_owned())?;
        self.wait_served()
            .with_context(|| format!("after {fault}"))?;
        let without = self.report(fault, from);
        ensure!(
            expect == Expect::Outage || without < MAX_WRITE_GAP,
            "{fault}: {without:?} without writes"
        );
        Ok(without)
    }

    /// The clients' time, in microseconds.
    pub(crate) fn now(&self) -> u64 {
        self.clients.now()
    }

    /// Prints the clients' statistics since `from`. Returns the longest time without writes.
    pub(crate) fn report(&self, fault: &str, from: u64) -> Duration {
        let to = self.now();
        let (acknowledged, _) = self.clients.acknowledged(from, to);
        let lost = self.clients.lost(from, to);
        let lost = lost.map_or_else(String::new, |lost| format!(", {lost} not"));
        let without = Duration::from_micros(self.clients.longest_without_writes(from, to));
        println!(
            "{}: {fault}: {:.1} s, {acknowledged} acknowledged{lost}, {:.2} s without writes",
            self.name,
            (to - from) as f64 / 1e6,
            without.as_secs_f64()
        );
        without
    }

    /// Ends the run: reads everything back from every member, and checks the whole history.
    ///
    /// # Errors
    /// A member cannot be read, or the check fails.
    pub fn finish(self, endpoints: &[String]) -> Result<()> {
        let verdict = self.clients.check(endpoints, &self.runtime)?;
        println!("{}: {verdict}", self.name);
        Ok(())
    }
}
