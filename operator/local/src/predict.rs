//! The dry run behind `quorate plan`: predicts what the operator in `quorate up` would do if a manifest were applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::ControllerRevision;
use quorate_dry_run::{DryRunResult, FinalState, InitialState, ObjectDiff};
use quorate_engine::{Host, Key};
use quorate_plan::AnyKind;
use serde_json::{Value, json};

use crate::admission::{desired_object, desired_on_node};
use crate::difference::Difference;
use crate::env::env;
use crate::host::LocalHost;
use crate::node::Node;
use crate::resources::{ResourceType, ResourceTypes, resource_types};
use crate::store::{ObjectKey, StoreError};

/// Predicts the creation of this resource on an empty host.
///
/// # Errors
/// If the document is invalid. The error names the field.
pub fn predict_creation(document: &Value) -> Result<DryRunResult, StoreError> {
    let resource_type = resource_types().writable_type(document)?;
    ObjectKey::of(&resource_type.plural, document)?;
    let Some(kind) = resource_type.custom else {
        return predict_data_object(resource_types(), document, None);
    };
    let resource = desired_object(resource_types(), document, None)?;
    predict(
        kind,
        with_server_fields(resource, None),
        InitialState::default(),
    )
}

/// Predicts the effect on this node's current state.
///
/// # Errors
/// If the document is invalid.
pub(crate) async fn predict_on_node(
    node: &Arc<Node>,
    document: &Value,
) -> Result<DryRunResult, StoreError> {
    let types = node.store.types;
    let resource_type = types.writable_type(document)?;
    let at = ObjectKey::of(&resource_type.plural, document)?;
    let Some(kind) = resource_type.custom else {
        return predict_data_object(types, document, node.store.get(&at).as_ref());
    };
    let key = Key {
        namespace: at.namespace.clone(),
        name: at.name.clone(),
    };
    let seen = LocalHost::new(node).observe(kind, &key).await;
    let seen = seen.map_err(|failure| StoreError::Invalid(failure.to_string()))?;
    let (old, observed) = match seen {
        Some(seen) => (Some(seen.resource), seen.observed),
        None => (None, LocalHost::new(node).leftovers(kind, &key)),
    };
    let revisions = observed.stateful_sets.iter().map(|(name, set)| {
        let uid = set.metadata.uid.as_deref().unwrap_or_default();
        let own = node.owned("controllerrevisions", &at.namespace, uid);
        let own = own
            .into_iter()
            .filter_map(|object| serde_json::from_value(object).ok());
        (name.clone(), own.collect::<Vec<ControllerRevision>>())
    });
    let before = InitialState {
        revisions: revisions.collect::<BTreeMap<_, _>>(),
        observed,
    };
    let mut resource =
        with_server_fields(desired_on_node(node, document, old.as_ref())?, old.as_ref());
    // The observed resource lacks its stored defaults, and an apply compares with the stored one.
    let stored = node.store.get(&at);
    let difference = stored.map(|stored| Difference::between(resource_type, &stored, &resource));
    // A resource that is missing may be in the same manifest.
    if let Some((reference, Some(other))) = LocalHost::new(node).referenced(kind, &resource) {
        (reference.resolve)(&mut resource, Some(&other));
    }
    // This takes as long as hundreds of reconciles, and must not block the operator.
    let prediction = tokio::task::spawn_blocking(move || predict(kind, resource, before));
    let result = prediction
        .await
        .map_err(|error| StoreError::Invalid(format!("the dry run failed: {error}")))??;
    Ok(difference.unwrap_or_default().added_to(result))
}

fn predict(
    kind: &'static dyn AnyKind,
    resource: Value,
    before: InitialState,
) -> Result<DryRunResult, StoreError> {
    let prediction = quorate_dry_run::dry_run(kind, resource, before, env(), Timestamp::now());
    prediction.map_err(|rejected| StoreError::Invalid(rejected.to_string()))
}

fn predict_data_object(
    types: &ResourceTypes,
    document: &Value,
    old: Option<&Value>,
) -> Result<DryRunResult, StoreError> {
    let resource_type = types.writable_type(document)?;
    let new = desired_object(types, document, old)?;
    Ok(predict_data_change(resource_type, old, &new))
}

/// The prediction for a Secret or a ConfigMap, which is only stored. It shows no value of a Secret.
#[must_use]
pub fn predict_data_change(
    resource_type: &ResourceType,
    old: Option<&Value>,
    new: &Value,
) -> DryRunResult {
    let name = new["metadata"]["name"].as_str().unwrap_or_default();
    let difference = Difference::between(resource_type, old.unwrap_or(&Value::Null), new);
    let changed = (old.is_none() || !difference.is_empty()).then(|| ObjectDiff {
        object: format!("{} {name}", resource_type.kind),
        is_new: old.is_none(),
        lines: difference.fields.join("\n"),
    });
    DryRunResult {
        fields: Vec::new(),
        warnings: Vec::new(),
        objects: changed.into_iter().collect(),
        actions: Vec::new(),
        final_state: FinalState {
            is_ready: true,
            message: "it is stored".to_owned(),
        },
    }
}

/// Adds the metadata and status that an API server would set.
fn with_server_fields(mut resource: Value, old: Option<&Value>) -> Value {
    let metadata = old.map(|old| old["metadata"].clone()).unwrap_or_default();
    let generation = metadata["generation"].as_i64().unwrap_or(0);
    let is_same = old.is_some_and(|old| old["spec"] == resource["spec"]);
    let uid = metadata["uid"].as_str().unwrap_or("new");
    resource["metadata"]["uid"] = json!(uid);
    resource["metadata"]["generation"] = json!(generation + i64::from(!is_same));
    resource["metadata"]["resourceVersion"] = match &metadata["resourceVersion"] {
        Value::Null => json!("1"),
        version => version.clone(),
    };
    if let Some(old) = old {
        resource["status"] = old["status"].clone();
    }
    resource
}
