//! Builds the Services of a StatefulSet: a headless one for peers, one for clients, and optionally one per member.

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::common::inherited::annotate;
use crate::common::names::{CLIENT, PEERS, PortProtocol};
use crate::pool::{Audience, Pool, Port};
use crate::{Env, Object, Platform, PoolStage};

/// The label that the StatefulSet controller gives each pod.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";

/// Annotation of a Service: `quorate up` serves it on a loopback address of its own, which it
/// reports in `status.loadBalancer`.
pub const LOCAL_PROXY: &str = "quorate.dev/local-proxy";
/// The value of [`LOCAL_PROXY`] with which `quorate up` also chooses and reports the port. An
/// application may need the Service's own port number on all addresses.
pub const ANY_PORT: &str = "any-port";

/// Gives each member a DNS name, even if it is not Ready: members must find each other to elect their first leader.
///
/// It lists the client ports too. Some clients connect to those names, and a service mesh applies
/// its mutual TLS only to listed ports.
pub(super) fn peers(pool: &Pool) -> Service {
    let spec = ServiceSpec {
        cluster_ip: Some("None".into()),
        publish_not_ready_addresses: Some(true),
        selector: Some(pool.selector()),
        ports: Some(ports(pool, |audience| audience != Audience::External)),
        ..ServiceSpec::default()
    };
    Service {
        metadata: pool.meta(PEERS),
        spec: Some(spec),
        status: None,
    }
}

/// The client Service. Any Ready member serves any request. `None` if the pool has no client port.
pub(super) fn client(pool: &Pool, env: &Env) -> Option<Service> {
    let ports = ports(pool, |audience| audience == Audience::Clients);
    let mut metadata = pool.meta(CLIENT);
    annotate(&mut metadata, pool.service.annotations.clone());
    if pool.needs_service_proxy && env.platform == Platform::Local {
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(LOCAL_PROXY.into(), "true".into());
    }
    let spec = ServiceSpec {
        type_: Some(pool.service.type_.to_string()),
        selector: Some(pool.selector()),
        ports: Some(ports).filter(|ports| !ports.is_empty()),
        ..ServiceSpec::default()
    };
    spec.ports.is_some().then_some(Service {
        metadata,
        spec: Some(spec),
        status: None,
    })
}

/// A Service per member, named after its pod, if the pool has an external port that asks for them. Peers must reach a member
/// that is not Ready, and one that is leaving.
pub(super) fn members(pool: &Pool, stage: &PoolStage) -> impl Iterator<Item = Service> {
    (0..stage.replicas.max(pool.members)).map_while(|ordinal| {
        let (port, service) = (pool.external_port.as_ref()?.port, pool.member_service()?);
        let mut metadata = pool.meta(&format!("-{ordinal}"));
        let pod = metadata.name.clone()?;
        let annotations = service.annotations.iter();
        let annotations =
            annotations.map(|(key, value)| (key.clone(), value.replace("{member}", &pod)));
        annotate(&mut metadata, annotations);
        let mut selector = pool.selector();
        selector.insert(POD_NAME.to_owned(), pod);
        let spec = ServiceSpec {
            type_: Some(service.type_.to_string()),
            publish_not_ready_addresses: Some(true),
            selector: Some(selector),
            ports: Some(vec![service_port(pool, port)]),
            ..ServiceSpec::default()
        };
        Some(Service {
            metadata,
            spec: Some(spec),
            status: None,
        })
    })
}

/// The address of a Service with [`LOCAL_PROXY`], once it has one.
pub fn proxy_address(service: &serde_json::Value) -> Option<&str> {
    service["status"]["loadBalancer"]["ingress"][0]["ip"].as_str()
}

/// The port of a Service with [`ANY_PORT`], once it has one.
pub fn proxy_port(service: &serde_json::Value) -> Option<u16> {
    let port = &service["status"]["loadBalancer"]["ingress"][0]["ports"][0]["port"];
    port.as_u64()?.try_into().ok()
}

/// Whether the object is the Service of a single member.
pub fn is_member_service(object: &Object) -> bool {
    let Object::Service(service) = object else {
        return false;
    };
    let selector = service
        .spec
        .as_ref()
        .and_then(|spec| spec.selector.as_ref());
    selector.is_some_and(|selector| selector.contains_key(POD_NAME))
}

fn ports(pool: &Pool, includes_audience: impl Fn(Audience) -> bool) -> Vec<ServicePort> {
    let ports = pool.program.ports.iter();
    ports
        .filter(|port| includes_audience(port.audience))
        .map(|port| service_port(pool, *port))
        .collect()
}

fn service_port(pool: &Pool, port: Port) -> ServicePort {
    ServicePort {
        name: Some(port.name.into()),
        port: port.number,
        // By name, so that each pod defines the number.
        target_port: Some(IntOrString::String(port.name.into())),
        protocol: Some("TCP".into()),
        app_protocol: Some(app_protocol(port, pool.tls_state.clients_may_use_tls()).into()),
        ..ServicePort::default()
    }
}

/// Without a declared protocol, a service mesh guesses one from the port's name or the first bytes,
/// and sends gRPC calls over HTTP/1.1. It passes `tcp` on unchanged, which suits TLS, and also the
/// mix of TLS and plaintext while `spec.tls` changes.
fn app_protocol(port: Port, clients_may_use_tls: bool) -> &'static str {
    match port.protocol {
        _ if port.audience == Audience::Clients && clients_may_use_tls => "tcp",
        PortProtocol::Http => "http",
        PortProtocol::Grpc => "grpc",
        PortProtocol::Tcp => "tcp",
    }
}
