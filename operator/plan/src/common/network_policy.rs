//! Validates `spec.networkPolicy`. A NetworkPolicy that the API server refuses would block the objects that are applied after it.

use ipnet::IpNet;
use k8s_openapi::api::networking::v1::{IPBlock, NetworkPolicyPeer};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_api::NetworkPolicy;

use super::check::{ValidationErrors, is_label_key, is_label_value};

pub(crate) fn check(policy: &NetworkPolicy, errors: &mut ValidationErrors) {
    check_at("spec.networkPolicy", policy, errors);
}

/// Validates the peers and rules below the field `parent`.
pub(crate) fn check_at(parent: &str, policy: &NetworkPolicy, errors: &mut ValidationErrors) {
    if let Some(clients) = &policy.clients {
        check_peers(&format!("{parent}.clients"), clients, errors);
    }
    if let Some(monitoring) = &policy.monitoring {
        check_peers(&format!("{parent}.monitoring"), monitoring, errors);
    }
    for (index, rule) in policy.egress.iter().flatten().enumerate() {
        let path = format!("{parent}.egress[{index}]");
        if let Some(to) = &rule.to {
            check_peers(&format!("{path}.to"), to, errors);
        }
        for (index, port) in rule.ports.iter().flatten().enumerate() {
            if let Some(end) = port.end_port
                && !matches!(port.port, Some(IntOrString::Int(start)) if start <= end)
            {
                errors.add(
                    format!("{path}.ports[{index}].endPort"),
                    "needs a port that is not above it",
                );
            }
        }
    }
}

/// Validates the list of peers at `path`.
pub(crate) fn check_peers(path: &str, peers: &[NetworkPolicyPeer], errors: &mut ValidationErrors) {
    for (index, peer) in peers.iter().enumerate() {
        check_peer(&format!("{path}[{index}]"), peer, errors);
    }
}

fn check_peer(path: &str, peer: &NetworkPolicyPeer, errors: &mut ValidationErrors) {
    let has_selector = peer.pod_selector.is_some() || peer.namespace_selector.is_some();
    if has_selector == peer.ip_block.is_some() {
        errors.add(
            path,
            "needs either ipBlock alone, or one or both of podSelector and namespaceSelector",
        );
    }
    if let Some(selector) = &peer.pod_selector {
        check_selector(&format!("{path}.podSelector"), selector, errors);
    }
    if let Some(selector) = &peer.namespace_selector {
        check_selector(&format!("{path}.namespaceSelector"), selector, errors);
    }
    if let Some(block) = &peer.ip_block {
        check_ip_block(&format!("{path}.ipBlock"), block, errors);
    }
}

fn check_selector(path: &str, selector: &LabelSelector, errors: &mut ValidationErrors) {
    if let Some(labels) = &selector.match_labels {
        errors.labels(&format!("{path}.matchLabels"), labels);
    }
    for (index, expression) in selector.match_expressions.iter().flatten().enumerate() {
        let path = format!("{path}.matchExpressions[{index}]");
        let values = expression.values.as_deref().unwrap_or_default();
        if !is_label_key(&expression.key) {
            errors.add(
                format!("{path}.key"),
                "must be a label key: NAME or DOMAIN/NAME",
            );
        }
        if matches!(expression.operator.as_str(), "In" | "NotIn") == values.is_empty() {
            errors.add(
                format!("{path}.values"),
                "must be set for In and NotIn, and only for them",
            );
        } else if !values
            .iter()
            .all(|value| value.is_empty() || is_label_value(value))
        {
            errors.add(format!("{path}.values"), "must be label values");
        }
    }
}

fn check_ip_block(path: &str, block: &IPBlock, errors: &mut ValidationErrors) {
    let parse = |text: &str| text.parse::<IpNet>().ok().filter(|net| *net == net.trunc());
    let Some(network) = parse(&block.cidr) else {
        errors.add(
            format!("{path}.cidr"),
            "must be a network without host bits, such as 10.0.0.0/8",
        );
        return;
    };
    for (index, except) in block.except.iter().flatten().enumerate() {
        if !parse(except).is_some_and(|except| except != network && network.contains(&except)) {
            errors.add(
                format!("{path}.except[{index}]"),
                format!("must be a smaller network within {network}"),
            );
        }
    }
}
