//! Tests of who may reach the members of every kind: `spec.networkPolicy`, and the names that open the peer and admin ports.
#![allow(clippy::unwrap_used)]

use jiff::Timestamp;
use quorate_plan::{Action, AnyDesired, AnyKind, Env, Observed, Platform, Stage, stateful_kinds};
use serde_json::{Value, json};

fn kind(name: &str) -> &'static dyn AnyKind {
    *stateful_kinds()
        .iter()
        .find(|kind| kind.names().kind == name)
        .unwrap()
}

fn desired(kind: &dyn AnyKind, spec: Value, status: Value) -> Box<dyn AnyDesired> {
    let env = Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:1".into(),
        is_ipv6: false,
        operator_namespace: Some("quorate-system".into()),
        platform: Platform::Kubernetes,
    };
    let resource = json!({
        "apiVersion": kind.names().api_version, "kind": kind.names().kind,
        "metadata": { "name": "demo", "namespace": "shop", "uid": "uid" }, "spec": spec, "status": status,
    });
    kind.validate(&resource, &env).unwrap()
}

fn built(desired: &dyn AnyDesired, object_kind: &str) -> Vec<Value> {
    let objects = desired.build(&Stage::default()).into_iter();
    objects
        .filter(|object| object.kind() == object_kind)
        .map(|object| json!(object))
        .collect()
}

fn policies(kind: &dyn AnyKind, spec: Value) -> Vec<Value> {
    built(&*desired(kind, spec, Value::Null), "NetworkPolicy")
}

/// The peers that a policy admits to a named port. `None` stands for all.
fn admitted(policy: &Value, port: &str) -> Option<Vec<Value>> {
    let mut peers = Vec::new();
    for rule in policy["spec"]["ingress"].as_array().unwrap() {
        if rule["ports"]
            .as_array()
            .is_none_or(|ports| ports.iter().any(|it| it["port"] == port))
        {
            peers.extend_from_slice(rule["from"].as_array().filter(|from| !from.is_empty())?);
        }
    }
    Some(peers)
}

fn allowed_peers(desired: &dyn AnyDesired) -> Value {
    let maps = built(desired, "ConfigMap");
    serde_json::from_str(maps[0]["data"]["allowed-peers.json"].as_str().unwrap()).unwrap()
}

#[test]
fn members_reach_the_trace_collector_and_workers_do_not() {
    let namespace = |name| json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } });
    for (endpoint, peer, port) in [
        ("http://otel:4318", namespace("shop"), 4318),
        ("https://otel.ops.svc/otlp", namespace("ops"), 443),
        (
            "http://[fd00::1]",
            json!({ "ipBlock": { "cidr": "fd00::1/128" } }),
            80,
        ),
    ] {
        let spec =
            json!({ "tracing": { "endpoint": endpoint }, "networkPolicy": { "egress": [] } });
        let rule = json!({ "to": [peer], "ports": [{ "port": port, "protocol": "TCP" }] });
        for kind in stateful_kinds() {
            let desired = desired(*kind, spec.clone(), Value::Null);
            let sets = built(&*desired, "StatefulSet");
            for (policy, set) in built(&*desired, "NetworkPolicy").iter().zip(sets) {
                let exports = set["metadata"]["name"] != "demo-job-worker";
                assert_eq!(policy["spec"]["egress"][2] == rule, exports, "{policy}");
                assert_eq!(set.to_string().contains("OTEL_"), exports, "{set}");
            }
        }
    }
}

#[test]
fn clients_narrow_every_port_and_the_operator_keeps_its_access() {
    let app = json!({ "podSelector": { "matchLabels": { "app": "web" } } });
    for &kind in stateful_kinds() {
        assert_eq!(
            policies(kind, json!({ "networkPolicy": {} })),
            policies(kind, json!({}))
        );
        let policy = &policies(kind, json!({ "networkPolicy": { "clients": [app] } }))[0];
        for (port, expected) in [
            ("client", true),
            ("health", true),
            ("peer", false),
            ("admin", false),
            ("bus", false),
        ] {
            assert_eq!(
                admitted(policy, port).unwrap().contains(&app),
                expected,
                "{port}"
            );
        }
        for policy in policies(kind, json!({ "networkPolicy": { "clients": [] } })) {
            let mut rules = policy["spec"]["ingress"].as_array().unwrap().iter();
            assert!(rules.all(|rule| rule["from"][0].is_object()), "{policy}");
            assert!(
                json!(admitted(&policy, "health"))
                    .to_string()
                    .contains("quorate-operator")
            );
        }
    }
}

