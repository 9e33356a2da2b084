//! Finds the pods that an argument stands for: a pod, those of a workload or a Service, or the owner of an address.

use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt};
use quorate_local::resource_types;
use quorate_net_policy::{Pod, Protocol};
use quorate_operations::status::fields::items;
use quorate_plan::{APP, INSTANCE};
use serde_json::{Value, json};

use super::args::{Destination, Port, Target};
use super::end::{End, member, pod, template};
use super::inventory::{Found, Inventory};
use super::kinds::{Kind, POD, SERVICE, STATEFUL_SET, WORKLOADS, metadata};
use crate::manifest::label;
use crate::warn;

/// The pods of the source; at least one.
pub(super) async fn source(inventory: &Inventory, target: &Target) -> Result<Vec<End>> {
    match target {
        Target::Address(address) => Ok(vec![owner(inventory, *address).await?]),
        Target::Path(path) => pods(inventory, &find(inventory, path).await?).await,
    }
}

/// The pods of the destination, each with the port that a policy sees; at least one.
pub(super) async fn destination(
    inventory: &Inventory,
    to: &Destination,
) -> Result<Vec<(End, u16)>> {
    let translated = behind_node_port(inventory, to).await?;
    let to = translated.as_ref().unwrap_or(to);
    let found = match &to.target {
        Target::Path(path) => Ok(find(inventory, path).await?),
        Target::Address(address) => service_at(inventory, *address).await?.ok_or(*address),
    };
    let (ends, port) = match found {
        Ok(found) if SERVICE.matches(&found.object) => (
            pods(inventory, &found).await?,
            target_port(&found.object, to)?,
        ),
        Ok(found) => (pods(inventory, &found).await?, to.port.clone()),
        Err(address) => (vec![owner(inventory, address).await?], to.port.clone()),
    };
    let missing = format!("{} has no {} port named {port}", ends[0], to.protocol);
    let with_port = |end: End| end.port(&port, to.protocol).map(|number| (end, number));
    let mut ends: Vec<_> = ends.into_iter().filter_map(with_port).collect();
    ensure!(!ends.is_empty(), missing);
    // Of a resource with several kinds of pod, those that serve the port are meant.
    if ends.iter().any(|(end, port)| end.declares(*port)) {
        ends.retain(|(end, port)| end.declares(*port));
    }
    Ok(ends)
}

/// The object at `[NAMESPACE/][KIND/]NAME`.
async fn find(inventory: &Inventory, path: &[String]) -> Result<Found> {
    let (name, prefix) = path.split_last().expect("a path has a segment");
    // The first of two segments is a kind or a namespace, and a namespace may be called `jobs`.
    let readings: Vec<(Option<&str>, Option<Kind>)> = match prefix {
        [] => vec![(None, None)],
        [first] => match Kind::named(first) {
            Some(kind) => vec![(None, Some(kind)), (Some(first), None)],
            None => vec![(Some(first), None)],
        },
        [namespace, kind, ..] => {
            let known = Kind::named(kind).with_context(|| {
                format!("{kind} has no pods; name a pod, a service, a workload such as deployment, or a Quorate kind")
            })?;
            vec![(Some(namespace), Some(known))]
        }
    };
    for &(namespace, kind) in &readings {
        if let Some(found) = find_as(inventory, namespace, kind, name).await? {
            return Ok(found);
        }
    }
    let (namespace, kind) = readings[0];
    let (namespace, kind) = (
        namespace.unwrap_or(&inventory.namespace),
        kind.unwrap_or(POD),
    );
    if inventory.has_cluster() {
        bail!("{} {name} not found in namespace {namespace}", kind.name);
    }
    bail!(
        "{} {name} of namespace {namespace} is not in the manifests, and no workload there creates it",
        kind.name
    )
}

