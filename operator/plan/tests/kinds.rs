//! The operator's conformance tests for every custom resource kind, including the test-only ones. A new kind supplies a
//! `testing::Example`, and generates its golden files with `INSTA_UPDATE=always cargo test -p quorate-plan --test kinds`.
//! `lab/sim/src/operator` tests its reconciles.
#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_plan::testing::all;
use quorate_plan::{
    AnyDesired, AnyKind, Env, Invalid, Object, Observed, Platform, PoolStage, Rejected, Stage,
    admin_address, health_address, stateful_kinds,
};
use serde_json::{Value, json};

const UID: &str = "11111111-2222-3333-4444-555555555555";

/// As long as the rule on names allows.
const LONGEST: &str = "abcdefghijklmnopqrstuvwxyz-0123456789-ab";

fn env(kind: &dyn AnyKind) -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: format!("quorate.dev/{}:0.1.0", kind.kind_names().app),
        is_ipv6: false,
        operator_namespace: Some("quorate-system".into()),
        platform: Platform::Kubernetes,
    }
}

fn resource(kind: &dyn AnyKind, name: &str, spec: Value) -> Value {
    let names = kind.names();
    json!({
        "apiVersion": names.api_version, "kind": names.kind,
        "metadata": { "name": name, "namespace": "default", "uid": UID, "generation": 7 }, "spec": spec,
    })
}

fn desired(kind: &dyn AnyKind, name: &str) -> Box<dyn AnyDesired> {
    let valid = kind.validate(&resource(kind, name, json!({})), &env(kind));
    valid.unwrap_or_else(|rejected| panic!("the smallest {}: {rejected}", kind.names().kind))
}

fn objects(kind: &dyn AnyKind, name: &str) -> Vec<Object> {
    let built = desired(kind, name).build(&Stage::default());
    built.into_iter().collect()
}

/// The objects built from the smallest resource and from the kind's examples, by golden file name.
fn examples(kind: &dyn AnyKind) -> Vec<(String, Vec<Object>)> {
    let singular = &kind.names().singular;
    let examples = kind.example().golden.iter().map(|(name, yaml)| {
        let mut resource: Value = serde_saphyr::from_str(yaml).unwrap();
        resource["metadata"]["uid"] = json!(UID);
        let desired = kind.validate(&resource, &env(kind)).unwrap();
        let built = desired.build(&Stage::default()).into_iter().collect();
        (format!("{singular}-{name}"), built)
    });
    let smallest = (singular.clone(), objects(kind, "demo"));
    [smallest].into_iter().chain(examples).collect()
}

fn stage(kind: &dyn AnyKind) -> Stage {
    let decision = desired(kind, "demo").decide(&Observed::default(), Timestamp::UNIX_EPOCH);
    decision.stage.unwrap()
}

fn errors_of(kind: &dyn AnyKind, name: &str, spec: Value) -> Vec<Invalid> {
    match kind.validate(&resource(kind, name, spec), &env(kind)) {
        Ok(_) => Vec::new(),
        Err(Rejected::Invalid(errors)) => errors,
        Err(Rejected::Schema(message)) => panic!("{message}"),
    }
}

/// The labels at a JSON pointer in an object.
fn labels(object: &Object, pointer: &str) -> Option<BTreeMap<String, String>> {
    let json = serde_json::to_value(object).unwrap();
    let found = json.pointer(pointer)?;
    serde_json::from_value(found.clone()).unwrap()
}

/// What an object selects pods by.
fn selector(object: &Object) -> Option<BTreeMap<String, String>> {
    labels(
        object,
        match object {
            Object::StatefulSet(_) | Object::PodDisruptionBudget(_) => "/spec/selector/matchLabels",
            Object::NetworkPolicy(_) => "/spec/podSelector/matchLabels",
            Object::Service(_) => "/spec/selector",
            Object::ServiceAccount(_)
            | Object::ConfigMap(_)
            | Object::PrometheusRule(_)
            | Object::Unstructured(_) => {
                return None;
            }
        },
    )
}

