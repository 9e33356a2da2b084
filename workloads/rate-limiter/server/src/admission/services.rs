//! The member's protected services: follows the settings, and drives ticks, peer messages and
//! Prometheus queries.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use quorate_rate_limiter_core::admission::{PeerMessage, Service, TICK, Topology};
use quorate_rate_limiter_core::ring::ProcessId;
use quorate_server_base::required_task::required;
use quorate_wire::rate_limiter::{AdmissionMode, PrometheusSignal, ProtectedService};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::task::AbortOnDropHandle;

use super::metrics::AdmissionMetrics;
use super::prometheus_query::PrometheusQuery;
use super::service_handle::{ServiceHandle, now};
use crate::peers::Peers;
use crate::rule_store::RuleStore;

/// Peer messages that wait to be handled. Beyond this, their connections are not read.
const INBOX_CAPACITY: usize = 1024;

/// All protected services.
pub struct Services {
    /// This member's name.
    pub(super) member: String,
    peers: Option<Arc<Peers>>,
    metrics: AdmissionMetrics,
    entries: RwLock<BTreeMap<String, Entry>>,
}

struct Entry {
    handle: Arc<ServiceHandle>,
    _query: Option<AbortOnDropHandle<()>>,
}

impl Services {
    /// Creates an empty set. `peers` is `None` in standalone mode.
    pub fn new(member: &str, peers: Option<Arc<Peers>>, metrics: AdmissionMetrics) -> Arc<Self> {
        Arc::new(Self {
            member: member.to_owned(),
            peers,
            metrics,
            entries: RwLock::default(),
        })
    }

    /// Creates the services of the current settings, and starts the task that runs them.
    pub fn start(self: &Arc<Self>, rules: Arc<RuleStore>) {
        let (sender, mut inbox) = mpsc::channel(INBOX_CAPACITY);
        if let Some(peers) = &self.peers {
            peers.set_admission_inbox(sender);
        }
        let (this, mut current) = (Arc::clone(self), rules.snapshot());
        self.configure(&current.backpressure.services);
        self.tick();
        tokio::spawn(required("admission control", async move {
            let mut ticks = interval(Duration::from_micros(TICK));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    Some(message) = inbox.recv() => this.on_message(message),
                    _ = ticks.tick() => {
                        let before = std::mem::replace(&mut current, rules.snapshot());
                        if before.backpressure != current.backpressure {
                            this.configure(&current.backpressure.services);
                        }
                        this.tick();
                    }
                }
            }
        }));
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<ServiceHandle>> {
        let entries = self.entries.read().unwrap_or_else(PoisonError::into_inner);
        entries.get(name).map(|it| Arc::clone(&it.handle))
    }

    pub(super) fn all(&self) -> Vec<Arc<ServiceHandle>> {
        let entries = self.entries.read().unwrap_or_else(PoisonError::into_inner);
        entries.values().map(|it| Arc::clone(&it.handle)).collect()
    }

    /// The factor on the rate rules that scale with a service. A service in shadow mode has none.
    pub fn rate_scale(&self, name: &str) -> Option<f64> {
        self.get(name)?.with(|service, now| {
            (service.spec().mode == AdmissionMode::Enforce).then(|| service.status(now).rate_scale)
        })
    }

    pub(super) fn topology(&self, service: &str) -> Topology {
        match &self.peers {
            Some(peers) => peers.topology(service),
            None => Topology::standalone(&self.member),
        }
    }

    /// Returns whether the message was queued on an open connection.
    pub(super) fn send(&self, to: &str, message: &PeerMessage) -> bool {
        self.peers
            .as_ref()
            .is_some_and(|it| it.send_admission(to, message))
    }

    pub(super) fn on_message(&self, message: PeerMessage) {
        let Some(handle) = self.get(&message.service) else {
            return;
        };
        let reply = handle
            .with(|service, now| service.on_message(message, &self.topology(&handle.name), now));
        if let Some((to, reply)) = reply {
            self.send(&to, &reply);
        }
    }

    fn tick(&self) {
        for handle in self.all() {
            let report = handle.with(|service, now| {
                let report = service.tick(&self.topology(&handle.name), now);
                self.metrics.update(service, now);
                report
            });
            if let Some((to, report)) = report {
                self.send(&to, &report);
            }
        }
    }

    fn configure(self: &Arc<Self>, specs: &[ProtectedService]) {
        let mut entries = self.entries.write().unwrap_or_else(PoisonError::into_inner);
        let mut before = std::mem::take(&mut *entries);
        for spec in specs {
            let handle = if let Some(entry) = before.remove(&spec.name) {
                entry.handle.configure(spec.clone(), &self.metrics);
                entry.handle
            } else {
                let id = ProcessId {
                    name: self.member.clone(),
                    incarnation: fastrand::u64(..),
                };
                let service =
                    Service::new(id, spec.clone(), self.topology(&spec.name).members, now());
                Arc::new(ServiceHandle::new(service, &self.metrics))
            };
            let query = spec.prometheus.clone().map(|signal| {
                let task = Arc::clone(self).follow_query(Arc::clone(&handle), signal);
                AbortOnDropHandle::new(tokio::spawn(task))
            });
            entries.insert(
                spec.name.clone(),
                Entry {
                    handle,
                    _query: query,
                },
            );
        }
        for removed in before.values() {
            removed.handle.with(|service, now| {
                // The service is no longer protected, so its queue is admitted.
                service.configure(ProtectedService {
                    mode: AdmissionMode::Shadow,
                    ..service.spec().clone()
                });
                service.expire_queue(now);
                self.metrics.forget(service);
            });
        }
    }

    /// Runs a service's query at its interval, while this member is the coordinator.
    async fn follow_query(self: Arc<Self>, handle: Arc<ServiceHandle>, signal: PrometheusSignal) {
        let period = Duration::from_secs(signal.interval_seconds.into());
        let query = PrometheusQuery::new(&signal);
        let (mut ticks, mut last_error) = (interval(period), String::new());
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if !self.topology(&handle.name).may_coordinate {
                continue;
            }
            let result = match &query {
                Ok(query) => query
                    .run(period)
                    .await
                    .map_err(|error| format!("{error:#}")),
                Err(error) => Err(format!("{error:#}")),
            };
            match result {
                Ok(value) => {
                    last_error.clear();
                    handle.with(|service, now| service.on_query_result(value, now));
                }
                Err(error) => {
                    self.metrics
                        .signal_errors
                        .with_label_values(&[&handle.name])
                        .inc();
                    if error != last_error {
                        tracing::warn!(service = handle.name, error, "the Prometheus query failed");
                    }
                    last_error = error;
                }
            }
        }
    }
}
