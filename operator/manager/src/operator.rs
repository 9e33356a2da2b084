//! The operator's main loop: leader election, and one controller per CRD that reconciles changed resources.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt, future, stream};
use http::{Request, Response};
use jiff::Timestamp;
use kube::Client;
use kube::api::{ApiResource, DynamicObject};
use kube::client::{Body, ClientBuilder, DynBody};
use kube::runtime::controller::{self, Action, Config, applier};
use kube::runtime::reflector::{ObjectRef, Store};
use quorate_engine::{Expectations, HostError, Key, ReconcileOutcome, reconcile};
use quorate_plan::{AnyKind, Argo, Platform, Registry, kinds};
use quorate_telemetry::Span;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tower::layer::layer_fn;
use tower::{BoxError, Service};
use tracing::Instrument;

use crate::access::NamespaceAccess;
use crate::budgets::ErrorBudgets;
use crate::caches::{Caches, ChangedOwners, resources};
use crate::check::check;
use crate::dead_members::{CheckSchedule, remove_dead_members};
use crate::election::Election;
use crate::events::Reporter;
use crate::health::Health;
use crate::host::{KubeHost, SharedContext};
use crate::integrations::Integrations;
use crate::lease::LeaseTiming;
use crate::metrics::Metrics;
use crate::nodes::NodeCache;
use crate::pod_annotations::FailedAnnotations;
use crate::requests::RequestMetrics;
use crate::settings::Settings;
use crate::timeout::{REQUEST_TIMEOUT, Timeout};
use crate::{listen, members, platform, pod_annotations};

/// Changes within this time trigger one reconcile.
const DEBOUNCE: Duration = Duration::from_millis(50);
/// How often the status of a resource with an invalid spec is refreshed. A leader change causes no watch event.
const INVALID_SPEC_REQUEUE: Duration = Duration::from_secs(5);
/// The delay after the first failure. It doubles with each further one.
const INITIAL_RETRY: Duration = Duration::from_millis(500);
/// The maximum retry delay.
const MAX_RETRY: Duration = Duration::from_secs(30);
/// Capacity of the queue of changed resources. Watches block when it is full.
const QUEUE_CAPACITY: usize = 1024;
/// Polls of resources in steady state are batched at this interval.
const POLL_TICK: Duration = Duration::from_millis(500);
/// The time allowed for a graceful stop. A reconcile is a few requests, and one to a member takes at most ten seconds.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Runs the operator until SIGTERM or SIGINT. With `--check` it only checks the installation.
///
/// # Errors
/// If it cannot start, or its watches end.
pub async fn run(settings: Settings) -> anyhow::Result<()> {
    let config = kube::Config::infer()
        .await
        .context("no cluster: set KUBECONFIG, or run as a pod with a ServiceAccount")?;
    // The CLI enables kube's proxy support in this binary too, and kube misapplies NO_PROXY.
    ensure!(
        config.proxy_url.is_none(),
        "the operator does not connect through a proxy; unset HTTPS_PROXY and the kubeconfig's proxy-url"
    );
    let client = ClientBuilder::try_from(config)?;
    if settings.check {
        settings.validate()?;
        let timeout = layer_fn(|inner| Timeout::new(inner, REQUEST_TIMEOUT));
        let client = client.with_layer(&timeout).build();
        return check(&settings, kinds(), &client).await;
    }
    raise_fd_limit();
    let service = quorate_telemetry::Service {
        name: "quorate-operator",
        instance: &settings.identity,
        version: env!("CARGO_PKG_VERSION"),
    };
    quorate_telemetry::init(service, |message| tracing::warn!("{message}"));
    let ended = run_with(settings, kinds(), client).await;
    quorate_telemetry::shutdown();
    ended
}

/// Raises the soft limit of open files to the hard limit. The operator keeps one socket per member, and the soft limit may be
/// 1,024.
fn raise_fd_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files; the operator needs one per member");
    }
}

