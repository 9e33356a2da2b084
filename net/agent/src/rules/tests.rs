//! Tests of the computed rules. `tests/namespaces` checks what they do to packets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use quorate_net_policy::{Name, Pod};
use serde_json::{Value, json};

use super::frontends::{self, LocalNode, Target};
use super::objects::{Node, Service, Slice};
use super::table::{Change, Object};
use super::{Event, Mode, State, Update};
use crate::attachments::{Attachment, AttachmentId, PodRef};

fn node(number: u8) -> Node {
    Node {
        pod_cidrs: vec![format!("198.18.{number}.0/24").parse().unwrap()],
        addresses: vec![Ipv4Addr::new(198, 18, 255, number)],
        zone: Some(format!("z{number}")),
    }
}

fn service(spec: Value) -> Option<Service> {
    Service::of(&serde_json::from_value(json!({ "metadata": {}, "spec": spec })).unwrap())
}

fn slice(service: &str, endpoints: Value) -> Option<Slice> {
    let slice = json!({
        "metadata": { "labels": { "kubernetes.io/service-name": service } },
        "addressType": "IPv4", "ports": [{ "port": 8080 }], "endpoints": endpoints,
    });
    Slice::of(&serde_json::from_value(slice).unwrap())
}

fn name(name: &str) -> Name {
    Name::new("default", name)
}

fn computed(services: BTreeMap<Name, Service>, slices: BTreeMap<Name, Slice>) -> State {
    let mut state = State::new("node1", Mode::Network);
    let nodes = [("node1".into(), node(1)), ("node2".into(), node(2))];
    for event in [
        Event::Node(Update::Listed(nodes.into())),
        Event::Namespace(Update::Listed([("default".into(), [].into())].into())),
        Event::Pod(Update::Listed([].into())),
        Event::Policy(Update::Listed([].into())),
        Event::Service(Update::Listed(services)),
        Event::Slice(Update::Listed(slices)),
    ] {
        assert!(state.waiting_for().is_some());
        state.update(event);
    }
    assert_eq!(state.waiting_for(), None);
    state.compute().unwrap();
    state
}

fn texts(objects: Vec<&Object>) -> BTreeSet<String> {
    objects.iter().map(|it| format!("{it:?}")).collect()
}

#[test]
fn the_changes_always_add_up_to_the_rules_of_the_current_objects() {
    for seed in 0..20 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut services, mut slices) = (BTreeMap::new(), BTreeMap::new());
        let mut state = computed(services.clone(), slices.clone());
        let mut kernel = BTreeSet::new();
        for _ in 0..60 {
            let (number, exists) = (rng.u8(1..5), rng.u8(..4) > 0);
            let key = name(&format!("s{number}"));
            if rng.bool() {
                // Few external addresses, so that Services compete for them.
                let new = service(json!({
                    "clusterIP": format!("198.19.0.{number}"),
                    "externalIPs": [format!("198.19.0.{}", rng.u8(3..7))],
                    "ports": [{ "port": 80, "nodePort": 30_000 + u16::from(number) }],
                    "externalTrafficPolicy": rng.choice(["Cluster", "Local"]),
                    "sessionAffinity": rng.choice(["None", "ClientIP"]),
                }));
                let new = new.filter(|_| exists);
                services.remove(&key);
                services.extend(new.clone().map(|it| (key.clone(), it)));
                state.update(Event::Service(Update::Changed(key, new)));
            } else {
                let endpoints = (0..rng.u8(..4)).map(|_| {
                    let (node, host) = (rng.u8(1..3), rng.u8(2..5));
                    json!({ "addresses": [format!("198.18.{node}.{host}")], "nodeName": format!("node{node}") })
                });
                let endpoints = endpoints.collect();
                let new = slice(&format!("s{}", rng.u8(1..5)), endpoints).filter(|_| exists);
                slices.remove(&key);
                slices.extend(new.clone().map(|it| (key.clone(), it)));
                state.update(Event::Slice(Update::Changed(key, new)));
            }
            state.compute().unwrap();
            if rng.bool() {
                continue;
            }
            for removed in texts(state.table.changes(Change::Removed)) {
                assert!(kernel.remove(&removed), "seed {seed}: {removed}");
            }
            for added in texts(state.table.changes(Change::Added)) {
                assert!(kernel.insert(added), "seed {seed}");
            }
            state.table.forget_changes();
            let fresh = computed(services.clone(), slices.clone());
            assert_eq!(kernel, texts(fresh.table.objects()), "seed {seed}");
        }
    }
}

#[test]
fn replacing_an_endpoint_replaces_one_element() {
    let web = service(json!({ "clusterIP": "198.19.0.1", "ports": [{ "port": 80 }] })).unwrap();
    let at = |address: &str| slice("web", json!([{ "addresses": [address] }]));
    let slices = [(name("web-1"), at("198.18.2.2").unwrap())];
    let mut state = computed([(name("web"), web)].into(), slices.into());
    state.table.forget_changes();
    let update = Update::Changed(name("web-1"), at("198.18.2.3"));
    state.update(Event::Slice(update));
    state.compute().unwrap();
    for change in [Change::Added, Change::Removed] {
        let objects = state.table.changes(change);
        assert!(matches!(objects[..], [Object::Element(_)]), "{objects:?}");
    }
}

