//! The workloads, Services and NetworkPolicies that the operator would create for Quorate's resources in the manifests.

use anyhow::{Result, anyhow};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use quorate_dry_run::OperatorSettings;
use quorate_local::resource_types;
use quorate_plan::{APP, Env, Object, Observed, Platform, Stage, isolating_selector};
use serde_json::{Value, json};

use super::inventory::Inventory;
use super::kinds::{DEPLOYMENT, Kind, POLICY, metadata};
use crate::manifest::label;

/// Where the documented installation puts the operator.
const OPERATOR_NAMESPACE: &str = "quorate-system";

/// Adds the generated objects to the manifests.
pub(super) async fn with_generated(mut inventory: Inventory) -> Result<Inventory> {
    let generated = objects(&inventory).await?;
    inventory.manifests.extend(generated);
    Ok(inventory)
}

/// The objects that the manifests do not already contain, as the output of `kubectl get` may.
async fn objects(inventory: &Inventory) -> Result<Vec<Value>> {
    let mut resources: Vec<Value> = (inventory
        .manifests
        .iter()
        .filter(|it| is_resource(it))
        .cloned())
    .collect();
    if resources.is_empty() {
        return Ok(Vec::new());
    }
    for resource in &mut resources {
        // Validation expects what the API server would add.
        resource["metadata"]["uid"] = json!("not-created");
    }
    let operators = DEPLOYMENT
        .query(None)
        .labels(format!("{APP}={}", OperatorSettings::APP_NAME));
    let live = inventory
        .live_if_permitted(operators)
        .await?
        .unwrap_or_default();
    let operators: Vec<&Value> = (inventory.documents(DEPLOYMENT, None).chain(&live))
        .filter(|it| it["metadata"]["labels"][APP] == OperatorSettings::APP_NAME)
        .collect();

    let mut objects = Vec::new();
    for resource in &resources {
        let namespace = metadata(resource, "namespace");
        let in_manifests = resources
            .iter()
            .filter(|it| metadata(it, "namespace") == namespace);
        let mut neighbours: Vec<Value> = in_manifests.cloned().collect();
        neighbours.extend(used_live_resources(inventory, resource).await?);
        let observed = observe_policies(inventory, namespace).await?;
        objects.extend(build(
            resource,
            &neighbours,
            &observed,
            &env(&operators, namespace),
        )?);
    }
    objects.retain(|object| {
        let identity =
            |it: &Value| json!([it["kind"], metadata(it, "namespace"), metadata(it, "name")]);
        let own = identity(object);
        !inventory
            .manifests
            .iter()
            .any(|it| it["kind"] == object["kind"] && identity(it) == own)
    });
    Ok(objects)
}

pub(super) fn is_resource(object: &Value) -> bool {
    (resource_types().of_object(object)).is_some_and(|it| it.custom.is_some())
}

/// The policies that the operator would find in a namespace once the manifests are applied.
async fn observe_policies(inventory: &Inventory, namespace: &str) -> Result<Observed> {
    let live = inventory.live_if_permitted(POLICY.query(Some(namespace)));
    let mut documents = live.await?.unwrap_or_default();
    documents.retain(|it| {
        inventory
            .document(POLICY, Some(namespace), metadata(it, "name"))
            .is_none()
    });
    documents.extend(inventory.documents(POLICY, Some(namespace)).cloned());
    // An invalid policy is reported later, if it is at one end of the connection.
    let parsed = documents.into_iter().map(serde_json::from_value);
    let policies: Vec<NetworkPolicy> = parsed.filter_map(Result::ok).collect();
    Ok(Observed {
        isolating_selectors: Some(policies.iter().filter_map(isolating_selector).collect()),
        objects: policies.into_iter().map(Object::NetworkPolicy).collect(),
        ..Observed::default()
    })
}

/// The cluster's resources that a resource lists in `spec.uses`.
async fn used_live_resources(inventory: &Inventory, resource: &Value) -> Result<Vec<Value>> {
    let mut resources = Vec::new();
    for used in resource["spec"]["uses"].as_array().into_iter().flatten() {
        let kind = used["kind"].as_str().and_then(Kind::named);
        if let Some((kind, name)) = kind.zip(used["name"].as_str()) {
            let query = kind.query(Some(metadata(resource, "namespace"))).name(name);
            resources.extend(inventory.live(query).await?);
        }
    }
    Ok(resources)
}

fn env(operators: &[&Value], namespace: &str) -> Env {
    let mut settings = operators
        .iter()
        .filter_map(|it| OperatorSettings::of_deployment(it, namespace));
    let mut env = settings
        .next()
        .unwrap_or_default()
        .env(Platform::Kubernetes);
    env.operator_namespace
        .get_or_insert(OPERATOR_NAMESPACE.into());
    env
}

fn build(
    resource: &Value,
    neighbours: &[Value],
    observed: &Observed,
    env: &Env,
) -> Result<Vec<Value>> {
    let kind = resource_types()
        .of_object(resource)
        .and_then(|it| it.custom);
    let desired = (kind
        .expect("it is one of Quorate's resources")
        .validate(resource, env))
    .map_err(|rejected| anyhow!("{}: {rejected}", label(resource)))?;
    let objects = desired
        .isolate(desired.build(&Stage::default()), observed)
        .into_iter();
    let objects = objects.chain(desired.connection_policies(neighbours));
    Ok(objects.map(|object| json!(object)).collect())
}