/// Like [`run`], for these kinds and with the caller's own client layers.
///
/// # Errors
/// As [`run`].
pub async fn run_with<S>(
    settings: Settings,
    kinds: Registry,
    client: ClientBuilder<S>,
) -> anyhow::Result<()>
where
    S: Service<Request<Body>, Response = Response<Box<DynBody>>, Error = BoxError> + Send + 'static,
    S::Future: Send + 'static,
{
    settings.validate()?;
    let metrics = Metrics::new()?;
    let (alive, heartbeat) = watch::channel(None);
    let health = Health {
        metrics: metrics.clone(),
        alive: heartbeat,
    };
    let listener = listen::bind(settings.listen)
        .await
        .with_context(|| format!("--listen {}", settings.listen))?;
    let client = client
        .with_layer(&layer_fn(|inner| Timeout::new(inner, REQUEST_TIMEOUT)))
        .with_layer(&layer_fn(|inner| RequestMetrics {
            inner,
            metrics: metrics.clone(),
        }))
        .build();
    let stop = on_signal()?;
    tokio::select! {
        served = health.serve(listener) => served,
        worked = lead(&settings, kinds, client, &metrics, &alive, &stop) => worked,
    }
}

fn on_signal() -> anyhow::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = CancellationToken::new();
    let token = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping: finishing the running reconciles");
        token.cancel();
    });
    Ok(stop)
}

async fn lead(
    settings: &Settings,
    kinds: Registry,
    client: Client,
    metrics: &Metrics,
    alive: &watch::Sender<Option<Instant>>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let (namespace, me) = (&settings.lease_namespace, &settings.identity);
    let term = LeaseTiming::of(settings.lease_duration_seconds);
    let mut election = Election::new(client.clone(), namespace, me, term);
    loop {
        tracing::info!(%namespace, identity = %me, "waiting for the lease");
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            () = election.acquire(alive) => {}
        }
        metrics.set_leader(true);
        tracing::info!("acquired the leader election lease");
        let worked = tokio::select! {
            worked = run_until_stopped(settings, kinds, &client, metrics, stop) => Some(worked),
            // Cancel all running work at once, because another operator may soon lead. In-memory state is dropped with it.
            () = election.hold(alive) => None,
        };
        metrics.set_leader(false);
        metrics.forget_all();
        metrics.denied_namespaces.reset();
        if let Some(worked) = worked {
            worked?;
            return election.release().await.context("cannot release the lease");
        }
        tracing::warn!(
            "lost the lease: another operator is the leader, or the API server is unreachable"
        );
    }
}

/// Runs the controllers until stopped, and restarts them when the Prometheus Operator or Argo Rollouts is installed or removed.
async fn run_until_stopped(
    settings: &Settings,
    kinds: Registry,
    client: &Client,
    metrics: &Metrics,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    loop {
        let integrations = tokio::select! {
            found = Integrations::detect(client, settings.applications) => found,
            () = stop.cancelled() => return Ok(()),
        };
        tokio::select! {
            worked = run_controllers(settings, kinds, client.clone(), metrics, stop, integrations) => return worked,
            () = integrations.changed(client) => {}
        }
        tracing::info!(
            "the Prometheus Operator or Argo Rollouts was installed or removed: restarting the controllers"
        );
    }
}

