//! A differential test: for random policies, real packets do what `explain` says.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use fastrand::Rng;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use quorate_net_policy::{self as policy, Host, Name, Policy, Protocol, explain};
use rustix::net::{AddressFamily, SocketFlags, SocketType};
use serde_json::{Value, json};

use crate::fixture::{Cluster, Mode, Namespace, OUTSIDE, Pod, eventually, metadata};

const NAMESPACES: [&str; 3] = ["default", "x", "y"];
const PORTS: [u16; 3] = [8080, 8081, 9000];
const PROTOCOLS: [Protocol; 2] = [Protocol::Tcp, Protocol::Udp];

/// A pod, a node or the outside, listening on every port.
struct Party<'a> {
    net: &'a Namespace,
    address: Ipv4Addr,
    /// A node is represented by a host-network pod.
    pod: Option<Value>,
    cluster_ip: Option<Ipv4Addr>,
    tcp: [TcpListener; 3],
    udp: [UdpSocket; 3],
}

/// One packet from a given source.
#[derive(Debug)]
struct Probe {
    to: SocketAddrV4,
    protocol: Protocol,
    is_allowed: bool,
}

#[test]
fn packets_equal_explain() {
    quorate_requirements::require!(NAMESPACES);
    compare(Mode::Network, 0..40);
}

#[test]
fn packets_equal_explain_behind_another_plugin() {
    quorate_requirements::require!(NAMESPACES);
    compare(Mode::PolicyOnly, 40..55);
}

fn compare(mode: Mode, seeds: std::ops::Range<u64>) {
    let cluster = Cluster::start(mode);
    for name in NAMESPACES {
        (cluster.api).apply("namespaces", json!({ "metadata": { "name": name } }));
    }
    let pod = |it: usize| cluster.pod(it % 2, NAMESPACES[it % 3], &format!("p{it}"));
    let pods: Vec<Pod> = (0..7).map(pod).collect();
    let parties = parties(&cluster, &pods, mode);
    let (mut policies, mut outcomes) = (Vec::new(), [0, 0]);
    for seed in seeds {
        let model = randomize(&cluster, &parties, &mut policies, &mut Rng::with_seed(seed));
        let probes = Vec::from_iter(parties.iter().map(|it| probes(&model, it, &parties)));
        for probe in probes.iter().flatten() {
            outcomes[usize::from(probe.is_allowed)] += 1;
        }
        // The agents apply the objects one by one. Two full rounds in a row must match.
        let (deadline, mut matches) = (Instant::now() + Duration::from_secs(30), 0);
        while matches < 2 {
            let mut rounds = parties.iter().zip(&probes);
            let Some(wrong) = rounds.find_map(|(from, it)| mismatch(from, it, &parties)) else {
                matches += 1;
                continue;
            };
            matches = 0;
            let policies = Value::from(policies.clone());
            assert!(
                Instant::now() < deadline,
                "seed {seed}: {wrong}\n{policies}"
            );
        }
    }
    let [denied, allowed] = outcomes;
    assert!(
        denied * 10 > allowed && allowed * 10 > denied,
        "{outcomes:?}"
    );
}

fn parties<'a>(cluster: &'a Cluster, pods: &'a [Pod], mode: Mode) -> Vec<Party<'a>> {
    let mut parties = vec![Party::new(&cluster.outside, OUTSIDE, None)];
    for (number, node) in (1..).zip(&cluster.nodes) {
        let route = format!("ip route add 198.18.{number}.0/24 via {}", node.address);
        cluster.outside.sh(&route);
        let pod = json!({
            "metadata": metadata(&node.name), "status": { "podIP": node.address },
            "spec": { "nodeName": node.name, "hostNetwork": true },
        });
        parties.push(Party::new(&node.net, node.address, Some(pod)));
    }
    for (number, pod) in (1..).zip(pods) {
        let mut party = Party::new(&pod.net, pod.address, Some(pod.object.clone()));
        if mode == Mode::Network {
            let (name, address) = (format!("s{number}"), Ipv4Addr::new(198, 19, 0, number));
            let ports = json!([{ "name": "a", "port": 80 }, { "name": "u", "port": 80, "protocol": "UDP" }]);
            cluster.set_service(&name, json!({ "clusterIP": address, "ports": ports }));
            cluster.set_endpoints(&name, &[pod]);
            party.cluster_ip = Some(address);
        }
        parties.push(party);
    }
    parties
}

