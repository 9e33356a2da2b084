//! Builds the Service, routes and NetworkPolicies of a WebApp.

use k8s_openapi::api::networking::v1::NetworkPolicyIngressRule;
use quorate_api::web_app::{Isolation, Strategy};
use serde_json::{Value, json};

use super::uses::Connection;
use super::validate::{APP, ValidWebApp, object};
use crate::binding::COMPONENT;
use crate::common::inherited::annotate;
use crate::pool::build::network::{dns, egress_to};
use crate::{ANY_PORT, LOCAL_PROXY, Object, Observed, Servers};

/// A connection's ingress policy has the name of its Secret, and its egress policy adds this.
pub(super) const EGRESS_SUFFIX: &str = ".egress";
/// The component label of the Service that the ServiceMonitor selects.
pub(super) const METRICS: &str = "metrics";

pub(super) fn service(app: &ValidWebApp, observed: &Observed) -> Object {
    let mut metadata = app.meta();
    annotate(&mut metadata, app.spec.service.annotations.clone());
    if app.is_local() {
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(LOCAL_PROXY.into(), ANY_PORT.into());
    }
    // A selector is atomic. Once Argo Rollouts has added the active revision, it owns all of it.
    let is_switched_by_argo = app
        .rollout()
        .is_some_and(|it| it.strategy == Strategy::BlueGreen)
        && observed.objects.iter().any(|live| {
            live.kind() == "Service"
                && json!(live)["spec"]["selector"]["rollouts-pod-template-hash"].is_string()
        });
    let spec = json!({
        "type": app.spec.service.type_,
        "selector": (!is_switched_by_argo).then(|| app.owner.selector(APP)),
        "ports": [service_port("http", app.spec.port, "http")],
    });
    object("Service", metadata, spec)
}

/// A headless Service of all revisions. The main one may be public, or select only one revision.
pub(super) fn metrics_service(app: &ValidWebApp) -> Object {
    let (target, port) = app
        .metrics_port()
        .map_or(("http", app.spec.port), |port| (METRICS, port));
    let spec = json!({
        "clusterIP": "None",
        "selector": app.owner.selector(APP),
        "ports": [service_port(METRICS, port, target)],
    });
    object(
        "Service",
        app.owner.meta(app.owner.base_name() + "-metrics", METRICS),
        spec,
    )
}

fn service_port(name: &str, port: i32, target: &str) -> serde_json::Value {
    json!({
        "name": name,
        "port": port,
        "targetPort": target,
        "protocol": "TCP",
        "appProtocol": "http",
    })
}

pub(super) fn ingress(app: &ValidWebApp) -> Option<Object> {
    let (ingress, mut metadata) = (app.spec.ingress.as_ref()?, app.meta());
    annotate(&mut metadata, ingress.annotations.clone());
    let tls = ingress.tls_secret_name.as_ref();
    let spec = json!({
        "ingressClassName": ingress.class_name,
        "tls": tls.map(|name| json!([{ "hosts": [ingress.host], "secretName": name }])),
        "rules": [{ "host": ingress.host, "http": { "paths": [{
            "path": ingress.path.as_deref().unwrap_or("/"),
            "pathType": "Prefix",
            "backend": { "service": { "name": metadata.name, "port": { "name": "http" } } },
        }]}}],
    });
    Some(object("Ingress", metadata, spec))
}

pub(super) fn http_route(app: &ValidWebApp) -> Option<Object> {
    let route = app.spec.http_route.as_ref()?;
    let spec = json!({
        "parentRefs": route.parent_refs,
        "hostnames": Some(&route.hostnames).filter(|it| !it.is_empty()),
        "rules": [{
            "matches": [{ "path": { "type": "PathPrefix", "value": route.path.as_deref().unwrap_or("/") } }],
            "backendRefs": [{ "name": app.owner.base_name(), "port": app.spec.port }],
        }],
    });
    Some(object("HTTPRoute", app.meta(), spec))
}

/// The policies of the connections come first, so that turning on `strict` interrupts none.
pub(super) fn policies(app: &ValidWebApp, connections: &[Connection<'_>]) -> Vec<Object> {
    let mut policies: Vec<_> = (connections.iter())
        .flat_map(|it| connection_policies(app, &it.secret, &it.binding.servers))
        .collect();
    if app.spec.security.network_policy != Isolation::None {
        policies.push(own_policy(app));
    }
    policies
}

/// Opens both ends of a connection, as far as they are isolated. `secret` is its binding's name.
pub(super) fn connection_policies(
    app: &ValidWebApp,
    secret: &str,
    servers: &Servers,
) -> Vec<Object> {
    let policy = |name, spec| object("NetworkPolicy", app.owner.meta(name, COMPONENT), spec);
    let own = json!({ "matchLabels": app.owner.selector(APP) });
    let store = json!({ "matchLabels": servers.selector });
    let ports = servers.ports.iter();
    let ports = Value::from_iter(ports.map(|port| json!({ "port": port, "protocol": "TCP" })));
    let mut policies = Vec::new();
    // The first policy that selects a pod closes it to everything else.
    if servers.is_isolated {
        let rule = json!({ "from": [{ "podSelector": own }], "ports": ports });
        policies.push(policy(
            secret.to_owned(),
            json!({ "podSelector": store, "policyTypes": ["Ingress"], "ingress": [rule] }),
        ));
    }
    if app.spec.security.network_policy == Isolation::Strict {
        let rule = json!({ "to": [{ "podSelector": store }], "ports": ports });
        policies.push(policy(
            format!("{secret}{EGRESS_SUFFIX}"),
            json!({ "podSelector": own, "policyTypes": ["Egress"], "egress": [rule] }),
        ));
    }
    policies
}

/// Limits the rules without sources to `security.clients`.
pub(super) fn close(app: &ValidWebApp, rules: &mut Vec<NetworkPolicyIngressRule>) {
    let clients = app
        .spec
        .security
        .clients
        .clone()
        .filter(|it| !it.is_empty());
    rules.retain_mut(|rule| {
        rule.from = rule.from.take().or_else(|| clients.clone());
        rule.from.is_some()
    });
}

fn own_policy(app: &ValidWebApp) -> Object {
    let selector = json!({ "matchLabels": app.owner.selector(APP) });
    let security = &app.spec.security;
    let mut ingress = Vec::new();
    // A rule with an empty list of peers would admit all.
    if !security.clients.as_ref().is_some_and(Vec::is_empty) {
        ingress.push(
            json!({ "from": security.clients, "ports": [{ "port": "http", "protocol": "TCP" }] }),
        );
    }
    if app.metrics_port().is_some() {
        ingress.push(json!({ "ports": [{ "port": METRICS, "protocol": "TCP" }] }));
    }
    let ingress = Some(ingress).filter(|rules| !rules.is_empty());
    let mut spec =
        json!({ "podSelector": selector, "policyTypes": ["Ingress"], "ingress": ingress });
    if security.network_policy == Isolation::Strict {
        let mut egress = vec![dns(&app.env)];
        egress.extend(
            app.tracing
                .as_ref()
                .and_then(|it| egress_to(&app.owner, &it.host, it.port)),
        );
        egress.extend(security.egress.iter().flatten().cloned());
        spec["policyTypes"] = json!(["Ingress", "Egress"]);
        spec["egress"] = json!(egress);
    }
    object("NetworkPolicy", app.meta(), spec)
}