async fn run_controllers(
    settings: &Settings,
    kinds: Registry,
    client: Client,
    metrics: &Metrics,
    stop: &CancellationToken,
    integrations: Integrations,
) -> anyhow::Result<()> {
    let Some(platform) = stop.run_until_cancelled(platform::detect(&client)).await else {
        return Ok(());
    };
    let permits = || Arc::new(Semaphore::new(settings.concurrency.into()));
    let controllers = Controllers {
        settings,
        kinds: kinds.iter().map(|kind| (*kind, permits())).collect(),
        client,
        metrics,
        stop,
        integrations,
        platform,
        budgets: ErrorBudgets::new(settings.prometheus()?, settings.prometheus_failure_policy),
    };
    let drained = async {
        stop.cancelled().await;
        tokio::time::sleep(DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        ended = controllers.run() => ended?,
        () = controllers.budgets.poll() => {}
        () = drained => tracing::warn!("reconciles did not finish in time: exiting; the next leader will repeat them"),
    }
    Ok(())
}

/// Runs the controllers of all kinds. Each listed namespace has its own caches and controllers, so
/// a cache that cannot sync holds up no other namespace.
struct Controllers<'a> {
    settings: &'a Settings,
    /// Each kind, with its limit of concurrent reconciles across namespaces.
    kinds: Vec<(&'static dyn AnyKind, Arc<Semaphore>)>,
    client: Client,
    metrics: &'a Metrics,
    stop: &'a CancellationToken,
    integrations: Integrations,
    platform: Platform,
    budgets: ErrorBudgets,
}

impl Controllers<'_> {
    async fn run(&self) -> anyhow::Result<()> {
        let Some(namespaces) = self.settings.namespaces() else {
            return self.run_in(self.settings.namespace()).await;
        };
        let running = FuturesUnordered::new();
        for namespace in namespaces {
            running.push(self.run_while_permitted(namespace));
        }
        running.try_collect().await
    }

    async fn run_while_permitted(&self, namespace: &str) -> anyhow::Result<()> {
        let access = NamespaceAccess {
            client: &self.client,
            metrics: self.metrics,
            namespace,
        };
        while self
            .stop
            .run_until_cancelled(access.granted())
            .await
            .is_some()
        {
            tokio::select! {
                ended = self.run_in(Some(namespace)) => return ended,
                () = access.revoked() => {}
            }
        }
        Ok(())
    }

    /// Runs in one namespace, or in all, until stopped.
    async fn run_in(&self, namespace: Option<&str>) -> anyhow::Result<()> {
        let (caches, touched) = Caches::start(&self.client, namespace, self.integrations);
        let (mut shared, mut watches) = (self.shared_context(caches)?, Vec::new());
        for (kind, _) in &self.kinds {
            let (store, resource, changed) =
                resources(&self.client, namespace, *kind, &shared.caches.watches);
            shared
                .resources
                .insert(kind.names().plural.clone(), (store, resource));
            watches.push(changed);
        }
        let shared = Arc::new(shared);
        let (mut queues, mut controllers) = (BTreeMap::new(), Vec::new());
        for ((kind, permits), changed) in self.kinds.iter().zip(watches) {
            let (queue, mut names) = mpsc::channel(QUEUE_CAPACITY);
            queues.insert(kind.kind_names().app, queue);
            let (store, resource) = shared.resources[&kind.names().plural].clone();
            let names = stream::poll_fn(move |context| names.poll_recv(context));
            let kind_controller = Arc::new(KindController {
                kind: *kind,
                resource,
                store,
                shared: Arc::clone(&shared),
                permits: Arc::clone(permits),
                stop: self.stop.clone(),
                resources: Mutex::default(),
            });
            let running = kind_controller.run(stream::select(changed, names));
            controllers.push(running.boxed());
        }
        let kinds: Vec<_> = self.kinds.iter().map(|(kind, _)| *kind).collect();
        tokio::select! {
            _ = future::join_all(controllers) => Ok(()),
            () = remove_dead_members(&shared, &kinds) => bail!("the check for dead members ended"),
            () = pod_annotations::annotate_pods(&shared, namespace) => bail!("the watch of EndpointSlices ended"),
            // An operator for some namespaces has no cluster-wide rights.
            () = shared.nodes.watch(&self.client, &shared.caches.watches), if namespace.is_none() => bail!("the watch of nodes ended"),
            () = dispatch_changes(touched, queues) => bail!("the watches ended"),
        }
    }

    fn shared_context(&self, caches: Caches) -> anyhow::Result<SharedContext> {
        let settings = self.settings;
        Ok(SharedContext {
            reporter: Reporter {
                client: self.client.clone(),
                instance: settings.identity.clone(),
            },
            client: self.client.clone(),
            caches,
            resources: BTreeMap::new(),
            nodes: NodeCache::default(),
            failed_annotations: FailedAnnotations::default(),
            liveness_checks: CheckSchedule::default(),
            member_metrics: quorate_client::Client::plain(members::TIMEOUT)?,
            metrics: self.metrics.clone(),
            env: settings.env(self.platform),
            rules_as: self.integrations.rules_as,
            rule_options: settings.rule_options(),
            argo: Argo::of(
                self.integrations.analyses,
                settings.prometheus_for_argo(),
                settings.argo_instance_id().map(str::to_owned),
            ),
            budgets: self.budgets.clone(),
        })
    }
}

/// Routes each changed owner to its kind's queue.
async fn dispatch_changes(
    mut touched: ChangedOwners,
    queues: BTreeMap<&'static str, mpsc::Sender<Key>>,
) {
    while let Some(owner) = touched.next().await {
        if let Some(queue) = queues.get(owner.app.as_str()) {
            // A closed queue means that its controller has stopped.
            let _ = queue.send(owner.resource).await;
        }
    }
}

