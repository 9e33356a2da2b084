//! Status fields and conditions common to all of Quorate's custom resources.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{AsRefStr, VariantNames};

use super::binding::{OverlapStatus, UsedResource};
use super::data::DataStatus;
use super::revisions::{self, Revisions};
use super::rollout::{Release, Rollout};
use super::tls::TlsStatus;

/// `status.observedGeneration` until the operator first writes the status. It is the CRD's default.
pub const UNOBSERVED_GENERATION: i64 = -1;

/// The conditions of every kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, AsRefStr, VariantNames)]
pub enum ConditionType {
    /// The resource is as specified, and serves.
    Ready,
    /// The operator is changing something, or waits to.
    Progressing,
    /// Something needs repair, by the operator or the user.
    Degraded,
    /// Members accept plaintext while TLS is turned on or off. Absent unless true.
    PlaintextAccess,
    /// The spec is invalid or was rolled back, which kstatus reads as `Failed`. Absent unless true.
    Stalled,
    /// The operator retries a failed write, which kstatus reads as `InProgress`. Absent unless true.
    Reconciling,
    /// A majority of a quorum shares a node or a zone. Absent unless true.
    Colocated,
    /// Every copy of some data was lost with its volume. Absent unless true.
    DataReset,
    /// A failover of the last hour may have lost acknowledged writes. Absent unless true.
    LossyFailover,
    /// Members accept a replaced password. Absent unless true.
    PasswordOverlap,
    /// Authentication is being turned on, and members still serve anonymous clients. Absent unless true.
    AnonymousAccess,
    /// A symptom, such as a missed poll, is too recent to count as a failure. Absent unless true.
    Unconfirmed,
}

/// The condition of a type, if it was ever set.
pub fn condition(conditions: &[Condition], type_: ConditionType) -> Option<&Condition> {
    conditions
        .iter()
        .find(|condition| condition.type_ == type_.as_ref())
}

/// Sets a condition. As in metav1, `lastTransitionTime` changes only when the status does.
pub fn set_condition(
    conditions: &mut Vec<Condition>,
    type_: ConditionType,
    status: bool,
    reason: &str,
    message: &str,
    generation: Option<i64>,
    now: Time,
) {
    let status = if status { "True" } else { "False" };
    let unchanged = condition(conditions, type_).filter(|old| old.status == status);
    let new = Condition {
        last_transition_time: unchanged.map_or(now, |old| old.last_transition_time.clone()),
        message: message.to_owned(),
        observed_generation: generation,
        reason: reason.to_owned(),
        status: status.to_owned(),
        type_: type_.as_ref().to_owned(),
    };
    match conditions.iter_mut().find(|old| old.type_ == new.type_) {
        Some(old) => *old = new,
        None => conditions.push(new),
    }
}

/// Removes a condition, if it is set.
pub fn remove_condition(conditions: &mut Vec<Condition>, type_: ConditionType) {
    conditions.retain(|condition| condition.type_ != type_.as_ref());
}

/// Status fields common to all kinds. Each reconcile rebuilds them from observations, except `stable`, `internal`
/// and `rollout`, which persist across operator restarts.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// The generation that this status describes. On Kubernetes it is -1 until the operator has seen the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`, `Progressing` and `Degraded`. `Stalled` and `Reconciling` follow kstatus, and are present only while true.
    /// So are `DataReset`, `PasswordOverlap` and `AnonymousAccess`.
    /// So is `Unconfirmed`: a symptom, such as a missed poll, that is too recent to count as a failure.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// Where the cluster can be reached.
    #[serde(default)]
    pub endpoints: Endpoints,
    /// The Service Binding Secret for clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding: Option<BindingReference>,
    /// The resources that it is a bound client of.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<UsedResource>,
    /// The Secret that keeps bound clients working while a password changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<OverlapStatus>,
    /// How many pods there are.
    #[serde(default)]
    pub replicas: i32,
    /// How many of them are Ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The size that all members' volumes have reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub storage_size: Option<String>,
    /// A label selector for all its pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The fields of the spec that have the default which the API server stored before 0.7.0. Each
    /// counts as omitted until it is changed or removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stored_defaults: Vec<String>,
    /// The cluster ID in the claims that it adopted: the UID of the resource that created the data. Absent if it adopted
    /// none; its own UID is the cluster ID then. After a rebuild, it is the new cluster ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted_cluster_id: Option<String>,
    /// The UID of the earlier resource whose running pods it adopted. Its pods and claims keep that
    /// UID in their labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted_uid: Option<String>,
    /// The restarts, planned or made, that should end the condition `Colocated`. Each member gets
    /// at most one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MemberMove>,
    /// What members are copying, replaying or restoring now. The amounts are updated every 30 s.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recovery: Vec<MemberRecovery>,
    /// The progress of a resource that is not Ready. Absent during an intended wait, such as a pause, while a member's
    /// recovery advances, and while another cause for `Degraded` explains the wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<WaitStatus>,
    /// The latest rebuild after a quorum loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<crate::Rebuild>,
    /// The identity of the data, for members that store it without a Raft group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<DataStatus>,
    /// The release that all members ran when the cluster last matched its spec. An aborted upgrade returns to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable: Option<Release>,
    /// What a rollback returns to, and the spec that the members run.
    #[serde(
        flatten,
        serialize_with = "revisions::serialize",
        deserialize_with = "revisions::deserialize"
    )]
    #[schemars(with = "revisions::Stored")]
    pub internal: Revisions,
    /// The upgrade that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// The lowest version that a member reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_version: Option<String>,
    /// Remaining error budget of the worst objective in `spec.slo`, as a percentage. Negative when the budget is overspent.
    /// Absent unless the operator is configured with a Prometheus that evaluates its rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_budget_remaining: Option<String>,
    /// Why scheduled chaos experiments are currently refused: `BudgetBurns` or `BudgetUnknown`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chaos_refused_by: Option<String>,
    /// Whether any member accepts plaintext on its peer or admin port.
    #[serde(default)]
    pub insecure: bool,
    /// The certificates in use, and the progress of a change to `spec.tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsStatus>,
}