fn pod_labels(object: &Object) -> Option<BTreeMap<String, String>> {
    labels(object, "/spec/template/metadata/labels")
}

/// Whether anything of `these` selects a pod of `those`.
fn reaches(these: &[Object], those: &[Object]) -> bool {
    let pods: Vec<_> = those.iter().filter_map(pod_labels).collect();
    let mut selectors = these.iter().filter_map(selector);
    selectors.any(|selector| {
        let selects = |pod: &BTreeMap<_, _>| {
            selector
                .iter()
                .all(|(key, value)| pod.get(key) == Some(value))
        };
        pods.iter().any(selects)
    })
}

fn full_names(objects: &[Object]) -> BTreeSet<(&'static str, String)> {
    let named = objects
        .iter()
        .map(|object| (object.kind(), object.name().to_owned()));
    named.collect()
}

/// Resource names are arbitrary, so `a-duo` of a kind tagged `ctl` must not collide with a Duo named `a`.
#[test]
fn tags_are_short_and_keep_stateful_set_names_distinct() {
    for kind in all() {
        let tag = kind.kind_names().tag;
        assert!((1..=3).contains(&tag.len()), "{tag}");
    }
    let ends: Vec<_> = all().flat_map(|kind| kind.set_names("")).collect();
    for (at, one) in ends.iter().enumerate() {
        for other in ends.iter().skip(at + 1) {
            let is_one = one.ends_with(other) || other.ends_with(one);
            assert!(!is_one, "NAME{one} can be another's NAME{other}");
        }
    }
}

#[test]
fn members_listen_where_their_kind_says() {
    for kind in all() {
        let ports = kind.kind_names().ports.iter();
        let reported: BTreeSet<_> = ports
            .map(|port| (port.name.to_owned(), port.number))
            .collect();
        // A mode may need fewer than another.
        let objects = examples(kind).into_iter().flat_map(|(_, built)| built);
        let templates = objects.filter_map(|object| match object {
            Object::StatefulSet(set) => set.spec?.template.spec,
            _ => None,
        });
        let containers = templates.flat_map(|pod| pod.containers);
        let ports = containers.flat_map(|container| container.ports.unwrap_or_default());
        let built = ports.map(|port| (port.name.unwrap(), port.container_port));
        assert_eq!(built.collect::<BTreeSet<_>>(), reported);
    }
}

/// The declared protocol of each port, by the name of its Service.
fn app_protocols(kind: &dyn AnyKind, spec: Value) -> BTreeMap<String, BTreeMap<u64, Value>> {
    let desired = kind.validate(&resource(kind, "demo", spec), &env(kind));
    let objects = desired.unwrap().build(&Stage::default()).into_iter();
    let protocols = |service: &Object| {
        let ports = json!(service)["spec"]["ports"].take();
        let ports = ports.as_array().unwrap().iter();
        let ports = ports.map(|it| (it["port"].as_u64().unwrap(), it["appProtocol"].clone()));
        ports.collect()
    };
    objects
        .filter(|object| object.kind() == "Service")
        .map(|service| (service.name().to_owned(), protocols(&service)))
        .collect()
}

#[test]
fn services_declare_their_protocols_and_headless_ones_list_the_client_ports() {
    let plaintext = json!({ "tls": { "clients": "Plaintext" } });
    for (name, port, declared) in [
        ("RateLimiter", 8081, "grpc"),
        ("RaftCluster", 7070, "http"),
        ("GeoStore", 8082, "grpc"),
        ("Cache", 6379, "tcp"),
        ("Cache", 7070, "http"),
        ("CommitLog", 9092, "tcp"),
        ("CommitLog", 7070, "http"),
        ("KvStore", 8000, "http"),
    ] {
        let kind = all().find(|it| it.names().kind == name);
        let kind = kind.unwrap();
        // A mesh must not parse TLS as HTTP.
        for (spec, expected) in [(plaintext.clone(), declared), (json!({}), "tcp")] {
            let services = app_protocols(kind, spec);
            assert!(services.keys().any(|it| it.ends_with("-peers")), "{name}");
            for (service, ports) in services {
                assert_eq!(ports[&port], expected, "{service}:{port}");
                assert!(ports.values().all(Value::is_string), "{service}");
            }
        }
    }
}