#[test]
fn the_health_port_admits_monitoring_and_no_stranger() {
    let own = json!({ "podSelector": { "matchLabels": { "app": "scraper" } } });
    for &kind in stateful_kinds() {
        for (spec, has_default) in [(json!({}), true), (json!({ "monitoring": [own] }), false)] {
            for policy in policies(kind, json!({ "networkPolicy": spec })) {
                let peers = admitted(&policy, "health").expect("the port is closed");
                assert_eq!(peers.contains(&own), !has_default, "{policy}");
                let peers = json!(peers).to_string();
                assert!(peers.contains("quorate-operator"), "{policy}");
                assert_eq!(peers.contains("\"monitoring\""), has_default, "{policy}");
            }
        }
    }
}

#[test]
fn clients_apply_to_an_external_listener_but_not_to_remote_regions() {
    for (name, example, port, is_open) in [
        ("CommitLog", "listeners", "external", false),
        ("GeoStore", "joined", "bus", true),
    ] {
        let (_, yaml) = kind(name)
            .example()
            .golden
            .iter()
            .find(|it| it.0 == example)
            .unwrap();
        let mut spec = serde_saphyr::from_str::<Value>(yaml).unwrap()["spec"].take();
        spec["networkPolicy"] = json!({ "clients": [] });
        assert_eq!(
            admitted(&policies(kind(name), spec)[0], port).is_none(),
            is_open,
            "{name}"
        );
    }
}

#[test]
fn remote_peers_narrow_the_replication_port() {
    let remote = json!({ "ipBlock": { "cidr": "192.0.2.0/24" } });
    for peers in [vec![], vec![remote]] {
        let spec =
            json!({ "tls": { "secretName": "s" }, "memberService": {}, "remotePeers": peers });
        let mut admitted = admitted(&policies(kind("GeoStore"), spec)[0], "bus").unwrap();
        admitted.retain(|peer| peer["podSelector"].is_null());
        assert_eq!(admitted, peers);
    }
}

/// The egress rules of each policy after the two that every policy has.
fn added_egress(name: &str, mut spec: Value, status: Value) -> Vec<Vec<Value>> {
    spec["networkPolicy"] = json!({ "egress": [] });
    let policies = built(&*desired(kind(name), spec, status), "NetworkPolicy");
    let added = |policy: &Value| policy["spec"]["egress"].as_array().unwrap()[2..].to_vec();
    policies.iter().map(added).collect()
}

fn to_namespace(name: &str, port: u16) -> Value {
    let selector = json!({ "matchLabels": { "kubernetes.io/metadata.name": name } });
    json!({ "to": [{ "namespaceSelector": selector }], "ports": [{ "port": port, "protocol": "TCP" }] })
}

#[test]
fn members_reach_the_bucket_of_their_backups_and_workers_do_not() {
    let s3 = |endpoint| json!({ "bucket": "b", "endpoint": endpoint, "secretName": "s" });
    let backup = json!({ "s3": s3("http://s3.storage.svc:9000") });
    let rule = to_namespace("storage", 9000);
    for name in ["RaftCluster", "CommitLog", "GeoStore", "KvStore"] {
        let added = added_egress(name, json!({ "backup": backup }), Value::Null);
        assert!(added.iter().all(|rules| *rules == [rule.clone()]), "{name}");
    }
    let added = added_egress("JobQueue", json!({ "backup": backup }), Value::Null);
    assert_eq!(added, [vec![rule], vec![]]);

    let name = "20260101-0123abcd";
    let spec = json!({ "restoreFrom": { "name": name, "s3": s3("http://s3.old.svc") } });
    let added = |status| added_egress("RaftCluster", spec.clone(), status).concat();
    assert_eq!(added(Value::Null), [to_namespace("old", 80)]);
    assert!(added(json!({ "backup": { "restoredFrom": name } })).is_empty());
}

