//! Builds the NetworkPolicy for a StatefulSet of the operator.

use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::Env;
use crate::common::owner::matching;
use crate::pool::{Audience, Pool};

/// The operator's pods, and the label by which Kubernetes itself names a namespace.
const OPERATOR: [(&str, &str); 1] = [("app.kubernetes.io/name", "quorate-operator")];
const NAMESPACE: &str = "kubernetes.io/metadata.name";

/// Client and health ports are open to all, peer ports to members, and the admin port to members and the operator.
/// This is a second defence besides mutual TLS, and the only one without it.
pub(super) fn policy(pool: &Pool, env: &Env) -> NetworkPolicy {
    let pods = |labels| NetworkPolicyPeer {
        pod_selector: Some(matching(labels)),
        ..NetworkPolicyPeer::default()
    };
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
    let rules = [
        (&[Audience::Clients, Audience::Kubelet][..], None),
        (&[Audience::Members], Some(vec![members])),
        (&[Audience::Workers], Some(vec![pods(pool.owner.all())])),
        (&[Audience::Operator], admin),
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
    let rules = rules.chain(external.map(|external| allow(&[external.port.name], None)));
    // The processes of one job may talk to each other on any port.
    let own_pool = NetworkPolicyIngressRule {
        ports: None,
        from: Some(vec![pods(pool.selector())]),
    };
    let rules = rules.chain(pool.credentials.runs_user_code.then_some(own_pool));
    NetworkPolicy {
        metadata: pool.meta(""),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(matching(pool.selector())),
            policy_types: Some(vec!["Ingress".into()]),
            ingress: Some(rules.collect()),
            egress: None,
        }),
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
