//! Tests of the semantics, and of the agreement between `compile` and `explain`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use serde_json::{Value, json};

use super::*;

const NODES: [&str; 2] = ["n1", "n2"];

fn policy(spec: Value) -> Policy {
    Policy::from(&serde_json::from_value::<NetworkPolicy>(json!({ "spec": spec })).unwrap())
}

fn name(path: &str) -> Name {
    let (namespace, name) = path.split_once('/').unwrap();
    Name::new(namespace, name)
}

fn ip(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, host)
}

/// Four pods. Pod N has the address 10.0.0.N, and the port `http` with the number 80 + N.
fn cluster() -> Cluster {
    let mut cluster = Cluster::default();
    for (host, path) in (1..).zip(["x/a", "x/b", "y/a", "y/b"]) {
        let name = name(path);
        let pod = json!({
            "metadata": { "labels": { "app": name.name } },
            "spec": {
                "nodeName": NODES[usize::from(host % 2)],
                "containers": [{ "name": "main", "ports": [{ "name": "http", "containerPort": 80 + host }] }],
            },
            "status": { "podIP": ip(host), "podIPs": [{ "ip": ip(host) }] },
        });
        let labels = [("team".to_owned(), name.namespace.clone())];
        cluster.insert_namespace(&name.namespace, labels.into());
        let pod: core::Pod = serde_json::from_value(pod).unwrap();
        cluster.pods.insert(name, Pod::from(&pod));
    }
    cluster
}

fn rules(cluster: &Cluster) -> [NodeRules; 2] {
    NODES.map(|node| compile(cluster, node, &BTreeMap::new()))
}

/// The verdict of `explain`, which must equal that of the nodes' rules.
fn allows(cluster: &Cluster, rules: &[NodeRules], source: Ipv4Addr, to: Endpoint) -> bool {
    let host = |address: Ipv4Addr| {
        let mut pods = cluster.pods.iter();
        let pod = pods.find(|(_, pod)| !pod.finished && pod.addresses == [address]);
        pod.map_or(Host::Address(address.into()), |(name, pod)| {
            Host::Pod(name, pod)
        })
    };
    let explanation = explain(
        cluster,
        host(source),
        host(to.address),
        to.protocol,
        to.port,
    );
    assert_eq!(
        explanation.is_allowed(),
        rules.iter().all(|rules| rules.allows(source, to)),
        "{source} to {to:?}: {explanation:?} in {cluster:#?}"
    );
    explanation.is_allowed()
}