#[test]
fn members_reach_the_servers_that_the_spec_names() {
    let origins = json!({ "origins": [{ "prefix": "p:", "url": "http://catalog:8080/" }] });
    let endpoints = ["us-0.far.svc:7074", "us-1.example.com:7074"];
    let regions = json!({
        "storeId": "s", "tls": { "secretName": "s" }, "regions": [{ "name": "eu" }],
        "remoteRegions": [{ "name": "us", "endpoints": endpoints }],
    });
    let table = |name| {
        format!(
            "CREATE TABLE {name} (n INT) WITH ('connector' = 'kafka', 'topic' = '{name}', 'format' = 'json', \
             'properties.bootstrap.servers' = 'kafka.data.svc:9092');"
        )
    };
    let sql = format!(
        "{} {} INSERT INTO b SELECT n FROM a;",
        table("a"),
        table("b")
    );
    let oauth =
        json!({ "issuer": "i", "audience": "k", "jwksUrl": "https://keycloak.sso.svc:8443/certs" });
    let tokens = json!({
        "tls": { "secretName": "s" }, "auth": { "usersSecretName": "u", "superUsers": ["User:a"], "oauth": oauth },
    });
    for (name, spec, rule) in [
        ("CommitLog", tokens, to_namespace("sso", 8443)),
        ("Cache", origins, to_namespace("shop", 8080)),
        ("GeoStore", regions, to_namespace("far", 7074)),
        (
            "StreamProcessor",
            json!({ "sql": sql }),
            to_namespace("data", 9092),
        ),
    ] {
        assert_eq!(added_egress(name, spec, Value::Null), [[rule]], "{name}");
    }
}

#[test]
fn only_schedulers_reach_the_api_server_and_only_job_pods_reach_them() {
    let tenants = json!([{ "name": "a", "namespace": "batch" }]);
    let added = added_egress("JobQueue", json!({ "tenants": tenants }), Value::Null);
    let ports = [443, 6443].map(|port| json!({ "port": port, "protocol": "TCP" }));
    assert_eq!(added, [vec![json!({ "ports": ports })], vec![]]);

    let spec = json!({ "tenants": tenants, "networkPolicy": { "clients": [] } });
    let peers = admitted(&policies(kind("JobQueue"), spec)[0], "client").unwrap();
    assert!(json!(peers).to_string().contains("batch"));
    assert!(peers.iter().all(|peer| peer["podSelector"].is_object()));
}

#[test]
fn clients_apply_to_the_dynamodb_port() {
    let app = json!({ "podSelector": { "matchLabels": { "app": "web" } } });
    let peers = |spec| admitted(&policies(kind("KvStore"), spec)[0], "dynamodb");
    assert_eq!(peers(json!({})), None);
    let narrowed = peers(json!({ "networkPolicy": { "clients": [app] } }));
    assert!(narrowed.unwrap().contains(&app));
}

#[test]
fn a_stream_processor_reaches_the_brokers_and_the_registry_of_its_commit_log() {
    let spec = json!({ "commitLog": { "name": "events" }, "networkPolicy": { "egress": [] } });
    let rules = &policies(kind("StreamProcessor"), spec)[0]["spec"]["egress"];
    for (rule, port) in [(&rules[2], 9092), (&rules[3], 7070)] {
        assert_eq!(rule["ports"][0]["port"], port);
        assert!(rule["to"].to_string().contains("shop"), "{rule}");
    }
}

