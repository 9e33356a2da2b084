//! An in-process Kubernetes API client for the tests. They poll so often that starting kubectl each time would be most of their
//! CPU cost.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

/// Singular, plural, API path, and whether the kind is namespaced.
const KINDS: [(&str, &str, &str, bool); 31] = [
    ("webapp", "webapps", "apis/quorate.dev/v1alpha1", true),
    ("deployment", "deployments", "apis/apps/v1", true),
    ("rollout", "rollouts", "apis/argoproj.io/v1alpha1", true),
    (
        "application",
        "applications",
        "apis/argoproj.io/v1alpha1",
        true,
    ),
    (
        "certificate",
        "certificates",
        "apis/cert-manager.io/v1",
        true,
    ),
    ("event", "events", "api/v1", true),
    ("job", "jobs", "apis/batch/v1", true),
    ("secret", "secrets", "api/v1", true),
    ("node", "nodes", "api/v1", false),
    ("persistentvolume", "persistentvolumes", "api/v1", false),
    ("pod", "pods", "api/v1", true),
    ("pvc", "persistentvolumeclaims", "api/v1", true),
    ("service", "services", "api/v1", true),
    ("configmap", "configmaps", "api/v1", true),
    ("serviceaccount", "serviceaccounts", "api/v1", true),
    ("statefulset", "statefulsets", "apis/apps/v1", true),
    ("lease", "leases", "apis/coordination.k8s.io/v1", true),
    (
        "poddisruptionbudget",
        "poddisruptionbudgets",
        "apis/policy/v1",
        true,
    ),
    (
        "networkpolicy",
        "networkpolicies",
        "apis/networking.k8s.io/v1",
        true,
    ),
    (
        "clusterrole",
        "clusterroles",
        "apis/rbac.authorization.k8s.io/v1",
        false,
    ),
    ("role", "roles", "apis/rbac.authorization.k8s.io/v1", true),
    ("resourcequota", "resourcequotas", "api/v1", true),
    (
        "raftcluster",
        "raftclusters",
        "apis/quorate.dev/v1alpha1",
        true,
    ),
    (
        "prometheusrule",
        "prometheusrules",
        "apis/monitoring.coreos.com/v1",
        true,
    ),
    ("cache", "caches", "apis/quorate.dev/v1alpha1", true),
    (
        "ratelimiter",
        "ratelimiters",
        "apis/quorate.dev/v1alpha1",
        true,
    ),
    ("commitlog", "commitlogs", "apis/quorate.dev/v1alpha1", true),
    ("kvstore", "kvstores", "apis/quorate.dev/v1alpha1", true),
    (
        "streamprocessor",
        "streamprocessors",
        "apis/quorate.dev/v1alpha1",
        true,
    ),
    ("geostore", "geostores", "apis/quorate.dev/v1alpha1", true),
    ("jobqueue", "jobqueues", "apis/quorate.dev/v1alpha1", true),
];

/// The read timeout, so that the client does not hang on an unreachable server.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a write is sent if it fails with a server error.
const MAX_ATTEMPTS: usize = 3;

/// The client configuration for this kubeconfig.
pub async fn config(kubeconfig: &Path) -> Result<Config> {
    let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
    let options = KubeConfigOptions::default();
    Ok(Config::from_custom_kubeconfig(kubeconfig, &options).await?)
}

fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(1).enable_all().build().unwrap()
    })
}

#[derive(Clone)]
pub struct ApiClient(Client);

impl ApiClient {
    pub fn new(kubeconfig: &Path) -> Result<Self> {
        runtime().block_on(async {
            let mut config = config(kubeconfig).await?;
            config.read_timeout = Some(READ_TIMEOUT);
            Ok(Self(Client::try_from(config)?))
        })
    }

    /// Like `kubectl get -o json` with `KIND NAME`, `KIND`, or `KIND -l SELECTOR`.
    pub fn get(&self, namespace: &str, what: &[&str]) -> Result<Value> {
        let [kind, rest @ ..] = what else {
            anyhow::bail!("get what?")
        };
        let mut path = path(namespace, kind)?;
        match rest {
            [] => {}
            ["-l", selector] => path += &format!("?labelSelector={}", escaped(selector)),
            [name] => path += &format!("/{name}"),
            _ => anyhow::bail!("get {what:?}?"),
        }
        let request = http::Request::get(path).body(Vec::new())?;
        let mut response = runtime().block_on(self.0.request(request.clone()));
        // A pooled connection's read timeout includes the time for which it was idle.
        if matches!(response, Err(kube::Error::Service(_))) {
            response = runtime().block_on(self.0.request(request));
        }
        response.with_context(|| format!("{what:?} in {namespace}"))
    }

    /// Sends a write. Returns the reason why the API server refuses it, or `None` if it is accepted.
    ///
    /// A server error says nothing about the object, so the write is repeated. One occurs when the
    /// storage's leader dies, and the write may have been applied all the same.
    pub fn try_send(&self, method: &Method, path: &str, body: &Value) -> Result<Option<String>> {
        let mut attempt = 1;
        loop {
            let request = http::Request::builder().method(method).uri(path);
            let request = request
                .header("content-type", "application/json")
                .body(serde_json::to_vec(body)?)?;
            let status = match runtime().block_on(self.0.request::<Value>(request)) {
                Ok(_) => return Ok(None),
                Err(kube::Error::Api(status)) => status,
                Err(error) => return Err(error.into()),
            };
            if attempt > 1 && status.reason == "AlreadyExists" {
                return Ok(None);
            }
            if status.code < 500 {
                return Ok(Some(status.message.clone()));
            }
            ensure!(
                attempt < MAX_ATTEMPTS,
                "{method} {path}: {}",
                status.message
            );
            println!("repeating {method} {path}: {}", status.message);
            attempt += 1;
        }
    }

    /// The matching objects of several kinds, as one array.
    pub fn items(&self, namespace: &str, kinds: &[&str], selector: &str) -> Result<Value> {
        let mut all = Vec::new();
        for kind in kinds {
            let list = self.get(namespace, &[*kind, "-l", selector])?;
            all.extend(
                list["items"]
                    .as_array()
                    .context("no items")?
                    .iter()
                    .cloned(),
            );
        }
        Ok(json!(all))
    }
}

/// The API path of a kind.
pub fn path(namespace: &str, kind: &str) -> Result<String> {
    let found = KINDS
        .iter()
        .find(|(name, plural, ..)| *name == kind || *plural == kind);
    let (_, plural, api, is_namespaced) = found.with_context(|| format!("unknown: {kind}"))?;
    Ok(match is_namespaced {
        true => format!("/{api}/namespaces/{namespace}/{plural}"),
        false => format!("/{api}/{plural}"),
    })
}

fn escaped(selector: &str) -> String {
    let escape = |c: char| match c {
        'a'..='z' | 'A'..='Z' | '0'..='9' | '.' | '-' | '_' => c.to_string(),
        c => format!("%{:02X}", u32::from(c)),
    };
    selector.chars().map(escape).collect()
}
