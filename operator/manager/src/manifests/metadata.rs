//! Names, labels and namespace of the operator's own objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

/// The namespace that the operator runs in.
pub const NAMESPACE: &str = "quorate-system";
/// The name of its Deployment, ServiceAccount and roles.
pub const NAME: &str = "quorate-operator";

/// Selects the operator's pods and objects.
pub(super) fn selector() -> LabelSelector {
    LabelSelector {
        match_labels: Some([("app.kubernetes.io/name".to_owned(), NAME.to_owned())].into()),
        match_expressions: None,
    }
}

/// Metadata of a cluster-scoped object.
pub(super) fn cluster_scoped(name: &str) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.to_owned()),
        labels: selector().match_labels,
        ..ObjectMeta::default()
    }
}

/// Metadata of an object in the operator's namespace.
pub(super) fn namespaced(name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: Some(NAMESPACE.to_owned()),
        ..cluster_scoped(name)
    }
}