async fn find_as(
    inventory: &Inventory,
    namespace: Option<&str>,
    kind: Option<Kind>,
    name: &str,
) -> Result<Option<Found>> {
    let own = namespace.unwrap_or(&inventory.namespace);
    let mut documents = in_manifests(inventory, Some(own), kind, name);
    if documents.is_empty() {
        if let Some(found) = inventory.find(kind.unwrap_or(POD), own, name).await? {
            return Ok(Some(found));
        }
        // Manifests usually name their namespace, so `-n` would only repeat it.
        if namespace.is_none() && !inventory.has_cluster() {
            documents = in_manifests(inventory, None, kind, name);
        }
    }
    let path = |it: &Value| format!("{}/{}", metadata(it, "namespace"), label(it).to_lowercase());
    let mut paths: Vec<String> = documents.iter().map(path).collect();
    paths.sort();
    paths.dedup();
    ensure!(
        paths.len() < 2,
        "{name} is ambiguous; write {}",
        paths.join(" or ")
    );
    Ok(documents.pop().map(|object| Found {
        object,
        is_live: false,
    }))
}

/// The manifests of this name. Without a kind, a pod comes before a workload, and that before a Service.
fn in_manifests(
    inventory: &Inventory,
    namespace: Option<&str>,
    kind: Option<Kind>,
    name: &str,
) -> Vec<Value> {
    let named = |kind: Kind| {
        let documents = inventory.documents(kind, namespace);
        let found: Vec<Value> = documents
            .filter(|it| metadata(it, "name") == name)
            .cloned()
            .collect();
        if kind != POD || !found.is_empty() {
            return found;
        }
        let sets = inventory.documents(STATEFUL_SET, namespace);
        sets.filter_map(|set| {
            let ordinal = name
                .strip_prefix(metadata(set, "name"))?
                .strip_prefix('-')?;
            Some(member(set, ordinal.parse().ok()?))
        })
        .collect()
    };
    let ranks = match kind {
        Some(kind) => vec![vec![kind]],
        None => {
            let workloads = Kind::targets().filter(|kind| ![POD, SERVICE].contains(kind));
            vec![vec![POD], workloads.collect(), vec![SERVICE]]
        }
    };
    let mut found = ranks
        .into_iter()
        .map(|kinds| kinds.into_iter().flat_map(named).collect::<Vec<_>>());
    found
        .find(|documents| !documents.is_empty())
        .unwrap_or_default()
}

/// The pods of an object: those that exist, or else those that its templates describe.
async fn pods(inventory: &Inventory, found: &Found) -> Result<Vec<End>> {
    let object = &found.object;
    if POD.matches(object) {
        return Ok(vec![pod(object)?]);
    }
    let namespace = Some(metadata(object, "namespace"));
    let is_workload = WORKLOADS.iter().any(|kind| kind.matches(object));
    let selector =
        selector(object).with_context(|| format!("the selector of {}", label(object)))?;
    let is_selected = |end: &End| {
        (selector.as_ref().zip(end.pod()))
            .is_some_and(|(selector, (_, pod))| !pod.finished && selector.matches(&pod.labels))
    };
    let selected = |ends: Result<Vec<End>>| {
        anyhow::Ok(ends?.into_iter().filter(is_selected).collect::<Vec<_>>())
    };

    let mut ends = selected(inventory.documents(POD, namespace).map(pod).collect())?;
    if ends.is_empty() && !is_workload {
        let workloads = WORKLOADS
            .iter()
            .flat_map(|kind| inventory.documents(*kind, namespace));
        ends = selected(workloads.map(template).collect())?;
    }
    // A manifest's template replaces the pods that run now.
    if ends.is_empty() && selector.is_some() && (found.is_live || !is_workload) {
        let live = inventory.live(POD.query(namespace)).await?;
        ends = selected(live.iter().map(pod).collect())?;
    }
    if ends.is_empty() {
        ensure!(
            is_workload,
            "{} selects no pod; name a pod or an address behind it",
            label(object)
        );
        ends.push(template(object)?);
    }
    Ok(ends)
}