impl<'a> Party<'a> {
    fn new(net: &'a Namespace, address: Ipv4Addr, pod: Option<Value>) -> Self {
        let any = Ipv4Addr::UNSPECIFIED;
        let tcp = net.run(|| PORTS.map(|port| TcpListener::bind((any, port)).unwrap()));
        let udp = net.run(|| PORTS.map(|port| UdpSocket::bind((any, port)).unwrap()));
        tcp.iter().for_each(|it| it.set_nonblocking(true).unwrap());
        udp.iter().for_each(|it| it.set_nonblocking(true).unwrap());
        Self {
            net,
            address,
            pod,
            cluster_ip: None,
            tcp,
            udp,
        }
    }

    fn host<'m>(&self, model: &'m policy::Cluster) -> Host<'m> {
        let mut pods = model.pods.iter();
        let pod = pods.find(|(_, pod)| pod.addresses == [self.address]);
        pod.map_or(Host::Address(self.address.into()), |(name, pod)| {
            Host::Pod(name, pod)
        })
    }
}

/// Replaces the labels, the named ports and the policies, and returns them as `explain` reads them.
fn randomize(
    cluster: &Cluster,
    parties: &[Party<'_>],
    policies: &mut Vec<Value>,
    rng: &mut Rng,
) -> policy::Cluster {
    let mut model = policy::Cluster::default();
    for name in NAMESPACES {
        let labels = labels(rng);
        model.insert_namespace(name, serde_json::from_value(labels.clone()).unwrap());
        let metadata = json!({ "name": name, "labels": model.namespaces[name] });
        (cluster.api).apply("namespaces", json!({ "metadata": metadata }));
    }
    for mut object in parties.iter().filter_map(|party| party.pod.clone()) {
        object["metadata"]["labels"] = labels(rng);
        let ports = ["web", "dns"].map(|name| {
            json!({ "name": name, "containerPort": rng.choice(PORTS), "protocol": protocol(rng) })
        });
        object["spec"]["containers"] = json!([{ "name": "main", "ports": ports }]);
        let pod: core::Pod = serde_json::from_value(object.clone()).unwrap();
        model.pods.insert(Name::of(&pod.metadata), (&pod).into());
        cluster.api.apply("pods", object);
    }
    let new = Vec::from_iter((0..rng.u8(1..7)).map(|number| random_policy(rng, number)));
    // A policy that keeps its name is modified, which takes another path through the agent.
    for old in std::mem::replace(policies, new) {
        if !policies.iter().any(|it| it["metadata"] == old["metadata"]) {
            cluster.api.delete("networkpolicies", old);
        }
    }
    for object in policies {
        let typed: NetworkPolicy = serde_json::from_value(object.clone()).unwrap();
        (model.policies).insert(Name::of(&typed.metadata), Policy::from(&typed));
        cluster.api.apply("networkpolicies", object.clone());
    }
    model
}

fn random_policy(rng: &mut Rng, number: u8) -> Value {
    let rules = |rng: &mut Rng, peers: &str| {
        several(
            rng,
            |rng| json!({ peers: several(rng, peer), "ports": several(rng, port) }),
        )
    };
    // The longest name that Kubernetes allows does not fit in the name of a chain.
    let name = format!("{}{number}", "n".repeat(if number < 2 { 252 } else { 1 }));
    let types = [&["Ingress"][..], &["Egress"], &["Ingress", "Egress"]];
    json!({
        "metadata": { "namespace": rng.choice(NAMESPACES), "name": name },
        "spec": {
            "podSelector": selector(rng), "policyTypes": rng.choice(types),
            "ingress": rules(rng, "from"), "egress": rules(rng, "to"),
        },
    })
}

fn several(rng: &mut Rng, item: impl Fn(&mut Rng) -> Value) -> Value {
    (0..rng.u8(..3)).map(|_| item(rng)).collect()
}

fn labels(rng: &mut Rng) -> Value {
    json!({ "tier": rng.choice(["a", "b"]) })
}

fn selector(rng: &mut Rng) -> Value {
    match rng.u8(..4) {
        0 => json!({ "matchLabels": labels(rng) }),
        1 => {
            json!({ "matchExpressions": [{ "key": "tier", "operator": "NotIn", "values": ["a"] }] })
        }
        _ => json!({}),
    }
}

fn peer(rng: &mut Rng) -> Value {
    let pod = format!("198.18.{}.{}/32", rng.u8(1..3), rng.u8(2..6));
    match rng.u8(..7) {
        0 | 1 => json!({ "podSelector": selector(rng) }),
        2 => json!({ "namespaceSelector": selector(rng) }),
        3 => json!({ "namespaceSelector": selector(rng), "podSelector": selector(rng) }),
        4 => json!({ "ipBlock": { "cidr": "0.0.0.0/0", "except": [pod, "198.18.255.8/29"] } }),
        5 => json!({ "ipBlock": { "cidr": "198.18.0.0/16", "except": ["198.18.2.0/30", pod] } }),
        _ => json!({ "ipBlock": { "cidr": rng.choice([&*pod, "198.18.255.0/24", "0.0.0.0/0"]) } }),
    }
}

fn port(rng: &mut Rng) -> Value {
    let mut port = match rng.u8(..5) {
        0 => json!({}),
        1 => json!({ "port": rng.choice(PORTS) }),
        2 => {
            json!({ "port": rng.choice([1, 8080, 8081]), "endPort": rng.choice([8081, 8999, 65535]) })
        }
        _ => json!({ "port": rng.choice(["web", "dns"]) }),
    };
    port["protocol"] = protocol(rng).into();
    port
}

fn protocol(rng: &mut Rng) -> String {
    rng.choice(PROTOCOLS).unwrap().to_string()
}

/// A probe of every port of every party, directly and through its Service.
fn probes(model: &policy::Cluster, from: &Party<'_>, parties: &[Party<'_>]) -> Vec<Probe> {
    let mut probes = Vec::new();
    for to in parties {
        let direct = PORTS.map(|port| (SocketAddrV4::new(to.address, port), port));
        let service = to.cluster_ip.filter(|_| from.pod.is_some());
        let service = service.map(|address| (SocketAddrV4::new(address, 80), 8080));
        for (address, port) in direct.into_iter().chain(service) {
            probes.extend(PROTOCOLS.map(|protocol| Probe {
                to: address,
                protocol,
                is_allowed:
                    explain(model, from.host(model), to.host(model), protocol, port).is_allowed(),
            }));
        }
    }
    probes
}

