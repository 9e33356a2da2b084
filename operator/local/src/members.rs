//! Polls the status endpoint of each process that `quorate up` runs: once a second while
//! every resource is idle, and more often otherwise.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use quorate_client::{Client, Error, TlsError};
use quorate_engine::MemberChange;
use quorate_plan::{StatusResponse, health_address, health_addresses};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::store::ObjectKey;

/// Keeps the displayed leader and pids less than a second old, including one reconcile.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long that interval holds after a reconcile. A busy resource's next one comes sooner.
const ACTIVE_PERIOD: Duration = Duration::from_secs(6);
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
    last_active: watch::Sender<Instant>,
}

impl Members {
    pub fn new() -> Result<Self, TlsError> {
        Ok(Self {
            client: Client::plain(TIMEOUT)?,
            responses: Mutex::default(),
            changed: watch::Sender::new(()),
            state_changed: watch::Sender::new(()),
            last_active: watch::Sender::new(Instant::now()),
        })
    }

    /// A receiver that is notified when a status changes.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Like [`Self::changes`], but ignores counters and the kind-specific status.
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
        let change = {
            let mut responses = self.responses();
            let change = responses.get(key).map_or(MemberChange::State, |old| {
                MemberChange::between(old, &response, &[])
            });
            responses.insert(key.clone(), response);
            change
        };
        if change != MemberChange::None {
            self.changed.send_replace(());
        }
        if change == MemberChange::State {
            self.state_changed.send_replace(());
        }
    }

    /// Makes polls frequent for a while, because a decision may depend on them.
    pub fn set_active(&self) {
        self.last_active.send_replace(Instant::now());
    }

    async fn wait_for_next_poll(&self) {
        let mut last_active = self.last_active.subscribe();
        let is_active = last_active.borrow_and_update().elapsed() < ACTIVE_PERIOD;
        if is_active {
            tokio::time::sleep(POLL_INTERVAL).await;
        } else {
            // At each full second, so that the polls of all members share one wake-up.
            let past = Duration::new(0, Timestamp::now().subsec_nanosecond().unsigned_abs());
            let _ =
                tokio::time::timeout(Duration::from_secs(1) - past, last_active.changed()).await;
        }
    }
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
                error if error.is_disk_full() => StatusResponse::DISK_FULL.to_owned(),
                error => error.to_string(),
            }));
            members.wait_for_next_poll().await;
        }
    });
    task
}
