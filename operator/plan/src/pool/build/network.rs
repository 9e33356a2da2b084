//! Builds the NetworkPolicy for a StatefulSet of the operator.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer,
    NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::tracing;
use crate::common::endpoint::{EndpointHost, locate};
use crate::common::owner::matching;
use crate::pool::{Audience, Pool, Port};
use crate::{Env, Owner, Platform};

/// The operator's pods, and the label by which Kubernetes itself names a namespace.
const OPERATOR: [(&str, &str); 1] = [("app.kubernetes.io/name", "quorate-operator")];
const NAMESPACE: &str = "kubernetes.io/metadata.name";
/// Where Prometheus and the clouds' metric collectors usually run.
const MONITORING_NAMESPACES: [&str; 9] = [
    "cattle-monitoring-system",
    "gke-gmp-system",
    "gmp-system",
    "kube-system",
    "monitoring",
    "observability",
    "openshift-monitoring",
    "openshift-user-workload-monitoring",
    "prometheus",
];
/// The usual ports of an API server, behind the Service `kubernetes`.
const API_SERVER_PORTS: [u16; 2] = [443, 6443];

pub(super) fn policy(pool: &Pool, env: &Env) -> NetworkPolicy {
    let egress = egress(pool, env);
    let mut types = vec!["Ingress".to_owned()];
    types.extend(egress.is_some().then(|| "Egress".to_owned()));
    NetworkPolicy {
        metadata: pool.meta(""),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(matching(pool.selector())),
            policy_types: Some(types),
            ingress: Some(ingress(pool, env)),
            egress,
        }),
    }
}

/// Client ports are open to clients, peer ports to members, and the admin port to members and the operator. This is a second
/// defence besides TLS and passwords. It is the only one of the health port, so that port is never open to all.
fn ingress(pool: &Pool, env: &Env) -> Vec<NetworkPolicyIngressRule> {
    let has_workers = pool
        .program
        .ports
        .iter()
        .any(|port| port.audience == Audience::Workers);
    let members = pods(if has_workers {
        pool.selector()
    } else {
        pool.owner.all()
    });
    let admin = env
        .operator_namespace
        .as_ref()
        .map(|namespace| vec![members.clone(), operator(namespace)]);
    // The resource's own pods also keep the list from being empty, which would admit everything.
    let clients = pool.network_policy.clients.as_deref();
    let own = [pods(pool.owner.all())];
    let clients = clients.map(|clients| [&own[..], &pool.own_clients, clients].concat());
    let (client_audiences, own_audiences): (&[_], &[_]) = match clients {
        Some(_) => (&[Audience::Clients, Audience::Kubelet], &[]),
        None => (&[Audience::Clients], &[Audience::Kubelet]),
    };
    let rules = [
        (client_audiences, clients.clone()),
        (own_audiences, Some(own.to_vec())),
        (&[Audience::Members], Some(vec![members])),
        (&[Audience::Workers], Some(vec![pods(pool.owner.all())])),
        // The operator polls the health port.
        (&[Audience::Operator, Audience::Kubelet], admin),
    ];
    let rules = rules.into_iter().filter_map(|(audiences, from)| {
        let ports = pool.program.ports.iter();
        let ports: Vec<_> = ports
            .filter(|port| audiences.contains(&port.audience))
            .map(|port| port.name)
            .collect();
        (!ports.is_empty()).then(|| allow(&ports, from))
    });
    let external = pool.external_port.iter();
    let rules = rules.chain(external.map(|external| {
        let from = if external.port.audience == Audience::External {
            clients.clone()
        } else {
            // Remote members are not clients. Without a list, only their certificates admit them.
            let remote = pool.remote_peers.as_deref();
            remote.map(|remote| [&own[..], remote].concat())
        };
        allow(&[external.port.name], from)
    }));
    // The processes of one job may talk to each other on any port.
    let own_pool = NetworkPolicyIngressRule {
        ports: None,
        from: Some(vec![pods(pool.selector())]),
    };
    let monitoring = match &pool.network_policy.monitoring {
        Some(peers) if peers.is_empty() => None,
        Some(peers) => Some(allow(&[Port::HEALTH.name], Some(peers.clone()))),
        None => clients.is_none().then(default_monitoring),
    };
    rules
        .chain(monitoring)
        .chain(pool.credentials.runs_user_code.then_some(own_pool))
        .collect()
}

/// The rule that lets Prometheus scrape a resource whose spec names no peers. It selects namespaces
/// by name, because any pod can give itself a label.
pub(crate) fn default_monitoring() -> NetworkPolicyIngressRule {
    let names = LabelSelectorRequirement {
        key: NAMESPACE.into(),
        operator: "In".into(),
        values: Some(MONITORING_NAMESPACES.map(String::from).into()),
    };
    let peer = NetworkPolicyPeer {
        namespace_selector: Some(LabelSelector {
            match_expressions: Some(vec![names]),
            match_labels: None,
        }),
        ..NetworkPolicyPeer::default()
    };
    allow(&[Port::HEALTH.name], Some(vec![peer]))
}

