//! The NetworkPolicy and the headless Service that the job Pods of a namespace share.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::names::{OWNER_LABEL, SHARED_NAME, SUBDOMAIN_LABEL};

fn namespace(name: &str) -> Value {
    json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } })
}

fn dns_rule(peers: Vec<Value>, port: u16) -> Value {
    let ports = ["UDP", "TCP"].map(|protocol| json!({ "protocol": protocol, "port": port }));
    json!({ "to": peers, "ports": ports })
}

/// Job Pods may talk to their namespace, the cluster's DNS and the schedulers' HTTP API.
/// `resolv_conf` is the scheduler's own. It names a node-local DNS cache, which no selector matches.
pub(crate) fn network_policy(
    scheduler_namespace: &str,
    client_url: Option<&str>,
    resolv_conf: &str,
) -> Value {
    let own_namespace = json!([{ "podSelector": {} }]);
    let mut resolvers = vec![namespace("kube-system")];
    resolvers.extend(resolv_conf.lines().filter_map(|line| {
        let address: IpAddr = line.strip_prefix("nameserver")?.trim().parse().ok()?;
        let bits = if address.is_ipv4() { 32 } else { 128 };
        Some(json!({ "ipBlock": { "cidr": format!("{address}/{bits}") } }))
    }));
    let mut egress = vec![
        json!({ "to": own_namespace }),
        dns_rule(resolvers, 53),
        dns_rule(vec![namespace("openshift-dns")], 5353),
    ];
    if let Some(port) = client_url.and_then(|url| url.rsplit(':').next()?.parse::<u16>().ok()) {
        let mut schedulers = namespace(scheduler_namespace);
        schedulers["podSelector"]["matchLabels"] = json!({
            "app.kubernetes.io/name": "job-queue",
            "app.kubernetes.io/component": "scheduler",
        });
        egress.push(json!({ "to": [schedulers], "ports": [{ "protocol": "TCP", "port": port }] }));
    }
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": { "name": SHARED_NAME },
        "spec": {
            "podSelector": { "matchExpressions": [{ "key": OWNER_LABEL, "operator": "Exists" }] },
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{ "from": own_namespace }],
            "egress": egress,
        },
    })
}

/// Gives each rank of a gang a DNS name as soon as it has an address.
pub(crate) fn service() -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "name": SHARED_NAME },
        "spec": {
            "clusterIP": "None",
            "publishNotReadyAddresses": true,
            "selector": { SUBDOMAIN_LABEL: SHARED_NAME },
        },
    })
}
