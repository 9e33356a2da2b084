//! New pods, restarts, outages, repair and removal.

use serde_json::{Value, json};

use crate::fixture::namespace::{assert_echoes, exchange};
use crate::fixture::plugin::{address_in, finish};
use crate::fixture::{Cluster, Mode, eventually, metadata};

/// Isolates every pod for ingress, except on port 8080.
fn only_8080() -> Value {
    json!({
        "metadata": metadata("only-8080"),
        "spec": { "podSelector": {}, "ingress": [{ "ports": [{ "port": 8080 }] }] },
    })
}

#[test]
fn a_restart_during_an_outage_drops_nothing_and_opens_nothing() {
    quorate_requirements::require!(NAMESPACES);
    let mut cluster = Cluster::start(Mode::Network);
    cluster.api.apply("networkpolicies", only_8080());
    let (server, client) = (cluster.server(0, "server"), cluster.server(0, "client"));
    let spec = json!({ "clusterIP": "198.19.0.10", "ports": [{ "name": "a", "port": 80 }] });
    cluster.set_service("web", spec);
    cluster.set_endpoints("web", &[&server]);
    eventually("it serves", || client.net.probe("198.19.0.10:80").is_ok());
    eventually("it is closed", || client.net.is_dropped(&server.at(8081)));
    let (connection, _) = client.net.connect("198.19.0.10:80");
    let assert_unchanged = || {
        assert_echoes(&connection);
        client.net.get("198.19.0.10:80");
        assert!(client.net.is_dropped(&server.at(8081)));
    };
    let table = cluster.nodes[0].net.sh("nft list table ip quorate | sort");

    cluster.nodes.iter_mut().for_each(|node| node.kill_agent());
    assert_unchanged();
    for resource in ["networkpolicies", "endpointslices"] {
        cluster.api.set_available(resource, false);
    }
    cluster.nodes[0].start_agent();
    eventually("it has retried", || cluster.api.refused_lists() >= 3);
    assert_unchanged();
    assert!(!cluster.nodes[0].run("status").status.success());
    for resource in ["networkpolicies", "endpointslices"] {
        cluster.api.set_available(resource, true);
    }
    cluster.nodes[0].wait_until_ready();
    assert_unchanged();
    let words = |table: &str| {
        let mut words: Vec<String> = table
            .split([' ', ',', '\n', '\t'])
            .map(Into::into)
            .collect();
        words.sort();
        words
    };
    let after = cluster.nodes[0].net.sh("nft list table ip quorate | sort");
    assert_eq!(words(&after), words(&table));
}

#[test]
fn add_waits_for_the_pod_and_for_policies_that_the_agent_has_missed() {
    quorate_requirements::require!(NAMESPACES);
    let mut cluster = Cluster::start(Mode::Network);
    cluster.nodes[1].kill_agent();
    let (node, client) = (&cluster.nodes[0], cluster.server(0, "client"));
    cluster.api.set_available("networkpolicies", false);
    eventually("the watch is lost", || cluster.api.refused_lists() > 0);
    cluster.api.apply("networkpolicies", only_8080());

    let pod = node.sandbox("default", "new");
    pod.net.serve("new", 8080);
    pod.net.serve("new", 8081);
    let mut add = pod.call.start(&node.net, "ADD");
    cluster.api.apply("pods", pod.object.clone());
    let refused = cluster.api.refused_lists();
    eventually("it has retried", || cluster.api.refused_lists() > refused);
    assert!(add.try_wait().unwrap().is_none());
    assert_eq!(pod.net.sh("ip link show type veth"), "");

    cluster.api.set_available("networkpolicies", true);
    let address = address_in(&finish(add).unwrap());
    assert!(client.net.is_dropped(&format!("{address}:8081")));
    client.net.get(&format!("{address}:8080"));
    // The kubelet's probes.
    node.net.get(&format!("{address}:8081"));
}

#[test]
fn a_reused_address_inherits_neither_rules_nor_flows() {
    quorate_requirements::require!(NAMESPACES);
    let mut cluster = Cluster::without_agents(Mode::Network);
    // It has room for one pod.
    (cluster.api).apply("nodes", cluster.nodes[0].object("198.18.1.0/30"));
    for node in &mut cluster.nodes {
        node.start_agent();
        node.wait_until_ready();
    }
    let closed = json!({ "podSelector": { "matchLabels": { "app": "new" } } });
    let policy = json!({ "metadata": metadata("closed"), "spec": closed });
    cluster.api.apply("networkpolicies", policy);
    let (old, client) = (cluster.server(0, "old"), cluster.server(1, "client"));
    let flow = client.net.udp(&old.at(8080));
    eventually("the old pod responds", || exchange(&flow).is_ok());

    // Its Pod still shows the address.
    old.call.run(&cluster.nodes[0].net, "DEL").unwrap();
    let new = cluster.server(0, "new");
    assert_eq!(new.address, old.address);
    assert!(exchange(&flow).is_err());
    assert!(client.net.is_dropped(&new.at(8080)));
    assert_eq!(cluster.nodes[0].net.get(&new.at(8080)).server, "new:8080");
}

