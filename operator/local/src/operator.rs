//! The operator inside `quorate up`: a reconcile loop per resource, and a process supervisor per pod.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_engine::{Expectations, Key, ReconcileOutcome, reconcile};
use quorate_plan::AnyKind;
use quorate_telemetry::Span;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::controllers::run_controllers;
use crate::host::LocalHost;
use crate::launch::PodFiles;
use crate::node::{Node, RunMode};
use crate::process::Process;
use crate::service_proxy::ServiceProxies;
use crate::store::{ObjectKey, entries};
use crate::supervisor::Supervisor;

/// Minimum time between reconciles of one resource. Under load, member status changes constantly.
const MIN_RECONCILE_INTERVAL: Duration = Duration::from_millis(200);
/// The same for a resource with no change in progress, if only members' counters have changed.
const COUNTER_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum time between reconciles, or polls in steady state, when nothing changes.
const RESYNC_INTERVAL: Duration = Duration::from_secs(5);
/// The same for a resource that is paused and has no StatefulSet.
const DORMANT_RESYNC_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum time between runs of the built-in controllers while they retry or wait for something.
const CONTROLLER_INTERVAL: Duration = Duration::from_secs(1);
/// The same otherwise.
const IDLE_CONTROLLER_INTERVAL: Duration = Duration::from_secs(30);
/// Changes come in bursts, and one run of the built-in controllers handles all of them.
const CONTROLLER_DEBOUNCE: Duration = Duration::from_millis(50);
/// The delay after a host error.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Runs everything until `run` says otherwise and every pod's process has ended.
pub(crate) async fn operate(node: Arc<Node>, mut run: watch::Receiver<RunMode>) {
    stop_orphaned_processes(&node).await;
    let mut changes = node.store.state_changes();
    let mut supervisors: JoinSet<ObjectKey> = JoinSet::new();
    let mut supervised = BTreeSet::new();
    let mut resources = Reconcilers::default();
    let mut proxies = ServiceProxies::default();
    loop {
        changes.mark_unchanged();
        run.mark_unchanged();
        let supervising = *run.borrow() == RunMode::Supervise;
        let mut interval = CONTROLLER_INTERVAL;
        if supervising && node.store.check_not_moved().is_ok() {
            let is_synced = run_controllers(&node);
            if proxies.sync(&node) && is_synced {
                interval = IDLE_CONTROLLER_INTERVAL;
            }
            resources.sync(&node);
            let unsupervised = node.store.select("pods", None, |pod| {
                let key = ObjectKey::of("pods", pod).ok()?;
                (!supervised.contains(&key)).then(|| (key, pod.clone()))
            });
            for (key, pod) in unsupervised {
                if let Some(supervisor) = Supervisor::new(&node, key.clone(), &pod, run.clone()) {
                    supervised.insert(key.clone());
                    supervisors.spawn(async move {
                        supervisor.supervise().await;
                        key
                    });
                }
            }
        } else if !supervising {
            resources.stop();
            if supervisors.is_empty() {
                return;
            }
        }
        tokio::select! {
            _ = changes.changed() => sleep(CONTROLLER_DEBOUNCE).await,
            _ = run.changed() => {}
            () = sleep(interval), if supervising => {}
            Some(ended) = supervisors.join_next() => {
                if let Ok(key) = ended {
                    supervised.remove(&key);
                }
            }
        }
    }
}

/// Stops processes whose pods were deleted just before an earlier `up` was killed.
async fn stop_orphaned_processes(node: &Arc<Node>) {
    let namespaces = entries(&node.dir.pods()).unwrap_or_default();
    for folder in namespaces
        .iter()
        .flat_map(|namespace| entries(namespace).unwrap_or_default())
    {
        let name = |path: &Path| {
            path.file_name()
                .map(|name| name.to_string_lossy().into_owned())
                .unwrap_or_default()
        };
        let key = ObjectKey::new(
            "pods",
            &folder.parent().map(name).unwrap_or_default(),
            &name(&folder),
        );
        if node.store.get(&key).is_some() {
            continue;
        }
        let files = PodFiles::new(folder, node.dir.log(&key.namespace, &key.name));
        match Process::adopt(&files).await {
            Ok(None) => {}
            Ok(Some((mut process, _))) => {
                node.notify(format!(
                    "{}: stopped a process whose pod no longer exists",
                    key.name
                ));
                process.terminate(Duration::from_secs(10)).await;
                files.clear_record();
            }
            Err(error) => node.notify(format!("{}: {error}", key.name)),
        }
    }
}