/// A restart that lets the scheduler place a member again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberMove {
    /// The pod name.
    pub pod: String,
    /// The UID of the pod to delete.
    pub uid: String,
    /// The earliest time of the deletion.
    pub not_before: Time,
}

/// When a wait last made progress, which means that it reached a state that it had not been in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitStatus {
    /// When the newest state was reached.
    pub last_progress_time: Time,
    /// Whether the time allowed without progress has passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deadline_exceeded: bool,
    /// Digests of the recent states, so that a retry loop does not count as progress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<String>,
}

/// Recovery work of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRecovery {
    /// The pod name.
    pub pod: String,
    /// What the member does, such as `receiving a snapshot`.
    pub activity: String,
    /// How far it is, such as `312 of 2048 MiB`.
    pub amount_done: String,
}

/// The Secret of a Provisioned Service, as servicebinding.io defines it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BindingReference {
    /// The Secret's name.
    pub name: String,
}

/// The fields of a member's status entry that are common to all kinds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberSummary {
    /// The pod name.
    pub name: String,
    /// The version of its binary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether it can serve.
    #[serde(default)]
    pub ready: bool,
}

/// Bootstrap record of a Raft group. It is written before bootstrap and never removed, so a group is bootstrapped only once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupBootstrap {
    /// The group ID within the cluster.
    pub id: i64,
    /// Disk identity of the only member that may bootstrap the group.
    pub incarnation: String,
    /// Whether the bootstrap request may have been sent. Set before sending; until then another member may be chosen.
    #[serde(default)]
    pub asked: bool,
    /// Whether the group is known to exist. From then on, a member with an empty disk can only join it.
    #[serde(default)]
    pub formed: bool,
}

/// Where a cluster can be reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// The client URL of each member, by IP address. On Kubernetes, certificates do not cover these: use `service`.
    #[serde(default)]
    pub client: Vec<String>,
    /// The stable URL of each client Service, which the certificate covers. Under `quorate up` it is
    /// that of the first member, or of a proxy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service: Vec<String>,
    /// The URLs of further client ports, by port name. A kind declares them in its own schema.
    #[serde(flatten)]
    #[schemars(skip)]
    pub other: std::collections::BTreeMap<String, Vec<String>>,
}

impl Endpoints {
    /// Adds a port's entries of [`Self::other`] to the schema of a kind's status.
    pub(crate) fn declare(schema: &mut schemars::Schema, port: &str, description: &str) {
        // `KubeSchema` also transforms schemas that hold a single other field.
        if let Some(endpoints) = schema.pointer_mut("/properties/endpoints/properties") {
            endpoints[port] = serde_json::json!({
                "description": description,
                "type": "array",
                "items": { "type": "string" },
            });
            let mut service = endpoints[port].clone();
            service["description"] = format!("Like `service`, for the port `{port}`.").into();
            endpoints[format!("{port}Service")] = service;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff::Timestamp;

    fn at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let mut conditions = Vec::new();
        let mut set = |status, reason, second| {
            set_condition(
                &mut conditions,
                ConditionType::Ready,
                status,
                reason,
                "words",
                Some(second),
                at(second),
            );
            let ready = condition(&conditions, ConditionType::Ready)
                .unwrap()
                .clone();
            assert_eq!(conditions.len(), 1);
            (
                ready.status,
                ready.reason,
                ready.last_transition_time,
                ready.observed_generation,
            )
        };
        assert_eq!(
            set(false, "Starting", 1),
            ("False".into(), "Starting".into(), at(1), Some(1))
        );
        assert_eq!(
            set(false, "Joining", 2),
            ("False".into(), "Joining".into(), at(1), Some(2))
        );
        assert_eq!(
            set(true, "AsSpecified", 3),
            ("True".into(), "AsSpecified".into(), at(3), Some(3))
        );
    }
}
