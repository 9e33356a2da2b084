//! The external listener of a CommitLog. The operator records the address of each broker's Service in the status, and the next
//! reconcile writes that list to a file that the brokers reload.

use k8s_openapi::api::core::v1::Service;
use quorate_api::commit_log::{
    ExternalAddress, ExternalListener, ExternalListenerStatus, ExternalListenerType,
};
use quorate_api::{CommitLog, ServiceType, Tls};
use serde_json::json;

use super::constants::EXTERNAL_PORT;
use crate::common::names::ordinal;
use crate::pool::{ExternalPort, LiveFile, Pool};
use crate::{Object, Observed, Platform};

/// Adds the port, the Services and the address file to the pool.
pub(super) fn expose(pool: &mut Pool, listener: &ExternalListener, addresses: &[ExternalAddress]) {
    pool.program.ports.push(EXTERNAL_PORT);
    pool.program.live_file = Some(LiveFile {
        name: "external-addresses.json",
        variable: "QUORATE_EXTERNAL_ADDRESSES_FILE",
        content: json!(addresses).to_string(),
    });
    pool.external_port = Some(ExternalPort {
        port: EXTERNAL_PORT,
        service: Some(quorate_api::Service {
            type_: match listener.type_ {
                ExternalListenerType::NodePort => ServiceType::NodePort,
                ExternalListenerType::LoadBalancer => ServiceType::LoadBalancer,
            },
            annotations: listener.annotations.clone(),
        }),
    });
}

/// Adds the advertised hosts to a certificate of the operator's CA, because clients verify them.
pub(super) fn add_certificate_names(resource: &CommitLog, tls: &mut Tls) {
    let status = resource.status.as_ref();
    let listener = status.and_then(|it| it.external_listener.as_ref());
    let Some(listener) = listener.filter(|_| tls.is_issued_by_operator()) else {
        return;
    };
    let servers = listener.bootstrap_servers.split(',');
    let hosts = servers.filter_map(|it| Some(it.rsplit_once(':')?.0.trim_matches(['[', ']'])));
    tls.alt_names.extend(hosts.map(str::to_ascii_lowercase));
    tls.alt_names.sort();
    tls.alt_names.dedup();
}

/// The addresses in the resource's status.
pub(super) fn recorded_addresses(resource: &CommitLog) -> &[ExternalAddress] {
    let status = resource
        .status
        .as_ref()
        .and_then(|status| status.external_listener.as_ref());
    status.map_or(&[], |status| &status.addresses)
}

/// The first broker of a scale-out whose Service has no address yet. It would lead partitions that outside clients cannot reach.
pub(super) fn first_pending_broker(resource: &CommitLog, replicas: Option<i32>) -> Option<i32> {
    resource.spec.listeners.as_ref()?;
    // A cluster cannot form with fewer than three brokers.
    let mut new = replicas.filter(|replicas| *replicas >= 3)?..resource.spec.brokers;
    new.find(|id| {
        recorded_addresses(resource)
            .iter()
            .all(|address| address.broker != *id)
    })
}

/// Reads the addresses from the Services of the StatefulSet `set`.
pub(super) fn status(
    listener: &ExternalListener,
    set: &str,
    observed: &Observed,
    platform: Platform,
) -> ExternalListenerStatus {
    let addresses = observed.objects.iter().filter_map(|object| {
        let Object::Service(service) = object else {
            return None;
        };
        let broker = ordinal(set, object.name())?;
        let (host, port) = service_address(service, listener.type_, platform)?;
        let advertised = listener.advertised_host.as_ref();
        let host = advertised
            .map(|host| host.replace("{member}", object.name()))
            .or(host);
        Some(ExternalAddress { broker, host, port })
    });
    let mut addresses: Vec<_> = addresses.collect();
    addresses.sort_by_key(|address| address.broker);
    let servers = addresses
        .iter()
        .filter_map(|ExternalAddress { broker, host, port }| {
            let host = host.as_ref().or_else(|| {
                let pod = observed
                    .pods
                    .get(&format!("{set}-{broker}"))?
                    .status
                    .as_ref()?;
                match platform {
                    Platform::Local => pod.pod_ip.as_ref(),
                    _ => pod.host_ip.as_ref(),
                }
            })?;
            Some(match host.contains(':') {
                true => format!("[{host}]:{port}"),
                false => format!("{host}:{port}"),
            })
        });
    ExternalListenerStatus {
        bootstrap_servers: servers.collect::<Vec<_>>().join(","),
        addresses,
    }
}

