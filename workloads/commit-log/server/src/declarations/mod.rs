//! Applies the declared topics, ACLs and quotas, and repairs drift.
//!
//! Every broker compares its file with the metadata and reports the differences. Kubelets deliver
//! the file at different times, and a stale copy could delete data or restore a revoked right. So
//! only the live broker with the newest file repairs them, and among equals the lowest.

mod file;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use quorate_commit_log_core::cluster::Command;
use quorate_commit_log_core::declarations::{Difference, Subject};
use quorate_commit_log_core::internal_apis::DeclarationsVersionRequest;
use quorate_commit_log_core::{ErrorCode, Users};
use quorate_server_base::required_task::required;
use serde::Serialize;
use tokio::sync::{oneshot, watch};

pub use self::file::File;
use crate::data::{BrokerHandle, now};

const INTERVAL: Duration = Duration::from_secs(1);
/// Each attempt at a refused command is an entry in the metadata log.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// An unreachable broker or controller is reported after this long. It covers a failover.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The field `declarations` of the broker's status.
#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    digest: String,
    pending_topics: BTreeSet<String>,
    pending_users: BTreeSet<String>,
    /// By topic, the partitions that lack the declared replication factor.
    partitions_to_move: BTreeMap<String, usize>,
    pub error: Option<String>,
    last_repair: Option<Repair>,
}

#[derive(Clone, Serialize)]
struct Repair {
    time: String,
    message: String,
}

struct Reconciler {
    broker: BrokerHandle,
    file: watch::Receiver<File>,
    users: Option<watch::Receiver<Users>>,
    report: Report,
    /// The version that the broker has.
    version: i64,
    /// The differences that came with the file, once it is compared. All others are drift.
    edits: Option<BTreeSet<String>>,
    retry_at: Instant,
    blocked_since: Option<Instant>,
}

/// Reconciles until the broker stops.
pub fn start(
    mut file: watch::Receiver<File>,
    broker: BrokerHandle,
    users: Option<watch::Receiver<Users>>,
) -> watch::Receiver<Report> {
    let (sender, receiver) = watch::channel(Report::default());
    file.mark_changed();
    let mut reconciler = Reconciler {
        broker,
        file,
        users,
        report: Report::default(),
        version: 0,
        edits: None,
        retry_at: Instant::now(),
        blocked_since: None,
    };
    tokio::spawn(required("declared topics and users", async move {
        while reconciler.reconcile().await.is_some() {
            sender.send_replace(reconciler.report.clone());
            tokio::time::sleep(INTERVAL).await;
        }
    }));
    receiver
}

impl Reconciler {
    /// Returns `None` if the broker has stopped.
    async fn reconcile(&mut self) -> Option<()> {
        self.load().await?;
        let (differences, can_apply) = self
            .broker
            .run(|it| (it.differences(), it.can_apply_declarations()))
            .await?;
        self.record_pending(&differences);
        if differences.is_empty() || !can_apply {
            self.report.error = None;
            self.blocked_since = None;
        } else if Instant::now() >= self.retry_at {
            let error = match self.repair(differences).await {
                Ok(refusals) => {
                    self.blocked_since = None;
                    summary(&refusals)
                }
                Err(error) => {
                    tracing::debug!(%error, "the declarations are retried");
                    let since = self.blocked_since.get_or_insert_with(Instant::now);
                    (since.elapsed() >= GRACE_PERIOD).then(|| error.to_string())
                }
            };
            if let Some(message) = &error {
                self.retry_at = Instant::now() + RETRY_BACKOFF;
                if error != self.report.error {
                    tracing::warn!("{message}");
                }
            }
            self.report.error = error;
        }
        Some(())
    }

    async fn load(&mut self) -> Option<()> {
        let declarations = {
            let file = self.file.borrow_and_update();
            if !file.has_changed() {
                return Some(());
            }
            self.report.digest.clone_from(&file.digest);
            file.declarations()
        };
        self.version = declarations.version;
        self.edits = None;
        self.retry_at = Instant::now();
        self.broker.run(|it| it.declare(declarations)).await
    }