#[test]
fn a_pod_cannot_send_from_another_address() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::Network);
    let (sender, other) = (cluster.server(0, "sender"), cluster.server(0, "other"));
    let receiver = cluster.pod(1, "default", "receiver");
    let socket = (receiver.net.run(|| std::net::UdpSocket::bind("0.0.0.0:53"))).unwrap();
    let timeout = std::time::Duration::from_secs(20);
    socket.set_read_timeout(Some(timeout)).unwrap();
    cluster.nodes[0]
        .net
        .sh("for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$file; done");
    (sender.net).sh(&format!("ip address add {}/32 dev eth0", other.address));
    for source in [other.address, sender.address] {
        let from = (sender.net.run(|| std::net::UdpSocket::bind((source, 0)))).unwrap();
        from.send_to(&[0], receiver.at(53)).unwrap();
    }
    assert_eq!(socket.recv_from(&mut [0]).unwrap().1.ip(), sender.address);
}

#[test]
fn foreign_changes_are_undone() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::Network);
    cluster.api.apply("networkpolicies", only_8080());
    let (server, client) = (cluster.server(0, "server"), cluster.server(1, "client"));
    eventually("it is closed", || client.net.is_dropped(&server.at(8081)));
    let script = "nft flush chain ip quorate forward-ingress; ip route flush proto 113";
    cluster.nodes[0].net.sh(script);
    eventually("the route is back", || {
        client.net.probe(&server.at(8080)).is_ok()
    });
    assert!(client.net.is_dropped(&server.at(8081)));
}

#[test]
fn uninstall_leaves_the_node_as_it_was() {
    quorate_requirements::require!(NAMESPACES);
    for mode in [Mode::Network, Mode::PolicyOnly] {
        let mut cluster = Cluster::without_agents(mode);
        let node = &mut cluster.nodes[0];
        let script = format!(
            "nft list ruleset; ip -4 route; ip -4 -o address; cd {}; find bin conf; ls -d stat* || true
             cat conf/* | tr -d ' \n'",
            node.path("").display()
        );
        let before = node.net.sh(&script);
        node.start_agent();
        node.wait_until_ready();
        assert!(node.path("bin/quorate-net").exists());
        let _pod = cluster.server(0, "pod");
        let node = &mut cluster.nodes[0];
        node.kill_agent();
        for _ in 0..2 {
            let output = node.run("uninstall");
            assert!(output.status.success(), "{output:?}");
        }
        assert_eq!(node.net.sh(&script), before);
    }
}

#[test]
fn a_dual_stack_cluster_is_refused() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::without_agents(Mode::Network);
    let mut object = cluster.nodes[1].object("198.18.2.0/24");
    object["spec"]["podCIDRs"] = json!(["198.18.2.0/24", "fd00:2::/64"]);
    cluster.api.apply("nodes", object);
    let output = cluster.nodes[0].run("agent");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && error.contains("the Node node2 uses IPv6"),
        "{error}"
    );
    assert_eq!(cluster.nodes[0].net.sh("nft list ruleset"), "");
}

#[test]
fn the_chained_plugin_refuses_what_it_cannot_enforce() {
    quorate_requirements::require!(NAMESPACES);
    let cluster = Cluster::start(Mode::PolicyOnly);
    let node = &cluster.nodes[0];
    let pod = node.sandbox("default", "pod");
    cluster.api.apply("pods", pod.object.clone());
    let result = node.connect_to_bridge(&pod.net);
    let add = |result: &Value| (pod.call.field("prevResult", result.clone())).run(&node.net, "ADD");
    let mut dual_stack = result.clone();
    (dual_stack["ips"].as_array_mut().unwrap()).push(json!({ "address": "fd00::2/64" }));
    assert_eq!(add(&dual_stack).unwrap_err()["code"], 7);
    assert_eq!(add(&result).unwrap()["ips"], result["ips"]);
    (node.net).sh("echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables");
    assert!(
        add(&result)
            .unwrap_err()
            .to_string()
            .contains("br_netfilter")
    );
}