#[test]
fn egress_always_includes_members_and_dns() {
    let s3 = json!({ "ports": [{ "port": 443 }] });
    let dns =
        json!({ "ports": [{ "port": 53, "protocol": "UDP" }, { "port": 53, "protocol": "TCP" }] });
    for &kind in stateful_kinds() {
        let labels = json!({ "app.kubernetes.io/name": kind.kind_names().app, "app.kubernetes.io/instance": "demo" });
        let own = json!({ "to": [{ "podSelector": { "matchLabels": labels } }] });
        for policy in policies(kind, json!({ "networkPolicy": { "egress": [s3] } })) {
            assert_eq!(policy["spec"]["policyTypes"], json!(["Ingress", "Egress"]));
            assert_eq!(policy["spec"]["egress"], json!([own, dns, s3]));
        }
    }
}

#[test]
fn a_disabled_policy_is_deleted_unless_the_resource_is_paused() {
    for &kind in stateful_kinds() {
        let objects = desired(kind, json!({}), Value::Null)
            .build(&Stage::default())
            .into_iter();
        let observed = Observed {
            objects: objects
                .filter(|object| object.kind() == "NetworkPolicy")
                .collect(),
            ..Observed::default()
        };
        for (enabled, paused, expected) in [
            (false, false, observed.objects.len()),
            (false, true, 0),
            (true, false, 0),
        ] {
            let desired = desired(
                kind,
                json!({ "networkPolicy": { "enabled": enabled }, "paused": paused }),
                Value::Null,
            );
            assert_eq!(built(&*desired, "NetworkPolicy").is_empty(), !enabled);
            let actions = desired.decide(&observed, Timestamp::UNIX_EPOCH).actions;
            let deletions = actions
                .iter()
                .filter(|action| matches!(action, Action::DeleteObject { .. }));
            assert_eq!(deletions.count(), expected, "{}", kind.names().kind);
        }
    }
}

#[test]
fn access_settings_restart_no_pod() {
    for &kind in stateful_kinds() {
        let sets = |spec| built(&*desired(kind, spec, Value::Null), "StatefulSet");
        let changed = json!({ "tls": { "secretName": "s", "allowedPeers": ["a.test"] }, "networkPolicy": { "clients": [] } });
        assert_eq!(sets(json!({ "tls": { "secretName": "s" } })), sets(changed));
    }
}

#[test]
fn a_legacy_cluster_admits_its_untagged_names_and_no_alt_name() {
    let spec = json!({ "tls": { "certManager": { "issuerRef": { "name": "shared" } }, "altNames": ["shop.example.com"] } });
    let desired = desired(kind("RaftCluster"), spec, json!({ "legacyNames": true }));
    let names = [
        "*.demo-peers.shop.svc",
        "*.demo-peers.shop.svc.cluster.local",
        "demo-client.shop.svc",
        "demo-client.shop.svc.cluster.local",
    ];
    assert_eq!(allowed_peers(&*desired)["names"], json!(names));
}

#[test]
fn a_region_admits_the_other_regions_but_not_localhost() {
    let endpoints = [
        "ap-0.example.com:7074",
        "[2001:db8::1]:7074",
        "localhost:7000",
        "127.0.0.1:7001",
    ];
    let spec = json!({
        "storeId": "s", "tls": { "secretName": "s" }, "regions": [{ "name": "eu" }, { "name": "us" }],
        "remoteRegions": [{ "name": "ap", "endpoints": endpoints }],
    });
    let allowed = allowed_peers(&*desired(kind("GeoStore"), spec, Value::Null));
    assert_eq!(allowed["hosts"], json!(["2001:db8::1", "ap-0.example.com"]));
    assert!(
        allowed["names"]
            .as_array()
            .unwrap()
            .contains(&json!("*.demo-geo-us-peers.shop.svc"))
    );
}