/// The controller of one kind.
struct KindController {
    kind: &'static dyn AnyKind,
    resource: ApiResource,
    store: Store<DynamicObject>,
    shared: Arc<SharedContext>,
    /// Limits concurrent reconciles, and admits waiting ones in order.
    permits: Arc<Semaphore>,
    stop: CancellationToken,
    resources: Mutex<BTreeMap<Key, Arc<tokio::sync::Mutex<State>>>>,
}

impl Drop for KindController {
    /// A namespace can lose its Role before its resources are deleted. Their series must not stay.
    fn drop(&mut self) {
        let resources = self.resources.get_mut();
        for key in resources.unwrap_or_else(PoisonError::into_inner).keys() {
            self.shared.metrics.forget(&self.resource.kind, key);
        }
    }
}

/// Per-resource state that persists between reconciles.
struct State {
    host: KubeHost,
    expectations: Expectations,
    failures: u32,
    /// The failure of the last reconcile that went on despite it.
    logged: Option<HostError>,
    /// The last requeue delay, without jitter.
    delay: Duration,
}

/// A failed reconcile and its retry delay.
#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
struct Failed {
    failure: HostError,
    retry: Duration,
}

impl KindController {
    /// Runs until stopped, then finishes the running reconciles.
    async fn run(self: Arc<Self>, changed: impl Stream<Item = Key> + Send) {
        let stop = self.stop.clone();
        let resource = self.resource.clone();
        let queue = changed.take_until(stop.cancelled_owned()).map(move |key| {
            let named = ObjectRef::<DynamicObject>::new_with(&key.name, resource.clone());
            Ok::<_, std::convert::Infallible>(named.within(&key.namespace))
        });
        // No concurrency limit here: kube takes waiting resources in hash order, which starves the
        // last ones for as long as the operator is busy.
        let config = Config::default().debounce(DEBOUNCE);
        let rounds = applier(
            |object, kind_controller| KindController::reconcile(object, kind_controller).boxed(),
            |_, failed: &Failed, _| Action::requeue(failed.retry),
            Arc::clone(&self),
            self.store.clone(),
            queue,
            config,
        );
        rounds
            .for_each(|result| {
                if let Err(controller::Error::ObjectNotFound(gone)) = result {
                    self.forget(&gone.namespace.unwrap_or_default(), &gone.name);
                }
                future::ready(())
            })
            .await;
    }

    async fn reconcile(
        object: Arc<DynamicObject>,
        kind_controller: Arc<KindController>,
    ) -> Result<Action, Failed> {
        kind_controller.shared.caches.wait_until_synced().await;
        let _permit = kind_controller.permits.acquire().await;
        if kind_controller.stop.is_cancelled() {
            // A graceful stop waits only for the reconciles that have started.
            return Ok(Action::await_change());
        }
        let key = Key {
            namespace: object.metadata.namespace.clone().unwrap_or_default(),
            name: object.metadata.name.clone().unwrap_or_default(),
        };
        let state = kind_controller.state(&key);
        let mut state = state.lock().await;
        let State {
            host,
            expectations,
            failures,
            logged,
            delay,
        } = &mut *state;
        let (started_at, metrics) = (Instant::now(), &kind_controller.shared.metrics);
        let kind = &kind_controller.resource.kind;
        if host.poll(kind_controller.kind, &key, expectations).await {
            metrics.skipped(kind);
            *delay = expectations.next_delay(*delay, Timestamp::now());
            return Ok(Action::requeue(batched(jittered(*delay), Timestamp::now())));
        }
        let mut span = Span::reconcile(kind, &key.namespace, &key.name);
        // Boxed, because the future is large and most calls return above.
        let work = Box::pin(reconcile(host, kind_controller.kind, &key, expectations));
        let result = span.scope(work).instrument(span.log_span()).await;
        let _logged = span.log_span().entered();
        match &result {
            Ok(ReconcileOutcome::Done {
                failure: Some(failure),
                ..
            }) => span.fail(failure),
            Ok(ReconcileOutcome::Done { actions, .. }) if !actions.is_empty() => {
                span.set("quorate.actions", actions.join(","))
            }
            Ok(ReconcileOutcome::Rejected(_)) => span.fail("the spec is invalid"),
            Ok(_) => {}
            Err(failure) => span.fail(failure),
        }
        host.end_reconcile();
        metrics.observe_reconcile(kind, result_label(&result), started_at.elapsed());
        if let Some(state) = expectations.state() {
            metrics.set_state(kind, &key, state.clone());
        }
        match result {
            Ok(ReconcileOutcome::Gone) => {
                metrics.forget(kind, &key);
                Ok(Action::await_change())
            }
            Ok(ReconcileOutcome::Rejected(_)) => {
                (*failures, *delay) = (0, INVALID_SPEC_REQUEUE);
                Ok(Action::requeue(jittered(INVALID_SPEC_REQUEUE)))
            }
            Ok(ReconcileOutcome::Done {
                requeue_after,
                refusals,
                actions,
                chaos_refused_by,
                failure,
            }) => {
                // The engine retries it with backoff, and returns it from every reconcile meanwhile.
                if let Some(failure) = failure.as_ref().filter(|_| failure != *logged) {
                    log_failure(&key, failure);
                }
                *logged = failure;
                (*failures, *delay) = (0, requeue_after);
                metrics.set_chaos_refusal(kind, &key, chaos_refused_by.as_deref());
                for refused in refusals {
                    metrics.refused(kind, refused.refusal.name());
                }
                for action in actions {
                    metrics.acted(kind, action);
                }
                Ok(Action::requeue(jittered(requeue_after)))
            }
            Err(failure) => {
                let retry = (INITIAL_RETRY * 2_u32.saturating_pow(*failures)).min(MAX_RETRY);
                *failures = (*failures + 1).min(8);
                log_failure(&key, &failure);
                let retry = jittered(retry);
                Err(Failed { failure, retry })
            }
        }
    }