/// Each case is a policy in namespace x, then connections as `SOURCE>DESTINATION:PORT`, with the
/// last byte of each address. `!` marks a denied one.
#[test]
fn policies_mean_what_kubernetes_specifies() {
    for (spec, connections) in [
        ("{}", "!2>1:80 !3>2:80 !9>1:80 1>3:80 1>1:80"),
        ("{egress: []}", "!2>1:80 1>3:80"),
        ("{egress: [{}]}", "!3>1:80 1>3:80"),
        (
            "{policyTypes: [Egress], ingress: [{ports: [{port: 1}]}]}",
            "3>1:80 !1>3:80 !1>9:80",
        ),
        ("{ingress: [{from: [], ports: []}]}", "3>1:80 9>1:53/udp"),
        (
            "{podSelector: {matchLabels: {app: a}}}",
            "!2>1:80 1>2:80 1>3:80",
        ),
        (
            "{ingress: [{from: [{podSelector: {}}]}]}",
            "2>1:80 !3>1:80 !9>1:80",
        ),
        (
            "{ingress: [{from: [{namespaceSelector: {}}]}]}",
            "2>1:80 3>1:80 !9>1:80",
        ),
        (
            "{ingress: [{from: [{namespaceSelector: {matchLabels: {team: 'y'}}, podSelector: {matchLabels: {app: b}}}]}]}",
            "4>1:80 !3>1:80 !2>1:80",
        ),
        (
            "{ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: 'y'}}}, {podSelector: {matchLabels: {app: b}}}]}]}",
            "4>1:80 3>1:80 2>1:80 !1>2:80",
        ),
        (
            "{ingress: [{from: [{podSelector: {matchExpressions: [{key: tier, operator: NotIn, values: [db]}, {key: app, operator: In, values: [b]}]}}]}]}",
            "2>1:80 !1>2:80",
        ),
        (
            "{ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/24, except: [10.0.0.2/31, 10.0.0.255/32]}}]}]}",
            "4>1:80 9>1:80 254>1:80 !255>1:80 !2>1:80 !3>1:80",
        ),
        (
            "{ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.8/29]}}, {ipBlock: {cidr: 10.0.0.9/32}}]}]}",
            "9>1:80 !10>1:80 3>1:80",
        ),
        (
            "{ingress: [{from: [{ipBlock: {cidr: '::/0'}}]}]}",
            "!3>1:80",
        ),
        (
            "{ingress: [{ports: [{port: 80, endPort: 90}]}]}",
            "!3>1:79 3>1:80 3>1:90 !3>1:91 !3>1:80/udp",
        ),
        (
            "{ingress: [{ports: [{protocol: UDP}]}]}",
            "3>1:65535/udp !3>1:80",
        ),
        (
            "{ingress: [{ports: [{port: http}]}]}",
            "3>1:81 !3>1:82 3>2:82 !3>1:81/udp",
        ),
        ("{ingress: [{ports: [{port: absent}]}]}", "!3>1:81"),
        (
            "{policyTypes: [Egress], egress: [{ports: [{port: http}]}]}",
            "1>3:83 !1>3:81 !1>9:81",
        ),
        (
            "{policyTypes: [Egress], egress: [{to: [{ipBlock: {cidr: 10.0.0.4/32}}], ports: [{port: http}]}]}",
            "1>4:84 !1>3:83",
        ),
        (
            "{ingress: [{}], egress: [{to: [{podSelector: {}}]}]}",
            "1>2:80 !1>3:80 3>1:80",
        ),
    ] {
        let mut cluster = cluster();
        let policy = policy(serde_saphyr::from_str(spec).unwrap());
        assert_eq!(policy.problems(), [""; 0], "{spec}");
        cluster.policies.insert(name("x/p"), policy);
        let rules = rules(&cluster);
        for connection in connections.split(' ') {
            let words: Vec<_> = connection
                .trim_start_matches('!')
                .split(['>', ':', '/'])
                .collect();
            let to = Endpoint {
                address: ip(words[1].parse().unwrap()),
                protocol: words.get(3).map_or(Protocol::Tcp, |_| Protocol::Udp),
                port: words[2].parse().unwrap(),
            };
            let is_allowed = allows(&cluster, &rules, ip(words[0].parse().unwrap()), to);
            assert_eq!(
                is_allowed,
                !connection.starts_with('!'),
                "{connection} under {spec}"
            );
        }
    }
}

#[test]
fn an_invalid_part_is_reported_and_allows_nothing() {
    for (rule, problem) in [
        (json!({ "from": [{}] }), "from[0]: needs a podSelector"),
        (
            json!({ "from": [{ "ipBlock": { "cidr": "10.0.0.3" } }] }),
            "is not a CIDR",
        ),
        (
            json!({ "from": [{ "ipBlock": { "cidr": "10.0.0.0/24", "except": ["10.1.0.0/24"] } }] }),
            "is not inside",
        ),
        (
            json!({ "from": [{ "namespaceSelector": { "matchExpressions": [{ "key": "a", "operator": "Is" }] } }] }),
            "operator",
        ),
        (json!({ "ports": [{ "port": "80" }] }), "without quotes"),
        (
            json!({ "ports": [{ "port": 80, "protocol": "tcp" }] }),
            "TCP, UDP or SCTP",
        ),
        (
            json!({ "ports": [{ "port": 80, "endPort": 79 }] }),
            "less than port",
        ),
        (
            json!({ "ports": [{ "port": 65616 }] }),
            "between 1 and 65535",
        ),
    ] {
        let (mut cluster, policy) = (cluster(), policy(json!({ "ingress": [rule] })));
        assert!(policy.problems()[0].contains(problem), "{policy:?}");
        cluster.policies.insert(name("x/p"), policy);
        assert!(!allows(&cluster, &rules(&cluster), ip(3), http(1)));
    }
}

