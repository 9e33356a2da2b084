//! The kinds of object that `quorate net explain` reads.

use quorate_local::resource_types;
use quorate_resource_client::Query;
use serde_json::Value;

/// A kind, with the names that kubectl accepts for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kind {
    api_version: &'static str,
    pub name: &'static str,
    plural: &'static str,
    short: Option<&'static str>,
}

pub(super) const POD: Kind = Kind::new("v1", "Pod", "pods", Some("po"));
pub(super) const SERVICE: Kind = Kind::new("v1", "Service", "services", Some("svc"));
pub(super) const NAMESPACE: Kind = Kind::new("v1", "Namespace", "namespaces", None);
pub(super) const POLICY: Kind = Kind::new(
    "networking.k8s.io/v1",
    "NetworkPolicy",
    "networkpolicies",
    None,
);
pub(super) const DEPLOYMENT: Kind =
    Kind::new("apps/v1", "Deployment", "deployments", Some("deploy"));
pub(super) const STATEFUL_SET: Kind =
    Kind::new("apps/v1", "StatefulSet", "statefulsets", Some("sts"));
pub(super) const JOB: Kind = Kind::new("batch/v1", "Job", "jobs", None);

/// The kinds that have a pod template.
pub(super) const WORKLOADS: [Kind; 8] = [
    DEPLOYMENT,
    STATEFUL_SET,
    Kind::new("apps/v1", "DaemonSet", "daemonsets", Some("ds")),
    Kind::new("apps/v1", "ReplicaSet", "replicasets", Some("rs")),
    JOB,
    Kind::new("batch/v1", "CronJob", "cronjobs", Some("cj")),
    Kind::new(
        "v1",
        "ReplicationController",
        "replicationcontrollers",
        Some("rc"),
    ),
    Kind::new("argoproj.io/v1alpha1", "Rollout", "rollouts", Some("ro")),
];

impl Kind {
    const fn new(
        api_version: &'static str,
        name: &'static str,
        plural: &'static str,
        short: Option<&'static str>,
    ) -> Self {
        Self {
            api_version,
            name,
            plural,
            short,
        }
    }

    /// The kinds that can be an end of a connection.
    pub fn targets() -> impl Iterator<Item = Self> {
        let custom = resource_types().iter().filter(|it| it.custom.is_some());
        let custom = custom.map(|it| {
            let short = it.short.first().map(String::as_str);
            Self::new(&it.api_version, &it.kind, &it.plural, short)
        });
        [POD]
            .into_iter()
            .chain(WORKLOADS)
            .chain(custom)
            .chain([SERVICE])
    }

    /// The target that a word stands for, as in `deploy` or `deployment.apps`.
    pub fn named(word: &str) -> Option<Self> {
        let word = word.split_once('.').map_or(word, |(name, _group)| name);
        Self::targets().find(|kind| {
            let mut names = [kind.name, kind.plural].into_iter().chain(kind.short);
            names.any(|name| name.eq_ignore_ascii_case(word))
        })
    }

    pub fn matches(self, object: &Value) -> bool {
        object["apiVersion"] == self.api_version && object["kind"] == self.name
    }

    pub fn query(self, namespace: Option<&str>) -> Query {
        Query::custom(self.api_version, self.plural, namespace)
    }
}

/// A string in an object's metadata; empty if it is absent.
pub(super) fn metadata<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}
