//! Reads a resource's state from Kubernetes for the dry run. It sends only reads and server-side
//! dry runs.

use std::collections::BTreeMap;

use anyhow::{anyhow, ensure};
use futures::future::{join_all, try_join_all};
use http::Method;
use jiff::Timestamp;
use quorate_client::ClientCertificate;
use quorate_dry_run::{DryRunResult, LiveState, OperatorSettings, dry_run_on_kubernetes};
use quorate_local::{Difference, ResourceType, predict_data_change, resource_types};
use quorate_plan::slo::RulesFormat;
use quorate_plan::{APP, AnyKind, Env, INSTANCE, Platform, StatusResponse, certificate_names};
use quorate_resource_client::{Member, Query, ResourceClient};
use quorate_wire::{CertificateProblem, MemberStatus};
use serde_json::{Value, json};

/// The objects that the operator observes, by API version and plural.
const OBSERVED: [(&str, &str); 9] = [
    ("v1", "pods"),
    ("v1", "persistentvolumeclaims"),
    ("v1", "configmaps"),
    ("v1", "services"),
    ("v1", "serviceaccounts"),
    ("apps/v1", "statefulsets"),
    ("apps/v1", "controllerrevisions"),
    ("networking.k8s.io/v1", "networkpolicies"),
    ("policy/v1", "poddisruptionbudgets"),
];
const CONCURRENT_PORT_FORWARDS: usize = 16;

pub(super) async fn predict(
    client: &ResourceClient,
    document: &Value,
) -> anyhow::Result<DryRunResult> {
    let (old, mut new) = client.preview(document).await?;
    let resource_type = client.writable_type(document)?;
    let Some(kind) = resource_type.custom else {
        return Ok(predict_data_change(resource_type, old.as_ref(), &new));
    };
    ensure!(
        new["metadata"]["deletionTimestamp"].is_null(),
        "it is being deleted; plan again once it is gone"
    );
    if old.is_some() {
        warn_of_kept_fields(client, resource_type, document, &new).await;
    }
    let difference = old
        .as_ref()
        .map(|old| Difference::between(resource_type, old, &new));
    // The preview has checked the manifest for consent, and has dropped the record that the
    // operator would read together with these.
    new["metadata"]["managedFields"] = json!([]);
    let text = |field: &str| new["metadata"][field].as_str().unwrap_or_default();
    let namespace = text("namespace");
    let labels = format!(
        "{APP}={},{INSTANCE}={}",
        kind.kind_names().app,
        text("name")
    );
    let queries = OBSERVED
        .map(|(version, plural)| Query::custom(version, plural, Some(namespace)).labels(&labels));
    let objects = try_join_all(queries.iter().map(|query| client.list(query))).await?;
    let mut live = LiveState::new(old.unwrap_or_default(), &objects.concat())?;

    let settings = operator_settings(client, &live, namespace).await?;
    if settings.default_image.is_none() && new["spec"]["image"].is_null() {
        client.warn(&format!(
            "the plan calls the image `{}` and counts it as new: found no operator for namespace {namespace}, which takes the permission to list deployments in all namespaces",
            OperatorSettings::UNKNOWN_IMAGE
        ));
    }
    let (platform, rules_format) = discover(client).await?;
    let env = settings.env(platform);
    live.state.observed.certificate_problem =
        certificate_problem(client, kind, &live, namespace, &env).await;
    live.state.observed.members = poll_members(client, &live).await?;
    resolve_reference(client, kind, &mut new).await?;
    dry_run_on_kubernetes(kind, new, live, &env, rules_format, Timestamp::now())
        .map(|result| difference.unwrap_or_default().added_to(result))
        .map_err(|rejected| anyhow!("{rejected}"))
}

async fn resolve_reference(
    client: &ResourceClient,
    kind: &dyn AnyKind,
    resource: &mut Value,
) -> anyhow::Result<()> {
    let Some(reference) = kind.reference().filter(|it| it.name(resource).is_some()) else {
        return Ok(());
    };
    let other_type = resource_types()
        .named(reference.plural)
        .expect("a reference names a kind");
    match client
        .get(
            other_type,
            resource["metadata"]["namespace"].as_str(),
            reference.name(resource),
        )
        .await
    {
        // It may be in the same manifest.
        Err(error) if error.is_not_found() => {}
        other => (reference.resolve)(resource, Some(&other?)),
    }
    Ok(())
}