#[test]
fn endpoints_are_chosen_by_condition_hint_and_node() {
    let draining = json!({ "ready": false, "serving": true, "terminating": true });
    let stopped = json!({ "ready": false, "serving": false, "terminating": true });
    let starting = json!({ "ready": false, "serving": false });
    let is = |conditions: &Value| json!({ "conditions": conditions });
    let zone = |zone: &str| json!({ "hints": { "forZones": [{ "name": zone }] } });
    let host = |node: &str| json!({ "hints": { "forNodes": [{ "name": node }] } });
    let ready = || json!({});
    // The endpoints on node1 and node2, then node1's targets for the policies Cluster and Local.
    for (endpoints, expected) in [
        ([ready(), ready()], ["1 2", "1"]),
        ([is(&starting), ready()], ["2", "drop"]),
        ([is(&draining), ready()], ["2", "1"]),
        ([is(&draining), is(&draining)], ["1 2", "1"]),
        ([is(&stopped), is(&draining)], ["2", "drop"]),
        ([is(&stopped), is(&starting)], ["reject", "reject"]),
        ([zone("z2"), zone("z1")], ["2", "1"]),
        ([zone("z3"), zone("z2")], ["1 2", "1"]),
        ([zone("z1"), ready()], ["1 2", "1"]),
        ([host("node1"), host("node2")], ["1", "1"]),
    ] {
        let endpoints = (1..).zip(endpoints).map(|(number, mut endpoint)| {
            endpoint["addresses"] = json!([format!("198.18.{number}.2")]);
            endpoint["nodeName"] = json!(format!("node{number}"));
            endpoint
        });
        let slice = slice("web", endpoints.collect()).unwrap();
        let found = ["Cluster", "Local"].map(|policy| {
            let spec = json!({ "clusterIP": "198.19.0.1", "ports": [{ "port": 80 }], "internalTrafficPolicy": policy });
            let local = LocalNode { name: "node1", node: &node(1) };
            // The same slice twice, as while an endpoint moves between slices.
            let all = frontends::of_service(&name("web"), &service(spec).unwrap(), &[&slice, &slice], local);
            match &all[0].target {
                Target::Endpoints(list) => Vec::from_iter(list.iter().map(|it| it.ip().octets()[2].to_string())).join(" "),
                Target::Reject => "reject".into(),
                Target::Drop => "drop".into(),
            }
        });
        assert_eq!(found, expected, "{slice:?}");
    }
}

#[test]
fn a_condition_without_a_time_does_not_hide_a_service() {
    let object = json!({
        "metadata": {}, "spec": { "clusterIP": "198.19.0.1" },
        "status": { "conditions": [{ "type": "Checked", "lastTransitionTime": null }] },
    });
    assert!(Service::of(&serde_json::from_value(object).unwrap()).is_some());
}

#[test]
fn some_services_are_not_proxied() {
    assert_eq!(service(json!({ "clusterIP": "None" })), None);
    assert_eq!(service(json!({ "type": "ExternalName" })), None);
    let foreign = json!({
        "metadata": { "labels": { "service.kubernetes.io/service-proxy-name": "other" } },
        "spec": { "clusterIP": "198.19.0.1" },
    });
    assert_eq!(Service::of(&serde_json::from_value(foreign).unwrap()), None);
}

#[test]
fn an_attachment_is_not_taken_for_an_earlier_pod_of_the_same_name() {
    let mut state = computed([].into(), [].into());
    let address = Ipv4Addr::new(198, 18, 1, 2);
    let attachment = Attachment {
        id: AttachmentId {
            network: "pods".into(),
            container: "c".into(),
            interface: "eth0".into(),
        },
        pod: Some(PodRef {
            namespace: "default".into(),
            name: "db-0".into(),
            uid: Some("new".into()),
        }),
    };
    state.update(Event::Attachments([(address, attachment)].into()));
    for (uid, is_known) in [("old", false), ("new", true)] {
        let pod = Pod {
            uid: Some(uid.into()),
            ..Pod::default()
        };
        state.update(Event::Pod(Update::Changed(name("db-0"), Some(pod))));
        state.compute().unwrap();
        assert_eq!(state.knows_pod_at(address), is_known);
        let is_isolated =
            (texts(state.table.objects()).iter()).any(|it| it.contains("ingress-pod/"));
        assert_eq!(is_isolated, !is_known);
    }
}

#[test]
fn a_published_address_counts_until_the_kubelet_reports_one() {
    let conditions = json!([{ "type": "quorate.dev/AddressAssigned", "status": "True", "message": "198.18.2.5" }]);
    for (reported, last_octet) in [(None, 5), (Some("198.18.2.6"), 6)] {
        let status = json!({ "podIP": reported, "conditions": conditions });
        let pod = serde_json::from_value(json!({ "metadata": {}, "status": status })).unwrap();
        let expected = Ipv4Addr::new(198, 18, 2, last_octet);
        assert_eq!(super::objects::pod(&pod).addresses, [expected]);
    }
}
