//! `quorate chaos run`: watches the resource during an experiment, and gives the verdict.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail, ensure};
use quorate_kind_clients::status::is_ready;
use quorate_kind_clients::table::{lines, printable};
use quorate_resource_client::{Query, ResourceClient, Watch, WatchEvent};
use tokio::time::{sleep, timeout};

use super::alerts;
use super::expected::{ConditionTracker, Expectations};
use super::target::Target;
use crate::output::{print, print_line};

/// How long the resource may take to become Ready, or an expected condition to appear.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long conditions may take to reflect a fault.
const SETTLE_TIME: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Observer {
    pub label: String,
    watch: Watch,
    tracker: ConditionTracker,
    expected_alerts: String,
    started: Instant,
    /// When the fault ended, relative to `started`.
    fault_end: Duration,
}

impl Observer {
    /// Waits until the resource is Ready, and starts the clock.
    pub async fn start(
        client: &ResourceClient,
        target: &Target<'_>,
        expected: &Expectations,
    ) -> anyhow::Result<Self> {
        let label = target.label();
        let query = Query::new(target.resource_type, Some(target.namespace)).name(target.name);
        let mut watch = client.watch(query);
        let mut resource = watch.next_object().await?;
        if !is_ready(&resource) {
            client.warn(&format!("waiting until {label} is Ready"));
        }
        let ready = timeout(READY_TIMEOUT, async {
            while !is_ready(&resource) {
                resource = watch.next_object().await?;
            }
            anyhow::Ok(())
        });
        ready
            .await
            .map_err(|_| anyhow!("{label} is not Ready, so no fault was injected"))??;
        Ok(Self {
            label,
            watch,
            tracker: ConditionTracker::new(&expected.conditions, &resource),
            expected_alerts: expected.alerts.clone(),
            started: Instant::now(),
            fault_end: Duration::ZERO,
        })
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Records every change of the resource until `work` completes.
    pub async fn during(
        &mut self,
        work: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let mut work = pin!(work);
        loop {
            let events = tokio::select! {
                result = &mut work => return result,
                events = self.watch.next() => events?,
            };
            for event in events {
                match event {
                    WatchEvent::Applied(resource) => {
                        self.tracker.observe(self.started.elapsed(), &resource)
                    }
                    WatchEvent::Deleted(_) => bail!("{} was deleted", self.label),
                }
            }
        }
    }

    pub fn end_fault(&mut self) {
        self.fault_end = self.elapsed();
    }

    /// Waits until the resource is Ready again, at most for `limit`.
    pub async fn await_recovery(&mut self, limit: Duration) -> anyhow::Result<()> {
        loop {
            let limit = if self.tracker.is_complete() {
                SETTLE_TIME
            } else if self.tracker.is_ready() {
                READY_TIMEOUT
            } else {
                limit
            };
            if self.elapsed() > self.fault_end + limit {
                return Ok(());
            }
            let pause = async {
                sleep(CHECK_INTERVAL).await;
                Ok(())
            };
            self.during(pause).await?;
        }
    }

    /// Prints the results, and fails unless they are as expected. `fired` holds how long ago each
    /// alert first fired, or else where to see alerts.
    pub fn report(&self, fired: Result<&BTreeMap<String, Duration>, &str>) -> anyhow::Result<()> {
        let mut table = self.tracker.table(self.fault_end);
        if let Ok(fired) = fired {
            table.extend(alerts::rows(&self.expected_alerts, fired, self.elapsed()));
        }
        print(&lines(&table))?;
        if !self.expected_alerts.is_empty() {
            let place = fired
                .err()
                .map(|place| format!(" {place}"))
                .unwrap_or_default();
            print_line(format!(
                "Alerts expected{place} if the fault lasts for the file's duration (some only under load): {}",
                printable(&self.expected_alerts)
            ));
        }
        ensure!(
            self.tracker.is_as_expected(),
            "{} did not react as expected",
            self.label
        );
        Ok(())
    }
}