fn http(host: u8) -> Endpoint {
    Endpoint {
        address: ip(host),
        protocol: Protocol::Tcp,
        port: 80,
    }
}

/// Namespace x admits the pods with `app: a` of every namespace.
fn admitting_a() -> Cluster {
    let peer = json!({ "namespaceSelector": {}, "podSelector": { "matchLabels": { "app": "a" } } });
    let mut cluster = cluster();
    cluster.policies.insert(
        name("x/p"),
        policy(json!({ "ingress": [{ "from": [peer] }] })),
    );
    cluster
}

#[test]
fn a_reused_address_does_not_inherit_the_access_of_its_previous_pod() {
    let admits = |cluster: &Cluster| rules(cluster).iter().all(|it| it.allows(ip(3), http(2)));
    assert!(admits(&admitting_a()));
    let changes: [fn(&mut Pod); 2] = [|pod| pod.finished = true, |pod| pod.terminating = true];
    for change in changes {
        let mut cluster = admitting_a();
        change(cluster.pods.get_mut(&name("y/a")).unwrap());
        let successor = Pod {
            addresses: vec![ip(3).into()],
            ..Pod::default()
        };
        cluster.pods.insert(name("w/new"), successor);
        assert!(!admits(&cluster));
    }
}

#[test]
fn an_attached_pod_has_its_rules_before_its_status_has_an_address() {
    let mut cluster = admitting_a();
    cluster
        .pods
        .get_mut(&name("x/b"))
        .unwrap()
        .addresses
        .clear();
    // The unknown pod has taken the address of an admitted one.
    let attached = [(ip(20), name("x/b")), (ip(3), name("y/unknown"))];
    let rules = compile(&cluster, NODES[0], &attached.into());
    assert!(rules.allows(ip(1), http(20)));
    assert!(!rules.allows(ip(4), http(20)));
    assert!(!rules.allows(ip(3), http(9)));
    assert!(!rules.allows(ip(9), http(3)));
}

#[test]
fn a_host_network_pod_counts_as_its_node() {
    let mut cluster = admitting_a();
    cluster.pods.get_mut(&name("x/a")).unwrap().host_network = true;
    cluster.policies.insert(
        name("y/p"),
        policy(json!({ "policyTypes": ["Ingress", "Egress"] })),
    );
    let between = |from: &str, to: &str| {
        let [from, to] = [from, to].map(|path| {
            let (name, pod) = cluster.pods.get_key_value(&name(path)).unwrap();
            Host::Pod(name, pod)
        });
        explain(&cluster, from, to, Protocol::Tcp, 80)
    };
    assert!(!between("x/a", "x/b").is_allowed());
    assert_eq!(between("x/a", "y/a").ingress, Decision::FromOwnNode);
    assert_eq!(between("x/b", "x/a").ingress, Decision::OutsidePodNetwork);
    assert!(!between("y/a", "x/a").is_allowed());
    assert!(!rules(&cluster)[1].pods.contains_key(&ip(1)));
}

#[test]
fn rules_grow_with_the_sum_of_pods_and_peers() {
    let mut cluster = admitting_a();
    let template = cluster.pods[&name("x/a")].clone();
    for index in 0..1000 {
        let address = Ipv4Addr::from_bits(0x0b00_0000 + 2 * index);
        let pod = Pod {
            addresses: vec![IpAddr::V4(address)],
            ..template.clone()
        };
        cluster.pods.insert(name(&format!("x/a-{index}")), pod);
    }
    cluster
        .policies
        .insert(name("x/same"), cluster.policies[&name("x/p")].clone());
    let rules = compile(&cluster, NODES[1], &BTreeMap::new());
    assert_eq!(rules.policies.values().flatten().count(), 2);
    assert_eq!(rules.address_sets.concat().len(), 1002);
}

struct Generator(fastrand::Rng);

