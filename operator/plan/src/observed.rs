//! The observed state of one resource: its Kubernetes objects and its members' status. The operator's decisions read nothing else
//! from the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use quorate_wire::{CertificateProblem, MemberStatus};

use crate::{Argo, BoundClient, Dependencies, Nodes, Object, ObjectType};

/// An older member status is ignored.
const MAX_STATUS_AGE: Duration = Duration::from_secs(5);

/// The objects that belong to one resource, and its members' status.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// The StatefulSets that the resource owns, by name.
    pub stateful_sets: BTreeMap<String, StatefulSet>,
    /// Pods by name: those that the StatefulSets own, or that the resource owns while a StatefulSet is recreated.
    pub pods: BTreeMap<String, Pod>,
    /// Claims by name, including those of scaled-in ordinals and of earlier resources with the same name. They are selected
    /// by the instance label, because they may have no owner reference.
    pub claims: BTreeMap<String, PersistentVolumeClaim>,
    /// Everything else that the resource owns.
    pub objects: Vec<Object>,
    pub nodes: Nodes,
    /// The [`crate::isolating_selector`] of each NetworkPolicy in the namespace. `None` if the host
    /// does not know them, which leaves the generated policies as open or closed as they are.
    pub isolating_selectors: Option<Vec<LabelSelector>>,
    /// By StatefulSet name: why its controller could not create a pod (a quota, an admission plugin).
    pub denials: BTreeMap<String, String>,
    /// By pod name: the latest event of a pending pod, if that is a warning.
    pub pod_warnings: BTreeMap<String, PodWarning>,
    /// The kinds and names of the Secrets and ConfigMaps that the StatefulSets' pods require, and that have been missing for a
    /// while.
    pub missing_objects: Vec<(&'static str, String)>,
    /// What is wrong with the Secret that holds the members' certificates.
    pub certificate_problem: Option<CertificateProblem>,
    /// The error budget. `None` if no Prometheus is configured, or if it has no series for this resource.
    pub budget: Option<ErrorBudget>,
    /// Each member's status response, by pod name.
    pub members: BTreeMap<String, StatusResponse>,
    /// Each member's Prometheus metrics text, by pod name. Scraped only during canary analysis.
    pub metrics: BTreeMap<String, String>,
    /// Whether Argo Rollouts is available, and the current AnalysisRun.
    pub argo: Argo,
    /// The types of application objects that the cluster serves and the operator may write.
    pub application_types: Vec<&'static ObjectType>,
    /// The labels by which Prometheus selects ServiceMonitors.
    pub monitor_labels: BTreeMap<String, String>,
    /// The resources that the operator has bound to this one.
    pub clients: Vec<BoundClient>,
    /// Whether `clients` is empty only because a dry run sees no other resource.
    pub are_clients_unknown: bool,
    /// The objects that an application's spec names, filled in by the engine.
    pub dependencies: Dependencies,
    /// Set in a dry run, which reads no Secrets: one that seems to be missing may exist.
    pub omits_secrets: bool,
    /// Descriptions of the operator's writes that this observation does not reflect yet, filled in by the engine.
    /// Nothing disruptive is decided on a stale observation.
    pub unobserved_writes: Vec<String>,
    /// By pod name: why the last request for a backup failed, filled in by the engine.
    pub backup_errors: BTreeMap<String, String>,
}

/// A warning event of a pod. The kubelet reports a failed mount or sandbox nowhere else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodWarning {
    /// Such as `FailedMount`.
    pub reason: String,
    pub message: String,
}

/// The error budget of a resource's worst objective.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ErrorBudget {
    /// The remaining share: 1 at first, negative when overspent. `None` if the series is missing.
    pub remaining: Option<f64>,
    /// Whether a burn-rate page is firing. `None` if Prometheus gave no complete answer.
    pub is_burning: Option<bool>,
}

impl ErrorBudget {
    /// The remaining share as the status shows it. Decisions read nothing more precise.
    pub fn remaining_percent(&self) -> Option<f64> {
        self.remaining.map(|share| (share * 100.0).floor())
    }
}

/// A member's response to `GET /status`.
#[derive(Clone, Debug, PartialEq)]
pub struct StatusResponse {
    /// The UID of the queried pod, to tell it from a later pod with the same name.
    pub pod_uid: String,
    /// When the request was sent. The status is no older.
    pub at: Timestamp,
    /// The status, or the error message.
    pub status: Result<MemberStatus, String>,
}

impl StatusResponse {
    /// The error of a missed poll. It omits the timeout, whose changes would rewrite the status.
    pub const TIMED_OUT: &str =
        "the status request timed out; the member is overloaded, hung or partitioned";

    /// The error of a member that refuses the request with the problem type `disk-full`.
    pub const DISK_FULL: &str = quorate_wire::WAITING_FOR_SPACE;

    /// Whether decisions ignore it because of its age.
    pub fn is_stale(&self, now: Timestamp) -> bool {
        now.duration_since(self.at).unsigned_abs() > MAX_STATUS_AGE
    }
}
