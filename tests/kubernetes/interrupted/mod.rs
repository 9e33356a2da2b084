//! Kubernetes test: an operator that exits between any two mutating requests, or whose request fails, still reaches the same
//! state.
//!
//! The API server and its controllers are real, and the pods are simulated. A lifecycle creates a RaftCluster in its own
//! namespace, scales it out and in, upgrades it and deletes it. In each operation the operator's n-th request fails.

mod fault;
mod operator;
mod view;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams};
use kube::api::{Patch, PatchParams, PostParams, PropagationPolicy};
use kube::{Api, Client};
use quorate_testkit::condition;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::api_client::config;
use crate::audit::{WriteCounter, mutations_by_agent};
use crate::cluster::{Cluster, skipped};
use crate::simulated::{CLASS, Kubelet, SCHEDULER};

use fault::{Fault, FaultPlan};
use operator::{Operator, Start};
use view::{View, difference, view};

const NAME: &str = "demo";
/// The prefix of the operators' user agents.
const AGENT: &str = "interrupted";
/// The number of concurrent lifecycles.
const CONCURRENCY: usize = 6;
/// Guards against hangs. The longest operation takes a fraction of it.
const DEADLINE: Duration = Duration::from_secs(180);
/// How long there must be no writes for a state to count as settled. The StatefulSet controller counts pods 2 s after they
/// are ready, and nothing waits longer.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// The most operators per operation: the one that must exit, and those that lose their lease on a busy machine.
const MAX_OPERATORS: usize = 4;
/// No operation needs this many requests.
const MAX_REQUESTS: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Operation {
    Creation,
    ScaleOut,
    ScaleIn,
    Upgrade,
    Deletion,
}

const OPERATIONS: [Operation; 5] = [
    Operation::Creation,
    Operation::ScaleOut,
    Operation::ScaleIn,
    Operation::Upgrade,
    Operation::Deletion,
];

/// The state after each operation in the undisturbed lifecycle.
type Expected = BTreeMap<Operation, View>;

/// The first n that an operation did not reach.
type Reached = Arc<Mutex<BTreeMap<Operation, usize>>>;

/// The fault and the request number for each operation of a lifecycle. `None` for the undisturbed one.
type Injection = Option<(Fault, usize)>;

/// A series of lifecycles, each of which fails a later request than the one before.
struct Series {
    name: String,
    hits: Box<dyn Fn(usize) -> (Fault, usize) + Send>,
}

/// Fails every request, with each fault.
pub fn fail_every_request(cluster: &Cluster) -> Result<()> {
    let by = |fault: Fault| Series {
        name: format!("{fault:?}"),
        hits: Box::new(move |lifecycle| (fault, lifecycle + 1)),
    };
    run_and_audit(cluster, [Fault::Exit, Fault::Unanswered].map(by).into())
}

