//! What the Kubernetes backend and the leader's state exchange. As with agents, each side sends its whole state.
//!
//! A Pod is bound only after its UID is committed as that of a rank. A deposed leader can therefore create a Pod too many, but
//! cannot start it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::proto::{ProcessId, Report};
use crate::resources::Resources;
use crate::scheduler::{JobId, Millis, Node, Requirements, Wait};
use crate::spec::{JobSpec, is_default};

/// Precedes the name of a Kubernetes node, to keep it apart from a worker's.
pub const NODE_PREFIX: &str = "node/";

/// A Pod that another client created. Each rank of a batch/v1 Job has the Job's name and UID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExternalPod {
    pub name: String,
    pub uid: String,
    /// What it needs.
    pub requirements: Requirements,
}

/// The stored facts about a job's Pods that its spec does not give.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct PodState {
    /// What each Pod of an `image` job needs after admission control.
    #[serde(skip_serializing_if = "is_default")]
    pub admitted: Option<Requirements>,
    #[serde(skip_serializing_if = "is_default")]
    pub is_batch_job: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub usage: Option<PodUsage>,
}

/// The usage of an attempt whose Pods have changed since its placement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct PodUsage {
    pub attempt: u32,
    pub ranks: Vec<RankUsage>,
    /// When `ranks` last changed.
    pub since: Millis,
    /// The billed amounts times milliseconds, up to `since`.
    pub resource_time: BTreeMap<String, u128>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RankUsage {
    pub requests: Resources,
    /// False while the Pod waits for kube-scheduler. It holds quota all the same.
    pub is_billed: bool,
}

/// Pods that start together: a complete gang, a single Pod, or the Pods of a batch/v1 Job.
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
    /// Whether the group stands for a batch/v1 Job.
    pub is_batch_job: bool,
}

/// A Pod that the backend has created, as the API server admitted it.
#[derive(Clone, Debug)]
pub struct CreatedPod {
    pub uid: String,
    /// Includes what admission control added, such as the defaults of a LimitRange.
    pub requirements: Requirements,
}

/// Why a Pod could not be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The job waits, without using up an attempt. An example is an exhausted ResourceQuota.
    Temporary(String),
    /// The job fails, whatever its retries. An example is the maximum of a LimitRange.
    Permanent(String),
}

/// The current node and size of a rank's Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedPod {
    /// With [`NODE_PREFIX`]. `None` while the Pod waits for kube-scheduler.
    pub node: Option<String>,
    /// `None` if the Job controller has yet to create the Pod.
    pub requests: Option<Resources>,
}

/// What the backend observes.
#[derive(Clone, Debug, Default)]
pub struct PodSync {
    /// All nodes. `None` until the backend knows which Pods are assigned.
    pub nodes: Option<Vec<Node>>,
    /// All groups of waiting Pods, and all unfinished batch/v1 Jobs.
    pub groups: Vec<PodGroup>,
    /// The UIDs of all unfinished batch/v1 Jobs, even those without a valid group. `None` while
    /// they cannot be listed.
    pub batch_job_uids: Option<BTreeSet<String>>,
    /// Pods that the backend has created, including placeholders.
    pub created: Vec<(ProcessId, CreatedPod)>,
    /// Pods that it could not create, including placeholders.
    pub refused: Vec<(ProcessId, Refusal)>,
    /// The Pods that `nodes` leaves out, by job and attempt, and then by rank.
    pub observed: BTreeMap<(JobId, u32), BTreeMap<u32, ObservedPod>>,
    /// Pods that cannot start, with the reason. Their attempts are stopped and count as failed.
    pub failing: Vec<(ProcessId, String)>,
    /// Logs and exits.
    pub reports: Vec<Report>,
}

/// What the backend must bring about.
#[derive(Clone, Debug, Default)]
pub struct PodPlan {
    /// All live ranks on Kubernetes, except those of batch/v1 Jobs.
    pub assignments: Vec<PodAssignment>,
    /// The batch/v1 Jobs that hold quota.
    pub batch_jobs: Vec<BatchAssignment>,
    /// The first `image` jobs of each tenant that have quota but no room.
    pub placeholders: Vec<Placeholder>,
    /// What each pending [`ExternalPod`] waits for, by UID.
    pub waits: BTreeMap<String, Wait>,
    /// The jobs of the batch/v1 Jobs that a user has suspended, by UID.
    pub held: BTreeMap<String, JobId>,
}

/// A batch/v1 Job that was admitted.
#[derive(Clone, Debug)]
pub struct BatchAssignment {
    /// The first rank. All ranks end together.
    pub id: ProcessId,
    /// How many Pods it has quota for.
    pub ranks: u32,
    /// The Job's namespace.
    pub namespace: String,
    /// The Job's name.
    pub name: String,
    /// The Job's UID.
    pub uid: String,
    /// If set, the Job must be suspended for this reason.
    pub stop: Option<String>,
}

/// A pending job that is shown to node autoscalers as Pods that are never bound.
#[derive(Clone, Debug)]
pub struct Placeholder {
    pub job: JobId,
    /// The namespace of its Pods.
    pub namespace: String,
    pub spec: JobSpec,
}

impl Placeholder {
    /// The attempt number of its Pods. Real attempts count from 1.
    pub const ATTEMPT: u32 = 0;

    /// The ID of each of its Pods.
    pub fn ids(&self) -> impl Iterator<Item = ProcessId> {
        (0..self.spec.replicas()).map(|rank| ProcessId {
            job: self.job,
            attempt: Self::ATTEMPT,
            rank,
        })
    }
}

/// What the Pod of an `image` job is built from.
#[derive(Clone, Debug, Default)]
pub struct PodLaunch {
    /// The job's spec.
    pub spec: JobSpec,
    /// The rank's environment.
    pub env: BTreeMap<String, String>,
    /// The outputs of its dependencies that are also in `env`, by task.
    pub text_inputs: BTreeMap<String, String>,
    /// Whether files must be fetched before the command starts.
    pub has_inputs: bool,
    /// The limit on `$QUORATE_OUTPUT_FILE`.
    pub max_output_bytes: usize,
}

/// Where a Pod comes from.
#[derive(Clone, Debug)]
pub enum PodSource {
    /// The backend must create it.
    Create(Box<PodLaunch>),
    /// The backend has created it, with this UID.
    Created(String),
    /// It is an [`ExternalPod`].
    External { name: String, uid: String },
}

/// A rank on a Kubernetes node.
#[derive(Clone, Debug)]
pub struct PodAssignment {
    /// The rank.
    pub id: ProcessId,
    /// The job's owner.
    pub tenant: String,
    pub namespace: String,
    /// The node's name, with [`NODE_PREFIX`]. It is provisional if kube-scheduler binds the Pod.
    pub node: String,
    /// The Pod.
    pub source: PodSource,
    /// Whether all Pods of the gang exist.
    pub may_bind: bool,
    /// If set, the Pod must be deleted for this reason.
    pub stop: Option<String>,
    /// Whether the stop is a preemption.
    pub is_preempted: bool,
    /// The attempt's token, for an `image` job.
    pub token: Option<String>,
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