/// An apply keeps the fields that another tool has set, while that tool would remove them.
async fn warn_of_kept_fields(
    client: &ResourceClient,
    resource_type: &ResourceType,
    document: &Value,
    merged: &Value,
) {
    let text = |field: &str| merged["metadata"][field].as_str().unwrap_or_default();
    let (namespace, name) = (text("namespace"), text("name"));
    let ResourceType {
        api_version,
        plural,
        ..
    } = resource_type;
    let path = format!("/apis/{api_version}/namespaces/{namespace}/{plural}/{name}?dryRun=All");
    let patch = json!([{ "op": "replace", "path": "/spec", "value": document["spec"] }]);
    let body = Some(("application/json-patch+json", &patch));
    // A spec that is invalid without those fields cannot lose them.
    let Ok(replaced) = client.request(Method::PATCH, &path, body).await else {
        return;
    };
    let spec = |object: &Value| json!({ "spec": object["spec"] });
    let kept = Difference::between(resource_type, &spec(merged), &spec(&replaced)).fields;
    let mut kept: Vec<_> = kept
        .iter()
        .filter_map(|it| it.split([' ', '[']).next())
        .collect();
    kept.dedup();
    if !kept.is_empty() {
        client.warn(&format!(
            "like an apply, the plan of {name} keeps fields that the manifest omits: {}; set them to null to plan their removal",
            kept.join(", ")
        ));
    }
}

async fn operator_settings(
    client: &ResourceClient,
    live: &LiveState,
    namespace: &str,
) -> anyhow::Result<OperatorSettings> {
    let labels = format!("{APP}={}", OperatorSettings::APP_NAME);
    let query = Query::custom("apps/v1", "deployments", None).labels(&labels);
    let deployments = match client.list(&query).await {
        Err(error) if error.is_forbidden() => Vec::new(),
        listed => listed?,
    };
    let deployed = deployments
        .iter()
        .find_map(|it| OperatorSettings::of_deployment(it, namespace));
    let (deployed, inferred) = (deployed.unwrap_or_default(), OperatorSettings::infer(live));
    // The objects of a paused resource may stem from earlier settings.
    Ok(if live.resource["spec"]["paused"] == true {
        deployed.or(inferred)
    } else {
        inferred.or(deployed)
    })
}

/// What the operator derives from API discovery.
async fn discover(client: &ResourceClient) -> anyhow::Result<(Platform, RulesFormat)> {
    let list = client.request(Method::GET, "/apis", None).await?;
    let has = |group: &str| {
        list["groups"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|it| it["name"] == group)
    };
    let platform = if has("security.openshift.io") {
        Platform::OpenShift
    } else {
        Platform::Kubernetes
    };
    let rules_format = if has("monitoring.coreos.com") {
        RulesFormat::PrometheusRule
    } else {
        RulesFormat::ConfigMap
    };
    Ok((platform, rules_format))
}

/// The Secret is read only if the operator reports a problem, to learn whether it blocks restarts.
async fn certificate_problem(
    client: &ResourceClient,
    kind: &dyn AnyKind,
    live: &LiveState,
    namespace: &str,
    env: &Env,
) -> Option<CertificateProblem> {
    let degraded = live.condition("Degraded");
    let message = degraded["message"]
        .as_str()
        .filter(|_| degraded["reason"] == "BadCertificates")?;
    let name = kind
        .tls_state(&live.resource)
        .secret_to_validate()?
        .to_owned();
    let mut data = client
        .secret(namespace, &name)
        .await
        .unwrap_or_else(|error| {
            client.warn(&format!(
                "the plan assumes that the certificates are unusable: {error}"
            ));
            BTreeMap::new()
        });
    let Ok(certificate) = ClientCertificate::from_secret_data(|key| data.remove(key)) else {
        return Some(CertificateProblem::fatal(message));
    };
    let names = certificate_names(
        kind,
        &live.resource,
        &live.state.observed.pods,
        &env.cluster_domain,
    );
    certificate.validate(&name, &names, Timestamp::now())
}

async fn poll_members(
    client: &ResourceClient,
    live: &LiveState,
) -> anyhow::Result<BTreeMap<String, StatusResponse>> {
    let pods: Vec<_> = live
        .state
        .observed
        .pods
        .values()
        .map(|pod| json!(pod))
        .collect();
    let mut responses = BTreeMap::new();
    for pods in pods.chunks(CONCURRENT_PORT_FORWARDS) {
        for response in join_all(pods.iter().map(|pod| poll_member(client, pod))).await {
            responses.extend(response?);
        }
    }
    Ok(responses)
}

/// `None` for a pod without an address.
async fn poll_member(
    client: &ResourceClient,
    pod: &Value,
) -> anyhow::Result<Option<(String, StatusResponse)>> {
    let member = Member::of(pod);
    let Some(port) = member.ip.and(member.port("health")) else {
        return Ok(None);
    };
    let status = match client.http_get(&member, port, "/status").await {
        Ok(body) => {
            serde_json::from_slice::<MemberStatus>(&body).map_err(|error| error.to_string())
        }
        // A missing permission says nothing about the member.
        Err(error) if error.is_forbidden() => return Err(error.into()),
        Err(error) => Err(error.to_string()),
    };
    if let Err(error) = &status
        && member.is_ready
    {
        client.warn(&format!(
            "the plan assumes that {} is down: {error}",
            member.name
        ));
    }
    let response = StatusResponse {
        pod_uid: pod["metadata"]["uid"]
            .as_str()
            .unwrap_or_default()
            .to_owned(),
        at: Timestamp::now(),
        status,
    };
    Ok(Some((member.name, response)))
}
