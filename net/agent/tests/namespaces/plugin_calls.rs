//! The CNI plugin on its own, without an agent.

use std::collections::BTreeSet;
use std::time::Instant;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixture::Namespace;
use crate::fixture::plugin::{Call, address_in, finish};

const VALID: &str = "cni.dev/valid-attachments";

fn network(subnet: &str) -> (Namespace, Value, TempDir) {
    let state = tempfile::tempdir().unwrap();
    let config = json!({
        "cniVersion": "1.1.0", "name": "pods", "type": "quorate-net",
        "subnet": subnet, "mtu": 1400, "networkPolicy": false, "stateDir": state.path(),
    });
    (Namespace::new(), config, state)
}

fn links(node: &Namespace) -> usize {
    node.sh("ip -o link show type veth").lines().count()
}

#[test]
fn add_connects_check_verifies_and_del_removes() {
    quorate_requirements::require!(NAMESPACES);
    let (node, config, _state) = network("198.18.1.0/24");
    let (server, client) = (Namespace::new(), Namespace::new());
    let call = Call::new(&config, "server", &server);
    let result = call.run(&node, "ADD").unwrap();
    let ips = json!([{ "address": "198.18.1.2/32", "gateway": "198.18.1.1", "interface": 1 }]);
    assert_eq!(
        (&result["cniVersion"], &result["ips"]),
        (&json!("1.1.0"), &ips)
    );
    assert_eq!(result["interfaces"][1]["sandbox"], server.path());
    let link = server.sh("ip link show eth0");
    assert!(
        link.contains("mtu 1400")
            && link.contains(result["interfaces"][1]["mac"].as_str().unwrap())
    );
    assert_eq!(call.run(&node, "ADD").unwrap_err()["code"], 4);

    let old_runtime = Call::new(&config, "client", &client).field("cniVersion", "0.3.1");
    assert_eq!(
        old_runtime.run(&node, "ADD").unwrap()["ips"][0]["version"],
        "4"
    );
    server.serve("server", 80);
    assert_eq!(client.get("198.18.1.2:80").client.to_string(), "198.18.1.3");

    let check = call.field("prevResult", result);
    assert_eq!(check.run(&node, "CHECK"), Ok(Value::Null));
    node.sh("ip route delete 198.18.1.2");
    assert_eq!(check.run(&node, "CHECK").unwrap_err()["code"], 100);

    for _ in 0..2 {
        assert_eq!(
            call.variable("CNI_NETNS", "").run(&node, "DEL"),
            Ok(Value::Null)
        );
    }
    assert_eq!((links(&node), links(&server)), (1, 0));
}