/// Limits the rules without sources in the policy `name` as `clients: []` would.
pub(crate) fn close(
    name: &str,
    rules: &mut Vec<NetworkPolicyIngressRule>,
    pools: &[Pool],
    env: &Env,
) {
    rules.retain(|rule| *rule != default_monitoring());
    let mut admitted = vec![pods(pools[0].owner.all())];
    let pool = pools.iter().find(|pool| pool.set == name);
    admitted.extend(pool.into_iter().flat_map(|pool| pool.own_clients.clone()));
    let mut operator_ports = Vec::new();
    for rule in rules.iter_mut().filter(|rule| rule.from.is_none()) {
        rule.from = Some(admitted.clone());
        let has_port = |name: &&str| {
            let port = Some(IntOrString::String((*name).into()));
            rule.ports.iter().flatten().any(|it| it.port == port)
        };
        operator_ports.extend(
            [Port::ADMIN.name, Port::HEALTH.name]
                .into_iter()
                .filter(has_port),
        );
    }
    if !operator_ports.is_empty() {
        let namespace = env.operator_namespace.as_deref();
        rules.push(allow(
            &operator_ports,
            namespace.map(|it| vec![operator(it)]),
        ));
    }
}

/// The spec's rules, after those for the resource's own pods, DNS, the API server and the
/// destinations that the spec names.
/// `None` leaves egress alone.
fn egress(pool: &Pool, env: &Env) -> Option<Vec<NetworkPolicyEgressRule>> {
    let specified = pool.network_policy.egress.as_deref()?;
    let own = NetworkPolicyEgressRule {
        to: Some(vec![pods(pool.owner.all())]),
        ports: None,
    };
    let collector = tracing::of(pool).map(|tracing| (tracing.host.clone(), tracing.port));
    let remote = pool.remote_endpoints.iter();
    let urls = (pool.backup.store_urls())
        .chain(pool.egress_urls.iter().cloned())
        .chain(remote.map(|endpoint| format!("tcp://{endpoint}")));
    let others = urls.filter_map(|url| locate(&url));
    let mut rules = vec![own, dns(env)];
    rules.extend(pool.credentials.uses_api_server.then(api_server_egress));
    for (host, port) in collector.into_iter().chain(others) {
        let rule = egress_to(&pool.owner, &host, port).filter(|rule| !rules.contains(rule));
        rules.extend(rule);
    }
    rules.extend_from_slice(specified);
    Some(rules)
}

/// The egress rule for the API server. No selector matches it, and its addresses change on managed
/// clusters, so the rule names only ports.
#[must_use]
pub fn api_server_egress() -> NetworkPolicyEgressRule {
    NetworkPolicyEgressRule {
        to: None,
        ports: Some(API_SERVER_PORTS.map(tcp).into()),
    }
}

/// The egress rule for DNS.
pub(crate) fn dns(env: &Env) -> NetworkPolicyEgressRule {
    // A policy sees the port of the DNS pod, not that of its Service.
    let numbers = [53]
        .into_iter()
        .chain((env.platform == Platform::OpenShift).then_some(5353));
    let ports = numbers.flat_map(|number| {
        ["UDP", "TCP"].map(|protocol| NetworkPolicyPort {
            port: Some(IntOrString::Int(number)),
            protocol: Some(protocol.into()),
            end_port: None,
        })
    });
    // No selector matches a DNS cache on the node.
    NetworkPolicyEgressRule {
        to: None,
        ports: Some(ports.collect()),
    }
}

/// The rule for one destination. A name outside the cluster gets none, because the rule would
/// open its port to every address.
pub(crate) fn egress_to(
    owner: &Owner,
    host: &EndpointHost,
    port: u16,
) -> Option<NetworkPolicyEgressRule> {
    let mut peer = NetworkPolicyPeer::default();
    let namespace = |name: &str| Some(matching([(NAMESPACE.into(), name.into())].into()));
    match host {
        EndpointHost::Loopback | EndpointHost::Unknown => return None,
        EndpointHost::OwnNamespace => peer.namespace_selector = namespace(owner.namespace()),
        EndpointHost::Namespace(name) => peer.namespace_selector = namespace(name),
        EndpointHost::Address(address) => {
            let cidr = ipnet::IpNet::from(*address).to_string();
            peer.ip_block = Some(IPBlock { cidr, except: None });
        }
    }
    Some(NetworkPolicyEgressRule {
        to: Some(vec![peer]),
        ports: Some(vec![tcp(port)]),
    })
}

fn tcp(port: u16) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(IntOrString::Int(port.into())),
        protocol: Some("TCP".into()),
        end_port: None,
    }
}

/// The pods of a namespace that have a label, with any value.
pub(crate) fn pods_with_label(namespace: &str, label: &str) -> NetworkPolicyPeer {
    let exists = LabelSelectorRequirement {
        key: label.into(),
        operator: "Exists".into(),
        values: None,
    };
    NetworkPolicyPeer {
        namespace_selector: Some(matching([(NAMESPACE.into(), namespace.into())].into())),
        pod_selector: Some(LabelSelector {
            match_expressions: Some(vec![exists]),
            match_labels: None,
        }),
        ip_block: None,
    }
}

pub(crate) fn pods(labels: BTreeMap<String, String>) -> NetworkPolicyPeer {
    NetworkPolicyPeer {
        pod_selector: Some(matching(labels)),
        ..NetworkPolicyPeer::default()
    }
}

fn operator(namespace: &str) -> NetworkPolicyPeer {
    let labels = |pairs: &[(&str, &str)]| {
        matching(
            pairs
                .iter()
                .map(|(key, value)| ((*key).into(), (*value).into()))
                .collect(),
        )
    };
    NetworkPolicyPeer {
        namespace_selector: Some(labels(&[(NAMESPACE, namespace)])),
        pod_selector: Some(labels(&OPERATOR)),
        ip_block: None,
    }
}

fn allow(ports: &[&str], from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    let port = |name: &&str| NetworkPolicyPort {
        port: Some(IntOrString::String((*name).into())),
        protocol: Some("TCP".into()),
        end_port: None,
    };
    NetworkPolicyIngressRule {
        ports: Some(ports.iter().map(port).collect()),
        from,
    }
}