    fn record_pending(&mut self, differences: &[Difference]) {
        let current: BTreeSet<_> = differences
            .iter()
            .map(|it| it.description.clone())
            .collect();
        self.edits
            .get_or_insert_with(|| current.clone())
            .retain(|it| current.contains(it));
        let lacks_password = |name: &&String| {
            self.users
                .as_ref()
                .is_some_and(|it| !it.borrow().contains(name))
        };
        self.report.pending_users = self
            .file
            .borrow()
            .generated_users
            .iter()
            .filter(lacks_password)
            .cloned()
            .collect();
        self.report.pending_topics.clear();
        self.report.partitions_to_move.clear();
        for difference in differences {
            if let (Subject::Topic(name), count @ 1..) =
                (&difference.subject, difference.partitions_to_move)
            {
                self.report.partitions_to_move.insert(name.clone(), count);
            }
            match difference.subject.clone() {
                Subject::Topic(name) => self.report.pending_topics.insert(name),
                Subject::User(name) => self.report.pending_users.insert(name),
            };
        }
    }

    /// Returns the refusals. An error is transient.
    async fn repair(&mut self, differences: Vec<Difference>) -> Result<BTreeSet<String>> {
        let mut refusals = BTreeSet::new();
        let mut drift = BTreeSet::new();
        for Difference {
            description,
            repair,
            ..
        } in differences
        {
            if repair.as_ref().is_ok_and(Vec::is_empty) {
                continue;
            }
            // A long round must not continue once a newer file has arrived anywhere.
            if self.file.has_changed()? || !self.has_newest_file().await? {
                break;
            }
            let refusal = match repair {
                Ok(commands) => self.submit(commands).await?,
                Err(reason) => Some(reason),
            };
            if let Some(reason) = refusal {
                refusals.insert(format!("cannot apply {description}: {reason}"));
                continue;
            }
            let is_drift = self
                .edits
                .as_ref()
                .is_some_and(|it| !it.contains(&description));
            tracing::info!(is_drift, "applied {description}");
            if is_drift {
                drift.insert(description);
                self.report.last_repair = summary(&drift).map(|what| Repair {
                    // The resource's status has whole seconds.
                    time: format!("{:.0}", Timestamp::now()),
                    message: format!("restored {what}"),
                });
            }
        }
        Ok(refusals)
    }

    /// Returns the controller's reason if it refuses a command.
    async fn submit(&self, commands: Vec<Command>) -> Result<Option<String>> {
        let (sender, receiver) = oneshot::channel();
        self.broker
            .run(|it| it.submit(commands, now(), |outcomes| drop(sender.send(outcomes))))
            .await;
        let outcomes = receiver.await.ok().flatten();
        let outcomes = outcomes.context("the controller does not respond")?;
        let Some(outcome) = outcomes.into_iter().find(|it| it.error != ErrorCode::NONE) else {
            return Ok(None);
        };
        let reason = outcome.message.unwrap_or_else(|| outcome.error.to_string());
        match outcome.error {
            // The credential to delete is gone already.
            ErrorCode::RESOURCE_NOT_FOUND => Ok(None),
            ErrorCode::INVALID_PARTITIONS | ErrorCode::POLICY_VIOLATION => Ok(Some(reason)),
            _ => bail!(reason),
        }
    }

    async fn has_newest_file(&self) -> Result<bool> {
        let found = self
            .broker
            .run(|it| (it.id(), it.cluster_metadata().clone()))
            .await;
        let (own, metadata) = found.context("the broker is stopping")?;
        for &other in metadata.brokers.keys() {
            if other == own || !metadata.is_live(other) {
                continue;
            }
            let version = self
                .broker
                .internal_request(other, 0, &DeclarationsVersionRequest {})
                .await;
            let version = version
                .with_context(|| format!("broker {other} does not report its declarations"))?;
            if (version, Reverse(other)) > (self.version, Reverse(own)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The first few messages, and the number of others.
fn summary(messages: &BTreeSet<String>) -> Option<String> {
    const SHOWN: usize = 3;
    let shown = Vec::from_iter(messages.iter().take(SHOWN).cloned()).join("; ");
    match messages.len() {
        0 => None,
        1..=SHOWN => Some(shown),
        all => Some(format!("{shown}; and {} more", all - SHOWN)),
    }
}