/// The pod spec of the first pool.
fn pod_spec(kind: &dyn AnyKind, platform: Platform, spec: Value) -> Value {
    let env = Env {
        platform,
        ..env(kind)
    };
    let desired = kind.validate(&resource(kind, "demo", spec), &env).unwrap();
    let mut objects = desired.build(&Stage::default()).into_iter();
    let set = objects.find(|object| matches!(object, Object::StatefulSet(_)));
    json!(set)["spec"]["template"]["spec"].take()
}

#[test]
fn members_listen_on_loopback_unless_pods_share_a_machine() {
    let bind_all = json!({ "name": "QUORATE_BIND_ALL", "value": "true" });
    for kind in stateful_kinds() {
        for (platform, expected) in [(Platform::Kubernetes, true), (Platform::Local, false)] {
            let pod = pod_spec(*kind, platform, json!({}));
            let variables = pod["containers"][0]["env"].as_array().unwrap();
            assert_eq!(variables.contains(&bind_all), expected, "{platform:?}");
        }
    }
}

#[test]
fn the_pre_stop_sleep_extends_the_grace_period_and_yields_to_an_override() {
    for kind in stateful_kinds() {
        let spec = json!({ "pods": { "terminationGracePeriodSeconds": 1 } });
        let pod = pod_spec(*kind, Platform::Kubernetes, spec);
        let sleep = json!({ "preStop": { "sleep": { "seconds": 3 } } });
        assert_eq!(pod["containers"][0]["lifecycle"], sleep);
        assert_eq!(pod["terminationGracePeriodSeconds"], 4);

        let own = json!({ "preStop": { "exec": { "command": ["drain"] } } });
        let containers = json!([{ "name": "member", "lifecycle": own }]);
        let spec = json!({ "podOverrides": { "spec": { "containers": containers } } });
        let pod = pod_spec(*kind, Platform::Kubernetes, spec);
        assert_eq!(pod["containers"][0]["lifecycle"], own);
        assert_eq!(pod["terminationGracePeriodSeconds"], 30);
    }
}

#[test]
fn required_spread_is_required_anti_affinity_beside_the_terms_of_an_override() {
    const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
    for kind in stateful_kinds() {
        let own = json!({ "topologyKey": "rack" });
        let affinity = json!({ "podAntiAffinity": { REQUIRED: [own] } });
        let spec = json!({
            "pods": { "spread": "Required" }, "podOverrides": { "spec": { "affinity": affinity } },
        });
        let pod = pod_spec(*kind, Platform::Kubernetes, spec);
        let selector = &pod["topologySpreadConstraints"][0]["labelSelector"];
        let ours = json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": selector });
        assert_eq!(
            pod["affinity"]["podAntiAffinity"][REQUIRED],
            json!([own, ours])
        );
    }
}

#[test]
fn openshift_assigns_the_user_and_group_ids() {
    for kind in stateful_kinds() {
        let security = |platform| pod_spec(*kind, platform, json!({}))["securityContext"].take();
        let (fixed, assigned) = (
            security(Platform::Kubernetes),
            security(Platform::OpenShift),
        );
        for field in ["runAsUser", "runAsGroup", "fsGroup"] {
            assert_eq!(fixed[field], 65532);
            assert_eq!(assigned[field], Value::Null);
        }
        assert_eq!(assigned["runAsNonRoot"], true);
    }
}