impl Generator {
    fn pick<const N: usize>(&mut self, choices: [Value; N]) -> Value {
        self.0.choice(choices).unwrap()
    }

    fn list(&mut self, item: fn(&mut Self) -> Value) -> Value {
        (0..self.0.usize(..4)).map(|_| item(self)).collect()
    }

    fn selector(&mut self, key: &str, values: [&str; 2]) -> Value {
        let value = self.0.choice(values);
        let operator = self.0.choice(["In", "NotIn", "Exists", "DoesNotExist"]);
        self.pick([
            json!({}),
            json!({ "matchLabels": { key: value } }),
            json!({ "matchExpressions": [{ "key": key, "operator": operator, "values": [value] }] }),
        ])
    }

    fn peer(&mut self) -> Value {
        let (pods, namespaces) = (
            self.selector("app", ["a", "b"]),
            self.selector("team", ["x", "y"]),
        );
        let except = self.list(|it| json!(format!("10.0.0.{}/{}", it.0.u8(..8), it.0.u8(30..=32))));
        let cidr = self.0.choice(["0.0.0.0/0", "10.0.0.0/29"]);
        self.pick([
            json!({ "podSelector": pods }),
            json!({ "namespaceSelector": namespaces }),
            json!({ "namespaceSelector": namespaces, "podSelector": pods }),
            json!({ "ipBlock": { "cidr": cidr, "except": except } }),
        ])
    }

    fn port(&mut self) -> Value {
        let (protocol, port) = (self.0.choice(["TCP", "TCP", "UDP"]), self.0.u16(80..85));
        self.pick([
            json!({ "protocol": protocol }),
            json!({ "protocol": protocol, "port": "http" }),
            json!({ "protocol": protocol, "port": port }),
            json!({ "protocol": protocol, "port": port, "endPort": port + 2 }),
        ])
    }

    fn policy(&mut self) -> Policy {
        policy(json!({
            "podSelector": self.selector("app", ["a", "b"]),
            "policyTypes": self.pick([json!([]), json!(["Egress"]), json!(["Ingress", "Egress"])]),
            "ingress": self.list(|it| json!({ "from": it.list(Self::peer), "ports": it.list(Self::port) })),
            "egress": self.list(|it| json!({ "to": it.list(Self::peer), "ports": it.list(Self::port) })),
        }))
    }
}

fn assert_disjoint(rules: &NodeRules) {
    for set in &rules.address_sets {
        assert!(set.iter().all(|range| !range.is_empty()), "{set:?}");
        assert!(
            set.is_sorted_by(|a, b| a.end().to_bits() + 1 < b.start().to_bits()),
            "{set:?}"
        );
    }
    for rule in rules.policies.values().flatten() {
        if let Ports::Numbered(ranges) = &rule.ports {
            let ends_before =
                |a: &PortRange, b: &PortRange| (a.protocol, a.last) < (b.protocol, b.first);
            assert!(ranges.is_sorted_by(ends_before), "{ranges:?}");
        }
    }
}

#[test]
fn compiled_rules_equal_explanations_on_generated_policies() {
    let mut verdicts = [0; 2];
    for seed in 0..300 {
        let (mut generator, mut cluster) = (Generator(fastrand::Rng::with_seed(seed)), cluster());
        for path in ["x/p", "x/q", "y/p"] {
            cluster.policies.insert(name(path), generator.policy());
        }
        cluster.pods.get_mut(&name("y/b")).unwrap().finished = seed % 5 == 0;
        let rules = rules(&cluster);
        rules.iter().for_each(assert_disjoint);
        for _ in 0..150 {
            let random = &mut generator.0;
            let to = Endpoint {
                address: ip(random.u8(1..7)),
                protocol: random.choice([Protocol::Tcp, Protocol::Udp]).unwrap(),
                port: random.u16(79..87),
            };
            verdicts[usize::from(allows(&cluster, &rules, ip(random.u8(1..7)), to))] += 1;
        }
    }
    assert!(verdicts.iter().all(|count| *count > 5000), "{verdicts:?}");
}
