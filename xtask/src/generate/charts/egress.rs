//! The operator's egress policy. It is optional, because it cuts off every destination that it does not list.

use anyhow::Result;
use quorate_manager::manifests::{NAME, NAMESPACE};
use quorate_plan::{APP, Port, Registry, api_server_egress};
use serde_json::json;

use super::{CHECK, document};

/// Placeholders for the rules that come from values.
const API_SERVER: &str = "API_SERVER_RULE";
const MORE: &str = "MORE_RULES";

/// The template of the NetworkPolicy.
pub fn policy(kinds: Registry) -> Result<String> {
    let any_of = |apps: &[&str]| json!({ "matchExpressions": [{ "key": APP, "operator": "In", "values": apps }] });
    let with_members = kinds.iter().filter(|kind| kind.has_members());
    let members: Vec<_> = with_members.map(|kind| kind.kind_names().app).collect();
    let member_ports =
        [Port::ADMIN, Port::HEALTH].map(|port| json!({ "port": port.number, "protocol": "TCP" }));
    // OpenShift's DNS pods listen on 5353.
    let dns_ports = [53, 5353]
        .map(|port| ["UDP", "TCP"].map(|protocol| json!({ "port": port, "protocol": protocol })));
    let policy = document(&json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": { "name": format!("{NAME}-egress"), "namespace": NAMESPACE, "labels": { APP: NAME } },
        "spec": {
            "podSelector": any_of(&[NAME, CHECK]),
            "policyTypes": ["Egress"],
            "egress": [
                { "ports": dns_ports.concat() },
                { "to": [{ "namespaceSelector": {}, "podSelector": any_of(&members) }], "ports": member_ports },
                API_SERVER,
                MORE,
            ],
        },
    }))?;
    let api_server = format!(
        "{{{{ .Values.networkPolicy.apiServer | default (mustFromJson `{}`) | toJson }}}}",
        json!(api_server_egress())
    );
    let more = "{{- range .Values.networkPolicy.egress }}\n  - {{ toJson . }}\n  {{- end }}";
    let policy = (policy.replace(API_SERVER, &api_server)).replace(&format!("- {MORE}"), more);
    Ok(format!(
        "{{{{- if (.Values.networkPolicy).restrictEgress }}}}\n{policy}{{{{- end }}}}\n"
    ))
}
