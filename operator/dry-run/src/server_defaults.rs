//! Compares pod templates regardless of the defaults that a Kubernetes API server adds.

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use serde_json::{Value, json};

/// Gives the set's template to the revision that differs from it only by defaults. The model of the
/// controller compares exactly, so a revert would otherwise restart pods that never changed.
pub(crate) fn match_revision(set: &StatefulSet, revisions: &mut [ControllerRevision]) {
    let wanted = revision_data(set);
    let plain = without_defaults(&wanted);
    let mut newest_first = revisions.iter_mut().rev().filter_map(|it| it.data.as_mut());
    if let Some(data) = newest_first.find(|data| without_defaults(&data.0) == plain) {
        data.0 = wanted;
    }
}

/// The content of the ControllerRevision for the set's template.
pub(crate) fn revision_data(set: &StatefulSet) -> Value {
    json!({ "spec": { "template": set.spec.as_ref().map(|spec| &spec.template) } })
}

fn without_defaults(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_defaults).collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, value)| !is_default(name, value))
            .map(|(name, value)| match name.as_str() {
                // Their keys are not field names.
                "labels" | "annotations" | "nodeSelector" | "matchLabels" => (name, value.clone()),
                _ => (name, without_defaults(value)),
            })
            .collect(),
        other => other.clone(),
    }
}

fn is_default(field: &str, value: &Value) -> bool {
    match field {
        "$patch" | "creationTimestamp" | "serviceAccount" => true,
        "apiVersion" => value == "v1",
        "defaultMode" => value == 0o644,
        "dnsPolicy" => value == "ClusterFirst",
        "failureThreshold" => value == 3,
        "imagePullPolicy" => value == "IfNotPresent",
        "periodSeconds" => value == 10,
        "protocol" => value == "TCP",
        "resources" => *value == json!({}),
        "restartPolicy" => value == "Always",
        "schedulerName" => value == "default-scheduler",
        "scheme" => value == "HTTP",
        "successThreshold" | "timeoutSeconds" => value == 1,
        "terminationGracePeriodSeconds" => value == 30,
        "terminationMessagePath" => value == "/dev/termination-log",
        "terminationMessagePolicy" => value == "File",
        _ => false,
    }
}