/// Sends the probes, and describes the first one that did not do what was expected.
fn mismatch(from: &Party<'_>, probes: &[Probe], parties: &[Party<'_>]) -> Option<String> {
    // Datagrams get no response, so that no flow becomes established and outlives its policy.
    let round = fastrand::u8(..);
    let send = |(index, probe): (u8, &Probe)| {
        if probe.protocol == Protocol::Udp {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            let _ = socket.send_to(&[round, index], probe.to);
            return None;
        }
        let (family, flags) = (
            AddressFamily::INET,
            SocketFlags::NONBLOCK | SocketFlags::CLOEXEC,
        );
        let socket = rustix::net::socket_with(family, SocketType::STREAM, flags, None).unwrap();
        let _ = rustix::net::connect(&socket, &probe.to);
        Some((index, TcpStream::from(socket)))
    };
    let streams = from
        .net
        .run(|| Vec::from_iter((0..).zip(probes).filter_map(send)));

    // A veth delivers during the system call, unless the machine is busy.
    let (mut arrived, deadline) = (BTreeSet::new(), Instant::now() + Duration::from_millis(100));
    eventually("the probes have arrived", || {
        let connected = streams.iter().filter(|(_, it)| it.peer_addr().is_ok());
        arrived.extend(connected.map(|(index, _)| *index));
        for party in parties {
            party.tcp.iter().for_each(|it| while it.accept().is_ok() {});
            for socket in &party.udp {
                let mut datagram = [0; 2];
                while socket.recv(&mut datagram).is_ok() {
                    arrived.extend((datagram[0] == round).then_some(datagram[1]));
                }
            }
        }
        let mut allowed = (0..).zip(probes).filter(|(_, probe)| probe.is_allowed);
        allowed.all(|(index, _)| arrived.contains(&index)) || Instant::now() > deadline
    });
    let is_wrong = |(index, probe): &(u8, &Probe)| probe.is_allowed != arrived.contains(index);
    let (_, wrong) = (0..).zip(probes).find(is_wrong)?;
    Some(format!("from {}, {wrong:?}", from.address))
}