#[test]
fn ports_are_those_of_the_member_when_a_sidecar_comes_first() {
    let container = |name: &str, health: i32, admin: i32| {
        let port = |name: &str, number: i32| json!({ "name": name, "containerPort": number });
        json!({ "name": name, "ports": [port("health", health), port("admin", admin)] })
    };
    let containers = [
        container("proxy", 15021, 15000),
        container("member", 7073, 7072),
    ];
    let pod = json!({
        "metadata": { "namespace": "n" },
        "spec": { "hostname": "a-0", "subdomain": "a-peers", "containers": containers },
        "status": { "podIP": "fd00::1" },
    });
    let pod = serde_json::from_value(pod).unwrap();
    assert_eq!(health_address(&pod).unwrap().to_string(), "[fd00::1]:7073");
    assert_eq!(
        admin_address(&pod, "d").unwrap(),
        "a-0.a-peers.n.svc.d:7072"
    );
}

/// The longest suffix is that of a revision, in a label of 63 characters.
#[test]
fn the_longest_name_leaves_room_for_every_suffix() {
    for kind in all() {
        assert_eq!(LONGEST.len(), 40);
        for set in kind.set_names(LONGEST) {
            assert!(set.len() <= 52, "{set}");
        }
        for object in objects(kind, LONGEST) {
            assert!(object.name().len() <= 63, "{}", object.name());
        }
        let longer = errors_of(kind, &format!("{LONGEST}c"), json!({}));
        assert_eq!(longer[0].field, "metadata.name", "{longer:?}");
    }
}

#[test]
fn two_kinds_share_no_object_and_no_pod_under_one_name() {
    for one in all() {
        for other in all().filter(|other| other.names() != one.names()) {
            let (these, those) = (objects(one, "demo"), objects(other, "demo"));
            let shared = full_names(&these).intersection(&full_names(&those)).count();
            assert_eq!(shared, 0, "{:?}", one.names());
            assert!(!reaches(&these, &those), "{:?}", one.names());
        }
    }
}

#[test]
fn each_pool_has_objects_and_pods_of_its_own() {
    for kind in all() {
        let objects = objects(kind, "demo");
        assert_eq!(full_names(&objects).len(), objects.len());
        let sets: Vec<_> = objects
            .into_iter()
            .filter(|o| pod_labels(o).is_some())
            .collect();
        let mut names: Vec<_> = sets.iter().map(Object::name).collect();
        names.sort_unstable();
        let mut expected = kind.set_names("demo");
        expected.sort_unstable();
        assert_eq!(names, expected);
        for (at, one) in sets.chunks(1).enumerate() {
            for (beside, other) in sets.chunks(1).enumerate() {
                assert_eq!(reaches(one, other), at == beside, "{names:?}");
            }
        }
    }
}

#[test]
fn resources_are_built_as_their_golden_files_say() {
    for kind in all() {
        for (name, built) in examples(kind) {
            golden(&name, &built);
        }
    }
}

fn golden(name: &str, objects: &[Object]) {
    let documents = objects
        .iter()
        .map(|object| serde_saphyr::to_string(object).unwrap());
    let documents: Vec<_> = documents.collect();
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("golden");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, documents.join("---\n")));
}

#[test]
fn the_smallest_resource_is_valid_and_may_stay_as_it_is() {
    for kind in all() {
        assert_eq!(errors_of(kind, "demo", json!({})), []);
        let same = resource(kind, "demo", json!({}));
        assert_eq!(kind.validate_update(&same, &same), Ok(()));
    }
}