    fn state(&self, key: &Key) -> Arc<tokio::sync::Mutex<State>> {
        let mut resources = self
            .resources
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let state = resources.entry(key.clone()).or_insert_with(|| {
            Arc::new(tokio::sync::Mutex::new(State {
                host: KubeHost::new(&self.shared, &self.resource, &self.store),
                expectations: Expectations::with_backoff(),
                failures: 0,
                logged: None,
                delay: Duration::ZERO,
            }))
        });
        Arc::clone(state)
    }

    fn forget(&self, namespace: &str, name: &str) {
        let mut resources = self
            .resources
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let key = Key {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let metrics = &self.shared.metrics;
        metrics.forget(&self.resource.kind, &key);
        resources.remove(&key);
    }
}

fn log_failure(key: &Key, failure: &HostError) {
    if matches!(failure, HostError::Conflict(_)) {
        tracing::debug!(namespace = key.namespace, name = key.name, "{failure}");
    } else {
        tracing::warn!(namespace = key.namespace, name = key.name, "{failure}");
    }
}

/// The result of a reconcile, as a metric label.
fn result_label(result: &Result<ReconcileOutcome, HostError>) -> &'static str {
    match result {
        Ok(ReconcileOutcome::Gone) => "gone",
        Ok(ReconcileOutcome::Rejected(_)) => "rejected",
        Ok(ReconcileOutcome::Done { failure, .. }) => failure.as_ref().map_or("done", error_label),
        Err(error) => error_label(error),
    }
}

fn error_label(error: &HostError) -> &'static str {
    match error {
        HostError::Conflict(_) => "conflict",
        HostError::NotOwned(_) => "foreign",
        HostError::Denied(_) => "denied",
        HostError::Refused(_) => "refused",
        HostError::Unavailable(_) => "unavailable",
        HostError::DriftUnchecked(cause) => error_label(cause),
        HostError::RepeatedDrift(_) => "drift",
    }
}

/// Adds up to 10% of jitter either way, so that resources do not requeue in lockstep.
fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(0.9 + 0.2 * fastrand::f64())
}

/// Shortens a long delay so that it ends on a multiple of [`POLL_TICK`]. Polls then share wake-ups, which cost more CPU than the polls.
fn batched(delay: Duration, now: Timestamp) -> Duration {
    if delay < 4 * POLL_TICK {
        return delay;
    }
    let end = (now + delay).as_duration().unsigned_abs();
    delay - Duration::from_nanos((end.as_nanos() % POLL_TICK.as_nanos()) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_delays_end_on_a_tick_and_none_is_prolonged() {
        let now = Timestamp::from_millisecond(1_000_120).unwrap();
        for (delay, expected) in [(450, 450), (4_900, 4_880), (5_300, 4_880), (5_380, 5_380)] {
            let delay = batched(Duration::from_millis(delay), now);
            assert_eq!(delay, Duration::from_millis(expected));
        }
    }
}
