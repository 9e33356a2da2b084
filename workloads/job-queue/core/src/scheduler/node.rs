//! Nodes, and the filters that do not depend on their load: backend, dedication, selectors and taints.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::WorkerPool;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::resources::Resources;

/// The node of a delegated rank that was admitted without room on any real node.
pub const UNBOUND_NODE: &str = "node/";

/// What runs a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Backend {
    /// A worker agent, as a process.
    #[default]
    Worker,
    /// A kubelet, as a Pod.
    Kubernetes,
}

/// A worker or a Kubernetes node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Unique among both backends.
    pub name: String,
    /// What it runs.
    pub backend: Backend,
    /// A worker's pool.
    pub pool: Option<String>,
    /// Its size.
    pub capacity: Resources,
    /// `capacity` without what other schedulers have placed on it.
    pub available: Resources,
    /// Labels for selectors.
    pub labels: BTreeMap<String, String>,
    /// Taints that a job must tolerate.
    pub taints: Vec<Taint>,
    /// The only tenant that may use it.
    pub tenant: Option<String>,
    /// False while it is cordoned or unreachable.
    pub is_schedulable: bool,
    /// Whether it is cordoned or unhealthy, so that its pool needs another worker in its place.
    pub is_out_of_service: bool,
    /// Whether a rollout is going to restart it. Jobs prefer other nodes.
    pub is_outdated: bool,
    /// The Secrets and volumes that a worker has mounted.
    pub mounts: BTreeSet<String>,
}

impl Node {
    /// A schedulable worker of a pool.
    pub fn worker(pool: &WorkerPool, ordinal: u32) -> Self {
        let mut labels = pool.labels.clone();
        labels
            .entry("pool".into())
            .or_insert_with(|| pool.name.clone());
        let taints = pool.taints.clone().into_iter();
        Self {
            name: format!("{}-{ordinal}", pool.name),
            backend: Backend::Worker,
            pool: Some(pool.name.clone()),
            capacity: pool.capacity.clone().into(),
            available: pool.capacity.clone().into(),
            labels,
            taints: taints
                .map(|(key, value)| Taint {
                    key,
                    value,
                    effect: "NoSchedule".into(),
                })
                .collect(),
            tenant: pool.tenant.clone(),
            is_schedulable: true,
            ..Self::default()
        }
    }
}

/// A taint, as in Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Taint {
    pub key: String,
    pub value: String,
    pub effect: String,
}

/// Tolerates the taints that equal it in every field that it has.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Toleration {
    pub key: Option<String>,
    pub value: Option<String>,
    pub effect: Option<String>,
}

impl Toleration {
    fn tolerates(&self, taint: &Taint) -> bool {
        let fields = [
            (&self.key, &taint.key),
            (&self.value, &taint.value),
            (&self.effect, &taint.effect),
        ];
        fields
            .iter()
            .all(|(own, tainted)| own.as_ref().is_none_or(|own| own == *tainted))
    }
}

/// A node selector requirement, as in Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Expression {
    pub key: String,
    pub operator: Operator,
    #[serde(default)]
    pub values: Vec<String>,
}

/// The operator of an [`Expression`].
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::EnumString,
    ToSchema,
)]
pub enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

impl Expression {
    /// Requires a label with this value.
    pub fn equals((key, value): (&String, &String)) -> Self {
        Self {
            key: key.clone(),
            operator: Operator::In,
            values: vec![value.clone()],
        }
    }

    fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let value = labels.get(&self.key);
        let is_listed = value.is_some_and(|value| self.values.contains(value));
        match self.operator {
            Operator::In => is_listed,
            Operator::NotIn => !is_listed,
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
        }
    }
}

/// What one process or Pod needs from its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Requirements {
    /// The kind of node.
    pub backend: Backend,
    /// The request.
    pub resources: Resources,
    /// A node must match all expressions of one term, if there are terms.
    pub selector_terms: Vec<Vec<Expression>>,
    /// The tolerated taints.
    pub tolerations: Vec<Toleration>,
    /// All running processes of this group share a node.
    pub affinity: Option<String>,
    /// No two running processes of this group share a node.
    pub anti_affinity: Option<String>,
    /// Whether kube-scheduler picks the node. The slot is then provisional, or [`UNBOUND_NODE`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_delegated: bool,
    /// The Secrets and volumes that its worker must have. Only dedicated pools have any.
    #[serde(skip)]
    pub mounts: BTreeSet<String>,
}

/// The first filter that rejects a node. A later variant is closer to a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mismatch {
    Backend,
    Tenant,
    SharedPool,
    Selector,
    Taint,
}

impl Requirements {
    pub(super) fn mismatch(&self, tenant: &str, node: &Node) -> Option<Mismatch> {
        let matches = |term: &Vec<Expression>| {
            term.iter()
                .all(|expression| expression.matches(&node.labels))
        };
        if node.backend != self.backend {
            Some(Mismatch::Backend)
        } else if node.tenant.as_ref().is_some_and(|owner| owner != tenant) {
            Some(Mismatch::Tenant)
        } else if node.tenant.is_none() && !self.mounts.is_empty() {
            Some(Mismatch::SharedPool)
        } else if !self.selector_terms.is_empty() && !self.selector_terms.iter().any(matches) {
            Some(Mismatch::Selector)
        } else {
            self.untolerated(node).map(|_| Mismatch::Taint)
        }
    }

    /// Whether the node passes all filters that do not depend on its load.
    pub fn allows(&self, tenant: &str, node: &Node) -> bool {
        self.mismatch(tenant, node).is_none()
    }

    pub(super) fn untolerated<'n>(&self, node: &'n Node) -> Option<&'n Taint> {
        node.taints.iter().find(|taint| {
            !self
                .tolerations
                .iter()
                .any(|toleration| toleration.tolerates(taint))
        })
    }
}
