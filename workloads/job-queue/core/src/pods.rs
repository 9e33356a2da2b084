//! What the Kubernetes backend and the leader's state exchange. As with agents, each side sends its whole state.
//!
//! A Pod is bound only after its UID is committed as that of a rank. A deposed leader can therefore create a Pod too many, but
//! cannot start it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::proto::{ProcessId, Report};
use crate::scheduler::{Node, Requirements};
use crate::spec::JobSpec;

/// Precedes the name of a Kubernetes node, to keep it apart from a worker's.
pub const NODE_PREFIX: &str = "node/";

/// A Pod with our scheduler name that another client created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExternalPod {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// What it needs.
    pub requirements: Requirements,
}

/// Unbound Pods that start together: a complete gang, or a single Pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodGroup {
    /// The owner of their namespace.
    pub tenant: String,
    /// The name of the gang or the Pod.
    pub name: String,
    /// One of the tenant's queues.
    pub queue: String,
    /// The priority in that queue.
    pub priority: i32,
    /// At least one.
    pub pods: Vec<ExternalPod>,
}

/// What the backend observes.
#[derive(Clone, Debug, Default)]
pub struct PodSync {
    /// All nodes. `None` until the backend knows which Pods are assigned.
    pub nodes: Option<Vec<Node>>,
    /// All groups that wait for a node.
    pub groups: Vec<PodGroup>,
    /// The UIDs of Pods that the backend has created.
    pub created: Vec<(ProcessId, String)>,
    /// Pods that cannot start, with the reason. Their attempts are stopped and count as failed.
    pub failing: Vec<(ProcessId, String)>,
    /// Logs and exits.
    pub reports: Vec<Report>,
}

/// Where a Pod comes from.
#[derive(Clone, Debug)]
pub enum PodSource {
    /// The backend must create it, with this environment.
    Create(Box<JobSpec>, BTreeMap<String, String>),
    /// The backend has created it, with this UID.
    Created(String),
    /// It is an [`ExternalPod`].
    External {
        /// Its name.
        name: String,
        /// Its UID.
        uid: String,
    },
}

/// A rank on a Kubernetes node.
#[derive(Clone, Debug)]
pub struct PodAssignment {
    /// The rank.
    pub id: ProcessId,
    /// The job's owner.
    pub tenant: String,
    /// The Pod's namespace.
    pub namespace: String,
    /// The node's name, with [`NODE_PREFIX`].
    pub node: String,
    /// The Pod.
    pub source: PodSource,
    /// Whether all Pods of the gang exist.
    pub may_bind: bool,
    /// If set, the Pod must be deleted for this reason.
    pub stop: Option<String>,
    /// How much of its log is stored.
    pub log_offset: u64,
}

impl PodAssignment {
    /// The committed UID of the Pod.
    pub fn uid(&self) -> Option<&str> {
        match &self.source {
            PodSource::Create(..) => None,
            PodSource::Created(uid) | PodSource::External { uid, .. } => Some(uid),
        }
    }
}