/// A loop for each resource.
#[derive(Default)]
struct Reconcilers(BTreeMap<(String, Key), AbortHandle>);

impl Reconcilers {
    fn sync(&mut self, node: &Arc<Node>) {
        self.0.retain(|_, task| !task.is_finished());
        let resources = node.select_resources(|resource, object| {
            let text = |field: &str| object["metadata"][field].as_str().map(str::to_owned);
            let (namespace, name) = (text("namespace")?, text("name")?);
            Some((resource, resource.custom?, Key { namespace, name }))
        });
        for (resource, kind, key) in resources {
            self.0
                .entry((resource.plural.clone(), key.clone()))
                .or_insert_with(|| {
                    tokio::spawn(reconcile_on_change(Arc::clone(node), kind, key)).abort_handle()
                });
        }
    }

    /// Aborts all reconcile loops. It is safe to stop after any effect.
    fn stop(&mut self) {
        std::mem::take(&mut self.0)
            .into_values()
            .for_each(|task| task.abort());
    }
}

async fn reconcile_on_change(node: Arc<Node>, kind: &'static dyn AnyKind, key: Key) {
    let (mut host, mut expectations) = (LocalHost::new(&node), Expectations::with_backoff());
    let (mut objects, mut members) = (node.store.state_changes(), node.members.changes());
    let mut states = node.members.state_changes();
    loop {
        objects.mark_unchanged();
        states.mark_unchanged();
        members.mark_unchanged();
        node.members.set_active();
        let mut started_at = Instant::now();
        let mut span = Span::reconcile(&kind.names().kind, &key.namespace, &key.name);
        let result = span
            .scope(reconcile(&mut host, kind, &key, &mut expectations))
            .await;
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
        drop(span);
        let kind_name = &kind.names().kind;
        if matches!(result, Ok(ReconcileOutcome::Gone)) {
            node.resource_states.remove(kind_name, &key);
        } else if let Some(state) = expectations.state() {
            node.resource_states.set(kind_name, &key, state.clone());
        }
        let is_settled = matches!(result, Ok(ReconcileOutcome::Done { failure: None, .. }));
        let pause = match result {
            Ok(ReconcileOutcome::Gone) => return,
            Ok(ReconcileOutcome::Rejected(message)) => {
                node.notify_once(format!("{}: {message}", key.name));
                RESYNC_INTERVAL
            }
            Ok(ReconcileOutcome::Done {
                requeue_after,
                failure: None,
                ..
            }) => requeue_after.min(RESYNC_INTERVAL),
            Ok(ReconcileOutcome::Done {
                failure: Some(failure),
                ..
            })
            | Err(failure) => {
                if !matches!(failure, quorate_engine::HostError::Conflict(_)) {
                    node.notify_once(format!("{}: {failure}", key.name));
                }
                RETRY_INTERVAL
            }
        };
        sleep_until(started_at + MIN_RECONCILE_INTERVAL).await;
        if is_settled && let Some((key, version)) = host.dormant_version() {
            // Every change wakes every loop, which a thousand dormant resources would make slow.
            let edited = async {
                while node.store.is_at_version(key, version) && objects.changed().await.is_ok() {
                    sleep(MIN_RECONCILE_INTERVAL).await;
                }
            };
            let _ = timeout(DORMANT_RESYNC_INTERVAL, edited).await;
            continue;
        }
        // Members that the operator waits for need the frequent polls that a reconcile asks for.
        let may_skip = expectations.is_idle() || !kind.has_members();
        loop {
            let counters_changed = async {
                if pause >= COUNTER_INTERVAL {
                    sleep_until(started_at + COUNTER_INTERVAL).await;
                }
                members.changed().await
            };
            tokio::select! {
                biased;
                _ = objects.changed() => break,
                _ = states.changed() => {}
                _ = counters_changed, if kind.has_members() => {}
                () = sleep(pause) => {}
            }
            members.mark_unchanged();
            started_at = Instant::now();
            if !may_skip || !host.poll(kind, &key, &mut expectations).await {
                break;
            }
        }
    }
}