#[test]
fn bad_input_gets_the_error_of_the_specification() {
    quorate_requirements::require!(NAMESPACES);
    let (node, config, _state) = network("198.18.1.0/24");
    let pod = Namespace::new();
    let call = Call::new(&config, "c", &pod);
    let versions = call.run(&node, "VERSION").unwrap();
    assert_eq!(versions["supportedVersions"][4], "1.1.0");
    let with_agent = call.field("networkPolicy", true);
    let of_pod = with_agent.variable("CNI_ARGS", "K8S_POD_NAMESPACE=a;K8S_POD_NAME=b");
    let not_an_object = Call {
        config: json!([]),
        ..call.clone()
    };
    #[rustfmt::skip]
    let cases = [
        ("ADD", call.field("cniVersion", "2.0.0"), 1, "2.0.0"),
        ("GC", call.field("cniVersion", "1.0.0"), 1, "1.1.0"),
        ("ADD", call.field("ipam", json!({ "type": "dhcp" })), 2, "dhcp"),
        ("ADD", call.variable("CNI_NETNS", "/nowhere"), 3, "CNI_NETNS"),
        ("ADD", call.variable("CNI_NETNS", "/dev/null"), 4, "CNI_NETNS"),
        ("ADD", call.variable("CNI_NETNS", &node.path()), 4, "CNI_NETNS"),
        ("ADD", call.variable("CNI_CONTAINERID", "../c"), 4, "CNI_CONTAINERID"),
        ("ADD", call.variable("CNI_IFNAME", ""), 4, "CNI_IFNAME"),
        ("ADD", call.variable("CNI_IFNAME", "a-very-long-interface"), 4, "CNI_IFNAME"),
        ("ADD", with_agent.clone(), 4, "CNI_ARGS"),
        ("UP", call.clone(), 4, "CNI_COMMAND"),
        ("ADD", not_an_object, 6, "JSON"),
        ("ADD", call.field("subnet", "fd00::/64"), 7, "IPv6"),
        ("ADD", call.field("subnet", "198.18.1.0/31"), 7, "too small"),
        ("ADD", call.field("subnet", Value::Null), 7, "subnet"),
        ("ADD", call.field("mtu", "big"), 7, "mtu"),
        ("ADD", call.field("policyOnly", true), 7, "policyOnly"),
        ("CHECK", call.clone(), 7, "prevResult"),
        ("GC", call.clone(), 7, VALID),
        ("ADD", of_pod, 11, "agent"),
        ("STATUS", with_agent, 51, "agent"),
    ];
    for (command, call, code, cause) in cases {
        let error = call.run(&node, command).unwrap_err();
        let has_cause = error["msg"].as_str().unwrap().contains(cause);
        assert!(error["code"] == code && has_cause, "{cause}: {error}");
    }
    assert_eq!(links(&node), 0);
}

#[test]
fn a_full_range_is_reported_until_gc_frees_an_address() {
    quorate_requirements::require!(NAMESPACES);
    let (node, config, _state) = network("198.18.1.0/30");
    let pods = [Namespace::new(), Namespace::new()];
    let [first, second] = [0, 1].map(|it| Call::new(&config, &format!("c{it}"), &pods[it]));
    first.run(&node, "STATUS").unwrap();
    first.run(&node, "ADD").unwrap();
    let valid = json!([{ "containerID": "c0", "ifname": "eth0" }]);
    first.field(VALID, valid).run(&node, "GC").unwrap();
    let collect_all = first.field(VALID, json!([]));
    collect_all.field("name", "other").run(&node, "GC").unwrap();
    assert_eq!(second.run(&node, "ADD").unwrap_err()["code"], 11);
    assert_eq!(second.run(&node, "STATUS").unwrap_err()["code"], 50);

    collect_all.run(&node, "GC").unwrap();
    assert_eq!(links(&pods[0]), 0);
    second.run(&node, "ADD").unwrap();
}

#[test]
fn concurrent_and_killed_calls_neither_share_nor_leak_an_address() {
    quorate_requirements::require!(NAMESPACES);
    const ADDRESSES: usize = 29;
    let (node, config, _state) = network("198.18.1.0/27");
    let pods: Vec<Namespace> = (0..ADDRESSES).map(|_| Namespace::new()).collect();
    let call = |round: u8, pod: usize| Call::new(&config, &format!("c{round}-{pod}"), &pods[pod]);
    let collect_all = call(0, 0).field(VALID, json!([]));

    let started = Instant::now();
    call(0, 0).run(&node, "ADD").unwrap();
    let duration = started.elapsed();
    // The kills are spread over the duration of a call, to hit each of its steps.
    for command in ["ADD", "DEL"] {
        for pod in 1..ADDRESSES {
            let mut plugin = call(0, pod).start(&node, command);
            std::thread::sleep(duration * pod as u32 / ADDRESSES as u32);
            plugin.kill().unwrap();
            plugin.wait().unwrap();
        }
    }
    collect_all.run(&node, "GC").unwrap();
    assert_eq!(links(&node), 0);

    let plugins = Vec::from_iter((0..ADDRESSES).map(|pod| call(1, pod).start(&node, "ADD")));
    let addresses = (plugins.into_iter()).map(|plugin| address_in(&finish(plugin).unwrap()));
    assert_eq!(addresses.collect::<BTreeSet<_>>().len(), ADDRESSES);
}