/// `examples/KIND.yaml` asks for nothing, and has every default commented out.
#[test]
fn the_example_says_what_the_defaults_are() {
    for kind in stateful_kinds() {
        let file = format!("../../examples/{}.yaml", kind.kind_names().app);
        let text = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"));
        // The resources that it needs come first.
        let read =
            |yaml: &str| -> Value { serde_saphyr::from_multiple(yaml).unwrap().pop().unwrap() };
        let mut example = read(&text);
        example["metadata"]["uid"] = json!(UID);
        assert_eq!(example["metadata"]["name"], "demo");
        assert!(kind.validate(&example, &env(*kind)).is_ok(), "{file}");
        let mut defaults = (kind.example().defaults)();
        // A job has no default. An example enables its optional listener, and strict modes.
        for field in ["sql", "commitLog", "etcd", "dynamodb"] {
            if let Some(value) = example["spec"].get(field) {
                defaults[field] = value.clone();
            }
        }
        // The default pools follow the tenants, and offer more than a small node lets them request.
        if let Some(pools) = example["spec"].get("workerPools") {
            defaults["workerPools"] = pools.clone();
        }
        let own = example["spec"].as_object().into_iter().flatten();
        own.for_each(|(field, value)| assert_eq!(defaults[field], *value, "{file}: {field}"));
        // A '#' right before a letter comments a field out; prose has a space there.
        let uncommented = text.lines().map(|line| match line.split_once('#') {
            Some((indent, field))
                if indent.trim().is_empty()
                    && field
                        .trim_start_matches("  ")
                        .starts_with(|c: char| c.is_ascii_lowercase()) =>
            {
                format!("{indent}{field}\n")
            }
            _ => format!("{line}\n"),
        });
        let whole = read(&uncommented.collect::<String>());
        assert_eq!(whole["spec"], defaults, "{file} leaves a default out");
    }
}

#[test]
fn what_is_built_depends_on_the_resource_alone() {
    for kind in all() {
        assert_eq!(objects(kind, "demo"), objects(kind, "demo"));
    }
}

#[test]
fn the_stage_does_not_change_the_pod_template() {
    for kind in all() {
        let desired = desired(kind, "demo");
        let templates = |change: &dyn Fn(&mut PoolStage)| {
            let mut stage = stage(kind);
            stage.pools.values_mut().for_each(change);
            let sets = desired.build(&stage).into_iter();
            let templates = sets.filter_map(|object| match object {
                Object::StatefulSet(set) => Some(set.spec.unwrap().template),
                _ => None,
            });
            templates.collect::<Vec<_>>()
        };
        let before = templates(&|_| {});
        assert!(!before.is_empty());
        assert_eq!(templates(&|pool| pool.replicas += 2), before);
        assert_eq!(templates(&|pool| pool.partition += 1), before);
    }
}

#[test]
fn a_new_resource_requests_pods_and_is_not_ready() {
    for kind in all() {
        let sizes = kind.example().pools.iter();
        let max: Vec<_> = sizes.map(|pool| *pool.members.last().unwrap()).collect();
        let resource = resource(kind, "demo", kind.example().sized(&max));
        let desired = kind.validate(&resource, &env(kind)).unwrap();
        let decision = desired.decide(&Observed::default(), Timestamp::UNIX_EPOCH);
        let pools = decision.stage.unwrap().pools;
        let found = pools.values().map(|pool| (pool.replicas, pool.partition));
        // A stage is sorted by pool name.
        let wanted: BTreeMap<_, _> = kind.set_names("demo").into_iter().zip(max).collect();
        let wanted = wanted.into_values().map(|max| (max, 0));
        assert_eq!(found.collect::<Vec<_>>(), wanted.collect::<Vec<_>>());
        assert_eq!(decision.actions, []);
        assert_eq!(
            condition(&decision.status.json(), "Ready")["status"],
            "False"
        );
    }
}

