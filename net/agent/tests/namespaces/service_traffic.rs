//! Services, routes between nodes, and masquerading.

use std::collections::BTreeSet;
use std::io::ErrorKind::ConnectionRefused;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::fixture::namespace::exchange;
use crate::fixture::{Cluster, Mode, Namespace, OUTSIDE, eventually, metadata};

const WEB: &str = "198.19.0.10:80";

fn web() -> Value {
    json!({
        "clusterIP": "198.19.0.10",
        "ports": [
            { "name": "a", "port": 80, "nodePort": 30080 },
            { "name": "b", "port": 81 },
            { "name": "u", "port": 80, "protocol": "UDP" },
        ],
    })
}

/// The servers that respond to 40 connections. One of two is missed once in 2^39 times.
fn servers(client: &Namespace, to: &str) -> Vec<String> {
    let servers: BTreeSet<String> = (0..40).map(|_| client.get(to).server).collect();
    servers.into_iter().collect()
}

#[track_caller]
fn eventually_reaches(client: &Namespace, to: &str, server: &str) {
    eventually(server, || client.probe(to).as_deref() == Ok(server));
}

#[test]
fn a_cluster_ip_serves_pods_and_nodes() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::Network);
    let [a, b] = [(0, "a"), (1, "b")].map(|(node, name)| cluster.server(node, name));
    let (client, node) = (cluster.server(0, "client"), &cluster.nodes[0]);
    assert_eq!(client.net.get(&b.at(8080)).client, client.address);
    assert!(client.net.sh("ip link show eth0").contains("mtu 1400"));
    cluster.outside.serve("outside", 80);
    let outside = format!("{OUTSIDE}:80");
    assert_eq!(client.net.get(&outside).client, node.address);

    cluster.set_service("web", web());
    for from in [&client.net, &node.net] {
        eventually("it refuses", || from.probe(WEB) == Err(ConnectionRefused));
    }
    assert_eq!(exchange(&client.net.udp(WEB)), Err(ConnectionRefused));

    cluster.set_endpoints("web", &[&a, &b]);
    eventually_reaches(&client.net, WEB, "b:8080");
    // From `a`, half of the connections return to itself.
    for from in [&client.net, &a.net, &node.net] {
        assert_eq!(servers(from, WEB), ["a:8080", "b:8080"]);
    }
    assert!((0..20).all(|_| client.net.get(WEB).client == client.address));
    assert_eq!(servers(&client.net, "198.19.0.10:81"), ["a:8081", "b:8081"]);
    assert_eq!(client.net.probe("198.19.0.10:82"), Err(ConnectionRefused));

    let mut local = web();
    local["internalTrafficPolicy"] = "Local".into();
    cluster.set_service("web", local);
    eventually("it is local", || servers(&client.net, WEB) == ["a:8080"]);
    cluster.set_endpoints("web", &[&b]);
    eventually("it drops", || client.net.is_dropped(WEB));
}

#[test]
fn external_addresses_follow_the_traffic_policy_and_source_ranges() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::Network);
    let (server, client) = (cluster.server(0, "server"), cluster.server(1, "client"));
    let (outside, [near, far]) = (&cluster.outside, &cluster.nodes);
    outside.sh(&format!("ip route add 198.19.1.0/24 via {}", far.address));
    let [at_near, at_far] = [near, far].map(|node| format!("{}:30080", node.address));
    let (external_ip, balancer) = ("198.19.1.1:80", "198.19.1.2:80");
    let mut service = json!({
        "metadata": metadata("web"), "spec": web(),
        "status": { "loadBalancer": { "ingress": [{ "ip": "198.19.1.2" }] } },
    });
    service["spec"]["externalIPs"] = json!(["198.19.1.1"]);
    cluster.api.apply("services", service.clone());
    cluster.set_endpoints("web", &[&server]);
    for to in [&*at_near, &*at_far, external_ip, balancer] {
        for from in [outside, &client.net, &server.net, &near.net, &far.net] {
            eventually_reaches(from, to, "server:8080");
        }
    }
    assert_eq!(outside.get(&at_far).client, far.address);

    service["spec"]["loadBalancerSourceRanges"] = json!([" 198.18.2.0/24 "]);
    cluster.api.apply("services", service.clone());
    eventually("the ranges apply", || outside.is_dropped(balancer));
    client.net.get(balancer);
    outside.get(external_ip);

    service["spec"]["externalTrafficPolicy"] = "Local".into();
    service["spec"]["healthCheckNodePort"] = 30081.into();
    cluster.api.apply("services", service.clone());
    eventually("the far node drops", || outside.is_dropped(&at_far));
    assert!(outside.is_dropped(external_ip));
    assert_eq!(outside.get(&at_near).client, OUTSIDE);
    // The policy does not apply to the far node's own clients.
    client.net.get(external_ip);
    far.net.get(&at_far);
    let health = |address| {
        let mut stream = outside.run(|| TcpStream::connect((address, 30081))).ok()?;
        stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        Some(response.split(' ').nth(1)?.to_owned())
    };
    for (node, status) in [(near, "200"), (far, "503")] {
        eventually(status, || health(node.address).as_deref() == Some(status));
    }
    cluster.api.delete("services", service);
    eventually("the check ends", || health(near.address).is_none());
    assert_eq!(outside.probe(&at_near), Err(ConnectionRefused));
}