/// The selector of an object's pods. A CronJob has none, nor has a Job before it is created.
fn selector(object: &Value) -> Result<Option<Selector>> {
    let written = &object["spec"]["selector"];
    let selector = match resource_types().of_object(object).and_then(|it| it.custom) {
        Some(kind) => {
            json!({ "matchLabels": { APP: kind.kind_names().app, INSTANCE: metadata(object, "name") } })
        }
        None if written.as_object().is_none_or(|it| it.is_empty()) => return Ok(None),
        // Services and ReplicationControllers have a plain map.
        None if object["apiVersion"] == "v1" => json!({ "matchLabels": written }),
        None => written.clone(),
    };
    Ok(Some(
        serde_json::from_value::<LabelSelector>(selector)?.try_into()?,
    ))
}

/// The pod that has this address, or else the address itself.
async fn owner(inventory: &Inventory, address: IpAddr) -> Result<End> {
    let query = POD.query(None).field("status.podIP", address.to_string());
    let live = inventory.live_if_permitted(query).await?;
    if live.is_none() {
        warn(&format!(
            "{address} counts as outside the cluster: you may not list the pods of all namespaces"
        ));
    }
    for object in inventory.documents(POD, None).chain(live.iter().flatten()) {
        let end = pod(object)?;
        let has_address =
            |pod: &Pod| !pod.host_network && !pod.finished && pod.addresses.contains(&address);
        if end.pod().is_some_and(|(_, pod)| has_address(pod)) {
            return Ok(end);
        }
    }
    Ok(End::Address(address))
}

/// The Service and its port, if the destination is a NodePort on the address of some pod's node.
async fn behind_node_port(inventory: &Inventory, to: &Destination) -> Result<Option<Destination>> {
    let (Target::Address(address), Port::Number(number)) = (&to.target, &to.port) else {
        return Ok(None);
    };
    let is_node_port = |port: &&Value| {
        port["nodePort"] == *number && Protocol::of(port["protocol"].as_str()) == Some(to.protocol)
    };
    let services = inventory.all(SERVICE).await?;
    let Some((service, port)) = services.iter().find_map(|service| {
        Some((
            service,
            items(&service["spec"]["ports"]).iter().find(is_node_port)?,
        ))
    }) else {
        return Ok(None);
    };
    let pods = inventory.all(POD).await?;
    let is_node = pods
        .iter()
        .any(|it| it["status"]["hostIP"] == address.to_string());
    let path = [
        metadata(service, "namespace"),
        "service",
        metadata(service, "name"),
    ];
    Ok(is_node.then_some(Destination {
        target: Target::Path(path.map(String::from).into()),
        port: Port::Number(serde_json::from_value(port["port"].clone())?),
        protocol: to.protocol,
    }))
}

/// The Service that has this cluster IP, external IP or load balancer IP.
async fn service_at(inventory: &Inventory, address: IpAddr) -> Result<Option<Found>> {
    let address = json!(address);
    let found = inventory.all(SERVICE).await?.into_iter().find(|service| {
        let balancers = items(&service["status"]["loadBalancer"]["ingress"]);
        service["spec"]["clusterIP"] == address
            || items(&service["spec"]["externalIPs"]).contains(&address)
            || balancers.iter().any(|it| it["ip"] == address)
    });
    Ok(found.map(|object| Found {
        object,
        is_live: false,
    }))
}

/// The port on the pods behind a port of a Service.
fn target_port(service: &Value, to: &Destination) -> Result<Port> {
    let mut ports = service["spec"]["ports"].as_array().into_iter().flatten();
    let port = ports.find(|it| {
        let is_named = match &to.port {
            Port::Number(number) => it["port"] == *number,
            Port::Name(name) => it["name"] == *name,
        };
        is_named && Protocol::of(it["protocol"].as_str()) == Some(to.protocol)
    });
    let port = port
        .with_context(|| format!("{} has no {} port {}", label(service), to.protocol, to.port))?;
    match port
        .get("targetPort")
        .filter(|it| !it.is_null())
        .unwrap_or(&port["port"])
    {
        Value::String(name) => Ok(Port::Name(name.clone())),
        number => Ok(Port::Number(serde_json::from_value(number.clone())?)),
    }
}
