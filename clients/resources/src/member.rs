//! The addresses and ports of a member, read from its pod.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;

/// A pod to which a client can connect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The pod's name.
    pub name: String,
    /// The pod's namespace.
    pub namespace: String,
    /// The DNS name that the member advertises, without the cluster domain.
    pub host: String,
    /// `None` until the pod has started.
    pub ip: Option<IpAddr>,
    /// The label `app.kubernetes.io/component`.
    pub pool: String,
    /// Whether the pod is Ready and not terminating.
    pub is_ready: bool,
    /// The container ports by name.
    pub ports: BTreeMap<String, u16>,
}

impl Member {
    /// Reads any pod.
    pub fn of(pod: &Value) -> Self {
        let text = |field: &Value| field.as_str().unwrap_or_default().to_owned();
        let (meta, spec, status) = (&pod["metadata"], &pod["spec"], &pod["status"]);
        let (name, namespace) = (text(&meta["name"]), text(&meta["namespace"]));
        // An injected sidecar may use the same port names.
        let is_member = |container: &Value| container["name"] == "member";
        let has_member = items(&spec["containers"]).any(is_member);
        let ports = items(&spec["containers"])
            .filter(|container| !has_member || is_member(container))
            .flat_map(|container| items(&container["ports"]))
            .filter_map(|port| {
                let number = u16::try_from(port["containerPort"].as_u64()?).ok()?;
                Some((port["name"].as_str()?.to_owned(), number))
            });
        let is_ready = items(&status["conditions"])
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
        Self {
            host: match spec["subdomain"].as_str() {
                Some(service) => format!("{name}.{service}.{namespace}.svc"),
                None => name.clone(),
            },
            ip: status["podIP"].as_str().and_then(|ip| ip.parse().ok()),
            pool: text(&meta["labels"]["app.kubernetes.io/component"]),
            is_ready: is_ready && meta["deletionTimestamp"].is_null(),
            ports: ports.collect(),
            name,
            namespace,
        }
    }

    /// The number of a named port.
    pub fn port(&self, name: &str) -> Option<u16> {
        self.ports.get(name).copied()
    }

    /// Whether `host` is the member's IP address, or its DNS name in a short or qualified form.
    pub fn has_host(&self, host: &str) -> bool {
        if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            return self.ip == Some(ip);
        }
        let mut labels = host.split('.').zip(self.host.split('.'));
        labels.all(|(given, own)| given == own)
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_has_its_own_ports_and_every_form_of_its_name() {
        let member = Member::of(&json!({
            "metadata": { "name": "a-1", "namespace": "shop" },
            "spec": { "subdomain": "a-peers", "containers": [
                { "name": "member", "ports": [{ "name": "client", "containerPort": 1 }] },
                { "name": "sidecar", "ports": [{ "name": "client", "containerPort": 2 }] },
            ] },
            "status": { "podIP": "fd00::1" },
        }));
        assert_eq!(member.port("client"), Some(1));
        for host in ["a-1", "a-1.a-peers.shop.svc.example.org", "[fd00::1]"] {
            assert!(member.has_host(host), "{host}");
        }
        for host in ["", "a-10", "a-1.a-peers.other.svc", "fd00::2"] {
            assert!(!member.has_host(host), "{host}");
        }
    }
}
