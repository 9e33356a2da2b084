//! The traits that each resource kind implements for fault tests: a client workload and its checker.

use anyhow::Result;
use tokio::runtime::Runtime;

use crate::Credentials;

/// A workload that has not started yet.
pub trait Workload: Sized {
    /// Starts the clients on these base URLs. Each always has an operation in flight.
    ///
    /// # Errors
    /// When they cannot start.
    fn start_as(
        self,
        endpoints: Vec<String>,
        credentials: &Credentials,
        runtime: &Runtime,
    ) -> Result<Box<dyn RunningWorkload>>;

    /// [`Self::start_as`] for anonymous clients.
    ///
    /// # Errors
    /// When they cannot start.
    fn start(self, endpoints: Vec<String>, runtime: &Runtime) -> Result<Box<dyn RunningWorkload>> {
        self.start_as(endpoints, &Credentials::default(), runtime)
    }
}

/// A running workload. Times are microseconds since it started.
pub trait RunningWorkload: Send + Sync {
    /// Sends later operations to these base URLs.
    fn set_endpoints(&self, endpoints: Vec<String>);

    /// The current time.
    fn now(&self) -> u64;

    /// How many operations were acknowledged in this time, and how many of them were writes.
    fn acknowledged(&self, from: u64, to: u64) -> (usize, usize);

    /// How many operations were refused or timed out in this time. `None` for clients that retry internally.
    fn lost(&self, _from: u64, _to: u64) -> Option<usize> {
        None
    }

    /// The error of the latest operation that had one.
    fn last_error(&self) -> Option<String> {
        None
    }

    /// The longest part of this time in which no write was acknowledged.
    fn longest_without_writes(&self, from: u64, to: u64) -> u64;

    /// Stops the clients, reads the final state through each base URL, and checks the history. Returns a summary.
    ///
    /// # Errors
    /// A read fails, a guarantee was violated, or the checker fails its self-test.
    fn check(self: Box<Self>, endpoints: &[String], runtime: &Runtime) -> Result<String>;
}