#[test]
fn a_workload_identity_reaches_the_members_and_not_the_workers() {
    for cloud in ["aks", "eks", "gke"] {
        let root = env!("CARGO_MANIFEST_DIR");
        let path = format!("{root}/../../examples/workload-identity/{cloud}.yaml");
        let yaml = std::fs::read_to_string(path).unwrap();
        let spec = serde_saphyr::from_str::<Value>(&yaml).unwrap()["spec"].take();
        let mut blocks = spec["backup"].as_object().unwrap().iter();
        let (store, block) = blocks.find(|it| it.1.is_object()).unwrap();
        let annotations = &block["workloadIdentity"]["serviceAccountAnnotations"];
        let files = json!({ "files": { store: block } });
        for (name, spec) in [("RaftCluster", spec.clone()), ("JobQueue", files)] {
            let desired = desired(kind(name), spec, Value::Null);
            let sets = built(&*desired, "StatefulSet");
            for (account, set) in built(&*desired, "ServiceAccount").iter().zip(sets) {
                let is_member = set["metadata"]["name"] != "demo-job-worker";
                assert_eq!(
                    account["metadata"]["annotations"] == *annotations,
                    is_member
                );
                let pod = &set["spec"]["template"]["metadata"];
                let digest = &pod["annotations"]["quorate.dev/workload-identity"];
                assert_eq!(digest.is_string(), is_member, "{set}");
                let label = &pod["labels"]["azure.workload.identity/use"];
                assert_eq!(label == "true", is_member && cloud == "aks", "{set}");
                assert!(
                    !set.to_string().to_lowercase().contains("credentials"),
                    "{set}"
                );
            }
        }
    }
}

/// The first policy of a default resource, among these other policies and its own live one.
fn policy_among(kind: &dyn AnyKind, others: Option<&[Value]>, live: Option<&Value>) -> Value {
    let selector = |spec: &Value| {
        let policy = serde_json::from_value(json!({ "spec": spec })).unwrap();
        quorate_plan::isolating_selector(&policy)
    };
    let live = live.map(|it| serde_json::from_value(it.clone()).unwrap());
    let observed = Observed {
        isolating_selectors: others.map(|it| it.iter().filter_map(selector).collect()),
        objects: Vec::from_iter(live.map(quorate_plan::Object::NetworkPolicy)),
        ..Observed::default()
    };
    let objects =
        desired(kind, json!({}), Value::Null).build_observed(&Stage::default(), &observed);
    json!(objects.iter().find(|it| it.kind() == "NetworkPolicy"))
}

#[test]
fn a_policy_does_not_open_pods_that_another_isolates() {
    let deny = [json!({ "podSelector": {} })];
    let unrelated = [
        json!({ "podSelector": {}, "policyTypes": ["Egress"] }),
        json!({ "podSelector": { "matchLabels": { "app": "other" } } }),
    ];
    for kind in stateful_kinds() {
        let open = policy_among(*kind, Some(&unrelated), None);
        assert_eq!(admitted(&open, "client"), None, "{kind:?}");
        // The default-deny may come after the resource.
        for live in [None, Some(&open)] {
            let closed = policy_among(*kind, Some(&deny), live);
            let stated = &policies(*kind, json!({ "networkPolicy": { "clients": [] } }))[0];
            for port in ["client", "health", "admin", "peer", "bus"] {
                let peers = |policy| {
                    let peers = admitted(policy, port).expect("the port is closed");
                    std::collections::BTreeSet::from_iter(peers.iter().map(Value::to_string))
                };
                assert!(peers(&closed).is_subset(&peers(stated)), "{kind:?} {port}");
            }
            let health = json!(admitted(&closed, "health")).to_string();
            assert!(health.contains("quorate-operator"), "{kind:?}");
            assert_eq!(policy_among(*kind, None, Some(&closed)), closed);
            assert_eq!(policy_among(*kind, Some(&[]), Some(&closed)), open);
        }
    }
}

#[test]
fn a_policy_of_an_earlier_release_keeps_its_clients() {
    let deny = [json!({ "podSelector": {} })];
    for kind in stateful_kinds() {
        let earlier = &policies(*kind, json!({}))[0];
        assert_eq!(policy_among(*kind, Some(&deny), Some(earlier)), *earlier);
        // Without a default-deny at the upgrade, no client depends on overriding one.
        let upgraded = policy_among(*kind, Some(&[]), Some(earlier));
        let later = policy_among(*kind, Some(&deny), Some(&upgraded));
        assert!(admitted(&later, "client").is_some(), "{kind:?}");
    }
}
