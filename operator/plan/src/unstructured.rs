//! The objects that only applications have. They are untyped, because half of them belong to
//! optional CRDs, and the operator reads few of their fields.

use kube::core::ObjectMeta;
use serde::Serialize;
use serde_json::Value;

/// The API names of a type of object.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectType {
    /// As `apps/v1`.
    pub api_version: &'static str,
    /// As `Deployment`.
    pub kind: &'static str,
    /// As `deployments`.
    #[serde(skip)]
    pub plural: &'static str,
}

/// The types of [`Unstructured`] objects.
pub static APPLICATION_TYPES: [ObjectType; 7] = [
    ObjectType::new("apps/v1", "Deployment", "deployments"),
    ObjectType::new(
        "autoscaling/v2",
        "HorizontalPodAutoscaler",
        "horizontalpodautoscalers",
    ),
    ObjectType::new("networking.k8s.io/v1", "Ingress", "ingresses"),
    ObjectType::new("gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes"),
    ObjectType::new(
        "monitoring.coreos.com/v1",
        "ServiceMonitor",
        "servicemonitors",
    ),
    ObjectType::new("argoproj.io/v1alpha1", "Rollout", "rollouts"),
    ObjectType::new(
        "argoproj.io/v1alpha1",
        "AnalysisTemplate",
        "analysistemplates",
    ),
];

impl ObjectType {
    const fn new(api_version: &'static str, kind: &'static str, plural: &'static str) -> Self {
        Self {
            api_version,
            kind,
            plural,
        }
    }

    /// The API group and its version.
    pub fn group_version(&self) -> (&'static str, &'static str) {
        self.api_version
            .split_once('/')
            .unwrap_or(("", self.api_version))
    }
}

/// An object of one of the [`APPLICATION_TYPES`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Unstructured {
    #[serde(flatten)]
    pub(crate) object_type: &'static ObjectType,
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) status: Value,
}
