//! Polls the status endpoint of each process that `quorate up` runs, several times per second.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use quorate_client::{Client, Error, TlsError};
use quorate_plan::{StatusResponse, health_address, health_addresses};
use quorate_wire::MemberStatus;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::store::ObjectKey;

/// Keeps the displayed leader and pids less than a second old, including one reconcile.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// As long as the readiness probe waits, so that every member that passes it can respond.
const TIMEOUT: Duration = Duration::from_secs(2);
/// A response is overdue after twice the member's recent latency, but not before this time.
const MIN_OVERDUE: Duration = Duration::from_millis(500);

/// The latest status of each pod's member.
#[derive(Debug)]
pub(crate) struct Members {
    client: Client,
    responses: Mutex<BTreeMap<ObjectKey, StatusResponse>>,
    changed: watch::Sender<()>,
    state_changed: watch::Sender<()>,
}

impl Members {
    pub fn new() -> Result<Self, TlsError> {
        Ok(Self {
            client: Client::plain(TIMEOUT)?,
            responses: Mutex::default(),
            changed: watch::Sender::new(()),
            state_changed: watch::Sender::new(()),
        })
    }

    /// A receiver that is notified when a status changes.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Like [`Self::changes`], but ignores counters.
    pub fn state_changes(&self) -> watch::Receiver<()> {
        self.state_changed.subscribe()
    }

    /// The latest status of a pod's member.
    pub fn latest_status(&self, key: &ObjectKey) -> Option<StatusResponse> {
        self.responses().get(key).cloned()
    }

    /// Scrapes the metrics of these pods' members.
    pub async fn metrics(&self, pods: &BTreeMap<String, Pod>) -> BTreeMap<String, String> {
        self.client.metrics(health_addresses(pods)).await
    }

    pub fn forget(&self, key: &ObjectKey) {
        self.responses().remove(key);
        self.changed.send_replace(());
        self.state_changed.send_replace(());
    }

    fn responses(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, StatusResponse>> {
        self.responses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, key: &ObjectKey, response: StatusResponse) {
        let old = self.responses().insert(key.clone(), response.clone());
        let old = old.filter(|old| old.pod_uid == response.pod_uid);
        if old
            .as_ref()
            .is_some_and(|old| old.status == response.status)
        {
            return;
        }
        self.changed.send_replace(());
        let state = |response: StatusResponse| response.status.map(without_counters);
        if old.map(state) != Some(state(response)) {
            self.state_changed.send_replace(());
        }
    }
}

/// Leaves out what every request changes. A kind's own status is opaque here, so all of it goes.
fn without_counters(mut status: MemberStatus) -> MemberStatus {
    status.kind_status = None;
    status.summary.retain(|pair| !pair.is_volatile);
    for group in &mut status.groups {
        (group.last, group.commit, group.applied) = (0, 0, 0);
        for member in &mut group.configuration.members {
            member.match_index = None;
        }
    }
    status
}

/// Polls a pod's member until the result is dropped.
pub(crate) fn poll_member(members: &Arc<Members>, key: &ObjectKey, pod: &Pod) -> JoinSet<()> {
    let mut task = JoinSet::new();
    let (Some(health), Some(pod_uid)) = (health_address(pod), pod.metadata.uid.clone()) else {
        return task;
    };
    let (members, key, health) = (Arc::clone(members), key.clone(), health.to_string());
    task.spawn(async move {
        let mut overdue_after = MIN_OVERDUE;
        loop {
            let at = Timestamp::now();
            let started = Instant::now();
            let record = |status| {
                let pod_uid = pod_uid.clone();
                members.record(
                    &key,
                    StatusResponse {
                        pod_uid,
                        at,
                        status,
                    },
                );
            };
            let mut request = pin!(members.client.status(&health));
            let result = match tokio::time::timeout(overdue_after, &mut request).await {
                Ok(result) => result,
                Err(_) => {
                    // The previous status must not permit a restart while the member may hang.
                    record(Err(StatusResponse::TIMED_OUT.to_owned()));
                    request.await
                }
            };
            if result.is_ok() {
                let expected = (started.elapsed() * 2).max(overdue_after * 9 / 10);
                overdue_after = expected.clamp(MIN_OVERDUE, TIMEOUT);
            }
            record(result.map_err(|error| match error {
                Error::TimedOut { .. } => StatusResponse::TIMED_OUT.to_owned(),
                error => error.to_string(),
            }));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    task
}