#[test]
fn an_invalid_resource_reports_why() {
    for kind in all() {
        let error = Invalid {
            field: "spec.members".into(),
            message: "must be others".into(),
        };
        let reported = kind.invalid_status(
            &resource(kind, "demo", json!({})),
            &[error],
            &Observed::default(),
            Timestamp::UNIX_EPOCH,
        );
        let (mut status, health) = reported.unwrap();
        health.write(&mut status.common().conditions);
        let status = status.json();
        assert_eq!(status["observedGeneration"], 7);
        let degraded = condition(&status, "Degraded");
        assert_eq!(degraded["reason"], "InvalidSpec");
        assert_eq!(degraded["message"], "spec.members: must be others");
        assert_eq!(condition(&status, "Stalled")["status"], "True");
        let corrected = first_status(kind, status);
        assert!(!corrected.to_string().contains("Stalled"), "{corrected}");
    }
}

#[test]
fn the_default_status_describes_no_generation_and_counts_as_none() {
    for kind in all() {
        let version = json!(kind.crd().spec.versions[0]);
        let default = &version["schema"]["openAPIV3Schema"]["properties"]["status"]["default"];
        assert_eq!(default["observedGeneration"], -1);
        assert_eq!(
            first_status(kind, default.clone()),
            first_status(kind, Value::Null)
        );
    }
}

/// The status that replaces `stored` while the resource has no objects.
fn first_status(kind: &dyn AnyKind, stored: Value) -> Value {
    let mut resource = resource(kind, "demo", json!({}));
    resource["status"] = stored;
    let desired = kind.validate(&resource, &env(kind)).unwrap();
    let decision = desired.decide(&Observed::default(), Timestamp::UNIX_EPOCH);
    decision.status.json()
}

fn condition(status: &Value, type_: &str) -> Value {
    let conditions = status["conditions"].as_array().unwrap();
    let found = conditions.iter().find(|reported| reported["type"] == type_);
    found.unwrap().clone()
}

#[test]
fn the_cluster_domain_reaches_every_object() {
    for kind in stateful_kinds() {
        let env = Env {
            cluster_domain: "corp.example".into(),
            ..env(*kind)
        };
        let mut all = String::new();
        for (_, yaml) in kind.example().golden {
            let mut resource: Value = serde_saphyr::from_str(yaml).unwrap();
            resource["metadata"]["uid"] = json!(UID);
            let desired = kind.validate(&resource, &env).unwrap();
            for object in desired.build(&Stage::default()) {
                all += &serde_json::to_string(&object).unwrap();
            }
        }
        assert!(all.contains(".svc.corp.example"), "{}", kind.names().kind);
        assert!(!all.contains("cluster.local"), "{}", kind.names().kind);
    }
}

#[test]
fn rules_get_the_configured_labels_and_runbook_links() {
    use quorate_plan::slo::{Rule, RuleOptions, RulesFormat};

    let options = RuleOptions {
        labels: [("release".to_owned(), "kps".to_owned())].into(),
        runbook_url: Some("https://wiki.example/quorate/".into()),
    };
    for kind in stateful_kinds() {
        let plain = desired(*kind, "demo").slo();
        assert!(!json!(plain.rules()).to_string().contains("runbook_url"));
        let slo = plain.with_options(options.clone());
        for form in [RulesFormat::PrometheusRule, RulesFormat::ConfigMap] {
            let labels = json!(slo.object(form).metadata().labels);
            assert_eq!(labels["release"], "kps");
            assert_eq!(labels["app.kubernetes.io/instance"], "demo");
        }
        for rule in slo.rules().groups.into_iter().flat_map(|group| group.rules) {
            if let Rule::Alert(alert) = rule {
                let url = format!("https://wiki.example/quorate/{}.md", alert.alert);
                assert_eq!(alert.annotations["runbook_url"], url);
            }
        }
    }
}

#[test]
fn rules_are_evaluated_within_the_lookback_of_prometheus() {
    for kind in stateful_kinds() {
        for group in desired(*kind, "demo").slo().rules().groups {
            let interval: jiff::SignedDuration = group.interval.parse().unwrap();
            assert!(interval.as_mins() < 5, "{}: {interval}", group.name);
        }
    }
}