fn run_and_audit(cluster: &Cluster, series: Vec<Series>) -> Result<()> {
    if skipped("requests of the operator fail: nodes and pods are simulated") {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let lived = run_all(cluster, folder.path(), series);
    let counted = tokio::runtime::Runtime::new()?.block_on(lived)?;
    let logged = mutations_by_agent(cluster, AGENT)?;
    for (agent, sent) in &counted {
        let found = logged.get(agent).copied().unwrap_or(0);
        ensure!(
            found == *sent,
            "{agent}: the audit log has {found} requests, {sent} were counted"
        );
    }
    println!(
        "{} operators, each with as many requests as the audit log has of it",
        counted.len()
    );
    Ok(())
}

/// Runs all series. Returns how many mutating requests each operator sent, by user agent.
async fn run_all(
    cluster: &Cluster,
    folder: &Path,
    series: Vec<Series>,
) -> Result<BTreeMap<String, usize>> {
    let client = Client::try_from(config(&cluster.kubeconfig).await?)?;
    let kubelet = Kubelet::start(&client).await?;
    let world = Arc::new(World {
        client,
        kubeconfig: cluster.kubeconfig.clone(),
        audit_log: cluster.audit_log()?,
        folder: folder.to_owned(),
        counted: Mutex::default(),
        expected: Mutex::default(),
    });
    // The other lifecycles compare their states with those that this one reached slightly earlier.
    let (undisturbed, reached) = (Lifecycle::begin(&world, None).await?, Reached::default());
    let others = async {
        for series in &series {
            run_series(&world, series).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(undisturbed.run(&reached), others)?;
    no_pod_is_left(&world.client).await?;
    kubelet.end().await?;
    Ok(std::mem::take(&mut world.counted.lock().unwrap()))
}

/// Waits until no simulated pod is left for the next scenario.
async fn no_pod_is_left(client: &Client) -> Result<()> {
    let pods: Api<Pod> = Api::all(client.clone());
    let simulated = ListParams::default().fields(&format!("spec.schedulerName={SCHEDULER}"));
    let started = Instant::now();
    while !pods.list(&simulated).await?.items.is_empty() {
        ensure!(started.elapsed() < DEADLINE, "pods are left");
        sleep(Duration::from_millis(400)).await;
    }
    Ok(())
}

/// Runs lifecycles, several at a time, until the failing request is beyond the end of every operation.
async fn run_series(world: &Arc<World>, series: &Series) -> Result<()> {
    let (started, reached) = (Instant::now(), Reached::default());
    let mut lifecycles = JoinSet::new();
    let mut count = 0;
    while !still_open(&reached, OPERATIONS[0]).is_empty() {
        ensure!(
            count < MAX_REQUESTS,
            "an operation takes more than {MAX_REQUESTS} requests"
        );
        let hit = (series.hits)(count);
        count += 1;
        let (world, reached) = (Arc::clone(world), Arc::clone(&reached));
        lifecycles.spawn(async move {
            let lifecycle = Lifecycle::begin(&world, Some(hit)).await?;
            lifecycle
                .run(&reached)
                .await
                .with_context(|| format!("{hit:?}"))
        });
        if lifecycles.len() == CONCURRENCY {
            lifecycles
                .join_next()
                .await
                .context("no lifecycle is running")???;
        }
    }
    while let Some(lifecycle) = lifecycles.join_next().await {
        lifecycle??;
    }
    let reached = reached.lock().unwrap();
    let counts = OPERATIONS.map(|operation| {
        let n = reached.get(&operation).copied().unwrap_or(0);
        format!("{operation:?} {n}")
    });
    println!(
        "{}: not reached were {}; {count} lives in {:.1} s",
        series.name,
        counts.join(", "),
        started.elapsed().as_secs_f64()
    );
    Ok(())
}

/// The operations from this one on whose request count is not known yet.
fn still_open(reached: &Reached, from: Operation) -> Vec<Operation> {
    let reached = reached.lock().unwrap();
    let rest = OPERATIONS
        .into_iter()
        .filter(|operation| *operation >= from);
    rest.filter(|operation| !reached.contains_key(operation))
        .collect()
}

/// How many mutating requests these operators made.
fn request_count(plans: &[FaultPlan]) -> Result<usize> {
    plans.iter().map(|plan| Ok(plan.counted()?.0)).sum()
}

struct World {
    client: Client,
    kubeconfig: PathBuf,
    audit_log: PathBuf,
    folder: PathBuf,
    counted: Mutex<BTreeMap<String, usize>>,
    expected: Mutex<Expected>,
}

/// One RaftCluster, from its creation to its deletion.
struct Lifecycle {
    world: Arc<World>,
    namespace: String,
    injection: Injection,
    resources: Api<DynamicObject>,
}

impl Lifecycle {
    async fn begin(world: &Arc<World>, hit: Injection) -> Result<Self> {
        let namespace = match hit {
            Some((fault, at)) => format!("{fault:?}-{at}").to_lowercase(),
            None => "undisturbed".to_owned(),
        };
        let namespaces: Api<Namespace> = Api::all(world.client.clone());
        let mut made = Namespace::default();
        made.metadata.name = Some(namespace.clone());
        namespaces.create(&PostParams::default(), &made).await?;
        let kind = GroupVersionKind::gvk("quorate.dev", "v1alpha1", "RaftCluster");
        let kind = ApiResource::from_gvk(&kind);
        Ok(Self {
            resources: Api::namespaced_with(world.client.clone(), &namespace, &kind),
            world: Arc::clone(world),
            namespace,
            injection: hit,
        })
    }

    /// Runs the operations, until none of the remaining ones can reach the failing request.
    async fn run(&self, reached: &Reached) -> Result<()> {
        for operation in OPERATIONS {
            if self.injection.is_some() && still_open(reached, operation).is_empty() {
                return self.clean_up().await;
            }
            let made = self.run_operation(operation).await;
            let made = made.with_context(|| format!("{operation:?}"))?;
            match self.injection {
                None => println!("{operation:?}: {made} mutating requests"),
                Some((_, at)) if made < at => {
                    let mut reached = reached.lock().unwrap();
                    let n = reached.entry(operation).or_insert(at);
                    *n = at.min(*n);
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Deletes the resource, without an operator.
    async fn clean_up(&self) -> Result<()> {
        match self.resources.delete(NAME, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            deleted => Ok(deleted.map(drop)?),
        }
    }

    /// Runs one operation, and returns how many mutating requests it took.
    async fn run_operation(&self, operation: Operation) -> Result<usize> {
        let at = self.injection.map_or(0, |(_, at)| at);
        let (mut operator, plan) = self.start(operation, at, 0).await?;
        let mut plans = vec![plan];
        self.trigger(operation).await?;
        let started = Instant::now();
        loop {
            if operator.has_ended().await? {
                ensure!(plans.len() < MAX_OPERATORS, "operators end again and again");
                // If an operator exited before its planned fault, the next one inherits the fault.
                let left = at.saturating_sub(request_count(&plans)?);
                let (next, plan) = self.start(operation, left, plans.len()).await?;
                operator = next;
                plans.push(plan);
            }
            if self.is_over(operation).await? {
                if self.injection.is_none() {
                    let settled = self.settled().await?;
                    let mut expected = self.world.expected.lock().unwrap();
                    expected.insert(operation, settled);
                    break;
                }
                let found = view(&self.world.client, &self.namespace).await?;
                let expected = self.world.expected.lock().unwrap();
                // The undisturbed lifecycle may not have got this far yet.
                let expected = expected.get(&operation);
                if expected == Some(&found) {
                    break;
                }
                ensure!(
                    started.elapsed() < DEADLINE,
                    "the final state differs:\n{}",
                    expected.map_or_else(String::new, |expected| difference(expected, &found))
                );
            }
            ensure!(started.elapsed() < DEADLINE, "it did not end");
            sleep(Duration::from_millis(400)).await;
        }
        operator.end().await?;
        let made = request_count(&plans)?;
        for plan in plans {
            let sent = plan.counted()?.1;
            self.world.counted.lock().unwrap().insert(plan.agent, sent);
        }
        Ok(made)
    }

    /// The state once there are no more writes.
    async fn settled(&self) -> Result<View> {
        let mut writes = WriteCounter::begin(&self.world.audit_log, &self.namespace)?;
        let mut quiet_since = Instant::now();
        while quiet_since.elapsed() < SETTLE_TIME {
            sleep(Duration::from_millis(250)).await;
            if writes.take_count()? > 0 {
                quiet_since = Instant::now();
            }
        }
        view(&self.world.client, &self.namespace).await
    }

    /// Starts an operator, after releasing the previous one's lease.
    async fn start(
        &self,
        operation: Operation,
        at: usize,
        number: usize,
    ) -> Result<(Operator, FaultPlan)> {
        let leases: Api<Lease> = Api::namespaced(self.world.client.clone(), &self.namespace);
        let released = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": { "name": "quorate-operator" }, "spec": { "holderIdentity": "" },
        });
        let by_us = PatchParams::apply(AGENT).force();
        leases
            .patch("quorate-operator", &by_us, &Patch::Apply(released))
            .await?;
        let agent = format!("{AGENT}/{}/{operation:?}-{number}", self.namespace);
        let plan = FaultPlan {
            fault: self.injection.map_or(Fault::Unanswered, |(fault, _)| fault),
            at,
            tally: self.world.folder.join(agent.replace('/', ".")),
            agent,
        };
        let start = Start {
            kubeconfig: self.world.kubeconfig.clone(),
            namespace: self.namespace.clone(),
            plan: plan.clone(),
        };
        Ok((Operator::start(&start)?, plan))
    }

    async fn trigger(&self, operation: Operation) -> Result<()> {
        let change: Value = match operation {
            Operation::Creation => {
                let spec = json!({
                    "members": 3, "image": "simulated:1", "version": "1",
                    "podOverrides": { "spec": { "schedulerName": SCHEDULER } },
                    "storage": {
                        "size": "1Gi", "storageClassName": CLASS,
                        "retention": { "whenScaled": "Delete", "whenDeleted": "Retain" },
                    },
                });
                let resource = serde_json::from_value(json!({
                    "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
                    "metadata": { "name": NAME }, "spec": spec,
                }))?;
                self.resources
                    .create(&PostParams::default(), &resource)
                    .await?;
                return Ok(());
            }
            Operation::Deletion => {
                let params = DeleteParams {
                    // The resource stays until its dependents are gone, so the operator sees it terminating.
                    propagation_policy: Some(PropagationPolicy::Foreground),
                    ..DeleteParams::default()
                };
                self.resources.delete(NAME, &params).await?;
                return Ok(());
            }
            Operation::ScaleOut => json!({ "members": 5 }),
            Operation::ScaleIn => json!({ "members": 3 }),
            Operation::Upgrade => json!({ "image": "simulated:2", "version": "2" }),
        };
        let patch = Patch::Merge(json!({ "spec": change }));
        self.resources
            .patch(NAME, &PatchParams::default(), &patch)
            .await?;
        Ok(())
    }

    /// Whether the resource is Ready or, after a deletion, gone.
    async fn is_over(&self, operation: Operation) -> Result<bool> {
        let Some(resource) = self.resources.get_opt(NAME).await? else {
            return Ok(operation == Operation::Deletion);
        };
        if operation == Operation::Deletion {
            return Ok(false);
        }
        let resource = serde_json::to_value(resource)?;
        Ok(condition(&resource, "Ready").is_some_and(|ready| ready.0 == "True"))
    }
}