#[test]
fn affinity_survives_a_restart_and_ends_with_its_endpoint_or_timeout() {
    quorate_requirements::require!(NAMESPACES);
    let mut cluster = Cluster::start(Mode::Network);
    let pods = [(0, "a"), (1, "b")].map(|(node, name)| cluster.server(node, name));
    let client = cluster.server(0, "client").net;
    let mut spec = web();
    spec["sessionAffinity"] = "ClientIP".into();
    cluster.set_service("web", spec.clone());
    cluster.set_endpoints("web", &[&pods[0], &pods[1]]);
    eventually("it serves", || client.probe(WEB).is_ok());
    let [chosen] = servers(&client, WEB).try_into().unwrap();
    let node_port = format!("{}:30080", cluster.nodes[0].address);
    assert_eq!(servers(&client, &node_port), [&*chosen]);

    cluster.nodes[0].kill_agent();
    cluster.nodes[0].start_agent();
    cluster.nodes[0].wait_until_ready();
    let table = cluster.nodes[0].net.sh("nft list table ip quorate");
    assert!(table.contains("198.18.1.3 timeout 3h"), "{table}");

    let (other, name) = if chosen == "a:8080" {
        (&pods[1], "b:8080")
    } else {
        (&pods[0], "a:8080")
    };
    cluster.set_endpoints("web", &[other]);
    eventually_reaches(&client, WEB, name);

    spec["sessionAffinityConfig"] = json!({ "clientIP": { "timeoutSeconds": 1 } });
    cluster.set_service("web", spec);
    cluster.set_endpoints("web", &[&pods[0], &pods[1]]);
    // Each connection renews the affinity, so the client pauses between rounds. It draws again on
    // both ports.
    let second_port = client.get("198.19.0.10:81").server;
    eventually("the affinity expires", || {
        std::thread::sleep(Duration::from_millis(1100));
        client.get(WEB).server != name || client.get("198.19.0.10:81").server != second_port
    });
}

#[test]
fn a_udp_flow_follows_its_service() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::Network);
    let [a, b] = [(0, "a"), (1, "b")].map(|(node, name)| cluster.server(node, name));
    let client = cluster.server(0, "client");
    let socket = client.net.udp(WEB);
    let reaches = |server: &str| {
        eventually(server, || exchange(&socket).as_deref() == Ok(server));
    };
    // This creates an entry without DNAT.
    assert!(exchange(&socket).is_err());
    cluster.set_service("web", web());
    cluster.set_endpoints("web", &[&a]);
    reaches("a:8080");
    cluster.set_endpoints("web", &[&b]);
    reaches("b:8080");
    cluster.set_endpoints("web", &[]);
    eventually("it refuses", || exchange(&socket) == Err(ConnectionRefused));
}

#[test]
fn thousands_of_services_fit_in_one_transaction() {
    quorate_requirements::require!(NAMESPACES);
    let mut cluster = Cluster::without_agents(Mode::Network);
    for number in 0..2500 {
        let address = format!("198.19.{}.{}", number / 250, number % 250 + 1);
        let spec = json!({ "clusterIP": address, "ports": [{ "name": "a", "port": 80 }, { "name": "b", "port": 81 }] });
        cluster.set_service(&format!("s{number}"), spec);
    }
    cluster.nodes[0].start_agent();
    cluster.nodes[0].wait_until_ready();
    let server = cluster.server(0, "server");
    cluster.set_endpoints("s2499", &[&server]);
    eventually_reaches(&cluster.nodes[0].net, "198.19.9.250:81", "server:8081");
}