/// The host, unless it is the node's, and the port. `None` while Kubernetes has not assigned them.
fn service_address(
    service: &Service,
    type_: ExternalListenerType,
    platform: Platform,
) -> Option<(Option<String>, i32)> {
    match type_ {
        // `quorate up` has no Service proxy, and each pod is its own node.
        _ if platform == Platform::Local => Some((None, EXTERNAL_PORT.number)),
        ExternalListenerType::NodePort => Some((
            None,
            service.spec.as_ref()?.ports.as_ref()?.first()?.node_port?,
        )),
        ExternalListenerType::LoadBalancer => {
            let balancer = service.status.as_ref()?.load_balancer.as_ref()?;
            let ingress = balancer.ingress.as_ref()?.first()?;
            let host = ingress.hostname.as_ref().or(ingress.ip.as_ref())?;
            Some((Some(host.clone()), EXTERNAL_PORT.number))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    #[test]
    fn addresses_come_from_the_services() {
        let mut observed = Observed::default();
        for (name, port, ingress) in [
            ("a-1", 30001, json!([{ "ip": "fd00::1" }])),
            ("a-0", 30000, json!([{ "hostname": "lb" }])),
            ("a-2", 30002, json!([])),
            ("a-client", 30003, json!([{ "hostname": "other" }])),
        ] {
            observed.objects.extend(Object::of(json!({
                "kind": "Service", "metadata": { "name": name }, "spec": { "ports": [{ "port": 9094, "nodePort": port }] },
                "status": { "loadBalancer": { "ingress": ingress } },
            })));
        }
        let pod = json!({ "status": { "hostIP": "192.0.2.1", "podIP": "127.0.0.2" } });
        observed.pods.insert("a-1".into(), from_value(pod).unwrap());
        for (type_, host, platform, expected) in [
            ("NodePort", None, Platform::Kubernetes, "192.0.2.1:30001"),
            (
                "NodePort",
                Some("h"),
                Platform::Kubernetes,
                "h:30000,h:30001,h:30002",
            ),
            (
                "LoadBalancer",
                None,
                Platform::Kubernetes,
                "lb:9094,[fd00::1]:9094",
            ),
            (
                "LoadBalancer",
                Some("{member}.h"),
                Platform::Kubernetes,
                "a-0.h:9094,a-1.h:9094",
            ),
            ("LoadBalancer", None, Platform::Local, "127.0.0.2:9094"),
        ] {
            let listener = from_value(json!({ "type": type_, "advertisedHost": host })).unwrap();
            assert_eq!(
                status(&listener, "a", &observed, platform).bootstrap_servers,
                expected
            );
        }
    }

    #[test]
    fn the_operators_certificate_covers_the_advertised_hosts() {
        let listener =
            json!({ "bootstrapServers": "b.example.com:1,[fd00::1]:2", "addresses": [] });
        let resource =
            json!({ "metadata": {}, "spec": {}, "status": { "externalListener": listener } });
        let resource = serde_json::from_value(resource).unwrap();
        let names = |tls| {
            let mut tls = serde_json::from_value(tls).unwrap();
            add_certificate_names(&resource, &mut tls);
            tls.alt_names
        };
        assert_eq!(names(json!({})), ["b.example.com", "fd00::1"]);
        assert!(names(json!({ "secretName": "own" })).is_empty());
    }
}
