//! Decisions for a WebApp, against objects that are stored as the operator applies them.

mod health;
mod rollouts;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use quorate_api::cases::Case;
use serde_json::{Value, json};

use super::WebApps;
use crate::{
    APPLICATION_TYPES, Action, AnyKind, Argo, DependencyKey, Env, ErrorBudget, IGNORE_BLOCKERS,
    Object, Observed, Platform, stateful_kinds,
};

fn env() -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: Platform::Kubernetes,
    }
}

fn time(second: i64) -> Value {
    json!(Timestamp::from_second(second).unwrap().to_string())
}

fn resource(name: &str, spec: Value) -> Value {
    json!({ "metadata": { "name": name, "namespace": "n", "uid": name }, "spec": spec })
}

struct Scenario {
    app: Value,
    observed: Observed,
    env: Env,
}

impl Scenario {
    /// It has no replicas, so that it can be Ready without pods.
    fn new(mut spec: Value) -> Self {
        (spec["image"], spec["replicas"]) = (json!("shop:1"), json!(0));
        let observed = Observed {
            application_types: APPLICATION_TYPES.iter().collect(),
            ..Observed::default()
        };
        Self {
            app: resource("shop", spec),
            observed,
            env: env(),
        }
    }

    fn put(&mut self, plural: &'static str, name: &str, object: Option<Value>) {
        self.observed.dependencies.0.insert(
            DependencyKey {
                plural,
                name: name.into(),
            },
            object,
        );
    }

    /// A store that has neither TLS nor a password, unless `spec` states them.
    fn store(&mut self, plural: &'static str, mut spec: Value) {
        let fields = spec.as_object_mut().unwrap();
        fields
            .entry("tls")
            .or_insert(json!({ "clients": "Plaintext" }));
        if plural != "jobqueues" {
            fields.entry("auth").or_insert(json!({ "anonymous": true }));
        }
        let mut store = resource("s", spec);
        let ready = json!({ "type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z" });
        store["status"] = json!({ "conditions": [ready] });
        self.put(plural, "s", Some(store));
    }

    fn secret(&mut self, name: &str, entries: &[(&str, &str)]) {
        let data = entries
            .iter()
            .map(|(key, text)| (*key, json!(ByteString(text.as_bytes().into()))));
        self.put(
            "secrets",
            name,
            Some(json!({ "data": Value::from_iter(data) })),
        );
    }

    /// Reconciles once. Each workload then reports that it is complete.
    fn step(&mut self) {
        let desired = WebApps.validate(&self.app, &self.env).unwrap();
        let changes =
            desired.binding_secrets(&self.observed, &mut self.observed.dependencies.reader());
        for secret in changes.wanted {
            self.put(
                "secrets",
                secret.metadata.name.as_ref().unwrap(),
                Some(json!(secret)),
            );
        }
        for name in changes.unused {
            self.put("secrets", &name, None);
        }
        let decision = desired.decide(&self.observed, Timestamp::UNIX_EPOCH);
        self.app["status"] = decision.status.json();
        let Some(stage) = decision.stage else { return };
        for object in desired.build_observed(&stage, &self.observed) {
            self.remove(object.kind(), object.name());
            self.observed.objects.push(object);
        }
        for action in decision.actions {
            let Action::DeleteObject { kind, name, .. } = action else {
                panic!("{action:?}")
            };
            self.remove(kind, &name);
        }
    }

    /// Returns the reason and message of `Ready`.
    fn settle(&mut self) -> String {
        self.step();
        self.step();
        let mut conditions = self.app["status"]["conditions"].as_array().unwrap().iter();
        let ready = conditions.find(|it| it["type"] == "Ready").unwrap();
        format!("{} {}", ready["reason"], ready["message"])
    }

    #[track_caller]
    fn expect(&mut self, text: &str) {
        let ready = self.settle();
        assert!(ready.contains(text), "{ready}");
    }

    /// Decides at this second and stores the status, but applies nothing. Returns the actions.
    fn decide_at(&mut self, second: i64) -> Vec<Action> {
        let desired = WebApps.validate(&self.app, &self.env).unwrap();
        let decision = desired.decide(&self.observed, Timestamp::from_second(second).unwrap());
        self.app["status"] = decision.status.json();
        decision.actions
    }

    /// The stored condition, as `STATUS REASON: MESSAGE`.
    fn condition(&self, type_: &str) -> String {
        let mut conditions = self.app["status"]["conditions"].as_array().unwrap().iter();
        let found = conditions.find(|it| it["type"] == type_).unwrap();
        let text = |field: &str| found[field].as_str().unwrap();
        format!("{} {}: {}", text("status"), text("reason"), text("message"))
    }

    #[track_caller]
    fn assert_condition(&self, type_: &str, start: &str) {
        let found = self.condition(type_);
        assert!(found.starts_with(start), "{found}");
    }

    /// Writes the status of the application's object of this kind, as its controller would.
    fn set_status(&mut self, kind: &str, mut status: Value) {
        let mut live = self.object(kind, "shop-web");
        status["observedGeneration"] = json!(1);
        live["status"] = status;
        live["metadata"]["generation"] = json!(1);
        live["metadata"]["resourceVersion"] = json!("7");
        self.remove(kind, "shop-web");
        self.observed.objects.push(Object::of(live).unwrap());
    }

    fn remove(&mut self, kind: &str, name: &str) {
        self.observed
            .objects
            .retain(|it| (it.kind(), it.name()) != (kind, name));
    }

    fn object(&self, kind: &str, name: &str) -> Value {
        json!(
            self.observed
                .objects
                .iter()
                .find(|it| (it.kind(), it.name()) == (kind, name))
        )
    }

    fn template(&self) -> Value {
        self.object("Deployment", "shop-web")["spec"]["template"].take()
    }

    /// The value of a variable that refers to a Secret.
    fn variable(&self, name: &str) -> String {
        let variables = self.template()["spec"]["containers"][0]["env"].take();
        let variable = variables
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["name"] == name)
            .unwrap();
        let [secret, key] =
            ["name", "key"].map(|it| variable["valueFrom"]["secretKeyRef"][it].as_str().unwrap());
        self.observed
            .dependencies
            .reader()
            .secret_text(secret, key)
            .unwrap()
    }
}

fn using(kind: &str) -> Scenario {
    Scenario::new(
        json!({ "uses": [{ "kind": kind, "name": "s" }], "security": { "networkPolicy": "strict" } }),
    )
}

#[test]
fn each_validation_case_has_its_result() {
    for case in serde_saphyr::from_str::<Vec<Case>>(WebApps.example().cases).unwrap() {
        match (
            WebApps.validate(&resource("a", case.spec), &env()),
            case.error,
        ) {
            (Ok(desired), None) => assert!(desired.build(&Default::default()).iter().len() > 3),
            (Err(error), Some(text)) => assert!(error.to_string().contains(&text), "{error}"),
            (result, _) => panic!("{}: {:?}", case.case, result.err()),
        }
    }
}

#[test]
fn every_kind_publishes_its_ca_and_client_credentials_only() {
    for kind in stateful_kinds() {
        let mut spec = kind.example().sized(&[]);
        spec["tls"] = json!({ "secretName": "tls" });
        match kind.names().kind.as_str() {
            "JobQueue" => spec["tenants"] = json!([{ "name": "a" }]),
            "CommitLog" => {
                spec["auth"] = json!({ "usersSecretName": "auth", "superUsers": ["User:admin"] })
            }
            _ => spec["auth"] = json!({ "secretName": "auth" }),
        }
        let mut it = Scenario::new(json!({}));
        it.secret("tls", &[("ca.crt", "CA"), ("tls.key", "PRIVATE")]);
        it.secret("auth", &[("admin", "PRIVATE"), ("password", "client\n")]);
        it.secret("s-job-tenant-a", &[("token", "client")]);
        let desired = kind.validate(&resource("s", spec), &env()).unwrap();
        let mut changes =
            desired.binding_secrets(&it.observed, &mut it.observed.dependencies.reader());
        let data = changes.wanted.remove(0).data.unwrap();
        let text = |key: &str| str::from_utf8(&data[key].0).unwrap();
        assert_eq!(
            ["ca.crt", "password", "provider"].map(text),
            ["CA\n", "client", "quorate"],
            "{kind:?}"
        );
        assert!(
            data.keys().all(|key| !text(key).contains("PRIVATE")),
            "{kind:?}"
        );
        assert_eq!(data.contains_key("tenant"), kind.names().kind == "JobQueue");
    }
}

#[test]
fn the_shortest_manifest_of_every_kind_publishes_a_generated_password_and_the_ca() {
    for kind in stateful_kinds() {
        let mut spec = kind.example().sized(&[]);
        if kind.names().kind == "JobQueue" {
            spec["tenants"] = json!([{ "name": "a" }]);
        }
        let desired = kind.validate(&resource("s", spec), &env()).unwrap();
        let mut it = Scenario::new(json!({}));
        let mut values = Vec::new();
        for (index, secret) in desired.token_secrets().iter().enumerate() {
            let built = secret.build([u8::try_from(index).unwrap(); 32]);
            values.extend(built.data.clone().unwrap());
            it.put("secrets", secret.name(), Some(json!(built)));
        }
        it.secret(&desired.certificates()[0].name, &[("ca.crt", "CA")]);
        let mut changes =
            desired.binding_secrets(&it.observed, &mut it.observed.dependencies.reader());
        let data = changes.wanted.remove(0).data.unwrap();
        assert_eq!(data["ca.crt"].0, b"CA\n", "{kind:?}");
        let (key, _) = values.iter().find(|it| it.1 == data["password"]).unwrap();
        assert!(
            ["password", "app", "token"].contains(&key.as_str()),
            "{key}"
        );
    }
}

#[test]
fn an_orphaned_secret_gets_its_new_owner_only_once_that_has_been_ready() {
    let uses = json!([{ "kind": "CommitLog", "name": "s", "access": { "write": ["a"] } }]);
    let app = (
        &WebApps as &dyn AnyKind,
        json!({ "image": "a", "uses": uses }),
    );
    let stores = stateful_kinds().iter().map(|kind| {
        let mut spec = kind.example().sized(&[]);
        if kind.names().kind == "StreamProcessor" {
            spec["commitLog"] = json!({ "name": "s", "generateUser": true });
        }
        (*kind, spec)
    });
    let mut tested = Vec::new();
    for (kind, spec) in stores.chain([app]) {
        let mut new = resource("new", spec);
        let secrets = |it: &Value| kind.validate(it, &env()).unwrap().token_secrets();
        let before = secrets(&new);
        new["status"] = json!({ "stable": { "image": "a" } });
        for (before, after) in before.iter().zip(secrets(&new)) {
            let mut orphan = before.build([0; 32]).metadata;
            let Some(owners) = orphan.owner_references.take() else {
                continue;
            };
            assert_eq!(before.updated_metadata(&orphan), None, "{kind:?}");
            let updated = after.updated_metadata(&orphan).unwrap();
            assert_eq!(updated.owner_references, Some(owners), "{kind:?}");
            tested.push(kind.names().kind.as_str());
        }
    }
    assert!(tested.contains(&"StreamProcessor") && tested.contains(&"WebApp"));
}

#[test]
fn streams_have_the_endpoint_of_their_tables() {
    let mut it = using("KvStore");
    it.store("kvstores", json!({}));
    it.settle();
    let url = it.variable("AWS_ENDPOINT_URL_DYNAMODB");
    assert_eq!(it.variable("AWS_ENDPOINT_URL_DYNAMODB_STREAMS"), url);
}

#[test]
fn a_changed_password_rolls_the_pods_and_a_missing_store_does_not() {
    let mut it = using("Cache");
    it.expect("cannot use Cache s: it does not exist");
    assert!(it.template().is_null());
    it.store("caches", json!({ "auth": { "secretName": "auth" } }));
    it.secret("auth", &[("password", "p@ss/word")]);
    it.expect("AsSpecified");
    assert_eq!(
        it.variable("REDIS_URL"),
        "redis://default:p%40ss%2Fword@s-che-client.n.svc:6379"
    );
    let first = it.template();
    it.secret("auth", &[("password", "new")]);
    it.settle();
    let second = it.template();
    assert_ne!(first, second);
    it.put("caches", "s", None);
    it.expect("DependencyUnavailable");
    assert_eq!(
        (it.template(), it.variable("REDIS_PASSWORD")),
        (second, "new".into())
    );
    assert!(
        it.object("NetworkPolicy", "shop-web.s-che.egress")
            .is_object()
    );
}

#[test]
fn a_local_store_stays_bound_while_its_first_pod_is_recreated() {
    let mut it = using("Cache");
    it.env.platform = Platform::Local;
    it.app["spec"]["command"] = json!(["shop"]);
    it.store("caches", json!({}));
    it.expect("the pod s-che-0 has no address yet");
    it.put(
        "pods",
        "s-che-0",
        Some(json!({ "status": { "podIP": "127.1.1.1" } })),
    );
    let bound = it.settle();
    assert!(!bound.contains("DependencyUnavailable"), "{bound}");
    it.put("pods", "s-che-0", None);
    assert_eq!(it.settle(), bound);
}

#[test]
fn a_super_user_is_never_handed_out() {
    let mut it = using("CommitLog");
    let auth = json!({ "usersSecretName": "users", "superUsers": ["User:admin"] });
    it.store(
        "commitlogs",
        json!({ "auth": auth, "tls": { "issuer": "Operator" } }),
    );
    it.secret("s-clg-tls", &[("ca.crt", "CA")]);
    it.secret("users", &[("admin", "0"), ("a", "1"), ("b", "2")]);
    it.expect("set `user`");
    it.app["spec"]["uses"][0]["user"] = json!("admin");
    it.expect("is a super user");
    it.app["spec"]["uses"][0]["user"] = json!("b");
    it.settle();
    assert_eq!(
        ["KAFKA_PASSWORD", "KAFKA_SECURITY_PROTOCOL"].map(|name| it.variable(name)),
        ["2", "SASL_SSL"]
    );
}

#[test]
fn old_pods_keep_their_kafka_binding_when_it_gains_credentials() {
    let mut it = using("CommitLog");
    it.store("commitlogs", json!({}));
    it.settle();
    let old = serde_json::from_value(it.template()).unwrap();
    it.observed.pods.insert("old".into(), old);
    let old_protocol = |it: &Scenario| {
        let mut reader = it.observed.dependencies.reader();
        reader
            .secret_text("shop-web.s-clg", "security-protocol")
            .ok()
    };
    it.store(
        "commitlogs",
        json!({ "auth": { "usersSecretName": "users", "superUsers": ["User:admin"] } }),
    );
    it.secret("users", &[("a", "1")]);
    it.settle();
    assert_eq!(it.variable("KAFKA_SECURITY_PROTOCOL"), "SASL_PLAINTEXT");
    assert_eq!(old_protocol(&it).as_deref(), Some("PLAINTEXT"));
    assert!(it.app["status"]["uses"][0]["loaded"].is_null());

    let template = it.template();
    it.observed.pods.clear();
    it.settle();
    assert_eq!((old_protocol(&it), it.template()), (None, template));
    assert!(it.app["status"]["uses"][0]["loaded"].is_object());
}

#[test]
fn every_object_and_the_pods_inherit_metadata() {
    let mut it = using("Cache");
    it.store("caches", json!({}));
    let spec = &mut it.app["spec"];
    spec["inheritedMetadata"] =
        json!({ "labels": { "team": "a" }, "annotations": { "note": "b" } });
    spec["ingress"] = json!({ "host": "shop.test", "annotations": { "own": "c" } });
    spec["monitoring"] = json!({});
    it.settle();
    let objects = it.observed.objects.iter().map(|object| json!(object));
    let secret = it
        .observed
        .dependencies
        .reader()
        .secret("shop-web.s-che")
        .unwrap();
    for object in objects.chain([it.template(), secret.clone()]) {
        assert_eq!(object["metadata"]["labels"]["team"], "a", "{object}");
        assert_eq!(object["metadata"]["annotations"]["note"], "b", "{object}");
    }
}

#[test]
fn policies_open_one_pair_for_as_long_as_a_pod_needs_it() {
    let mut it = using("Cache");
    it.store("caches", json!({}));
    it.settle();
    let names = ["shop-web.s-che", "shop-web.s-che.egress"];
    let policies =
        |it: &Scenario| names.map(|name| it.object("NetworkPolicy", name)["spec"].take());
    let [ingress, egress] = policies(&it);
    assert_eq!(
        egress["podSelector"],
        it.object("Deployment", "shop-web")["spec"]["selector"]
    );
    assert_eq!(ingress["podSelector"]["matchLabels"][crate::INSTANCE], "s");
    let ports = json!([{ "port": 6379, "protocol": "TCP" }, { "port": 7070, "protocol": "TCP" }]);
    assert_eq!(
        ingress["ingress"],
        json!([{ "from": [{ "podSelector": egress["podSelector"] }], "ports": ports }])
    );
    assert_eq!(
        egress["egress"],
        json!([{ "to": [{ "podSelector": ingress["podSelector"] }], "ports": ports }])
    );

    it.store("caches", json!({ "networkPolicy": { "enabled": false } }));
    it.observed
        .pods
        .insert("old".into(), serde_json::from_value(it.template()).unwrap());
    it.settle();
    it.app["spec"]["uses"] = json!([]);
    it.settle();
    assert_eq!(policies(&it), [Value::Null, egress]);
    it.observed.pods.clear();
    it.settle();
    assert_eq!(policies(&it), [Value::Null, Value::Null]);
    assert!(it.observed.dependencies.reader().secret(names[0]).is_err());
}

#[test]
fn a_burning_budget_holds_only_new_revisions() {
    let mut it =
        Scenario::new(json!({ "monitoring": {}, "envFrom": [{ "secretRef": { "name": "s" } }] }));
    let deploy = |it: &mut Scenario, image: &str, reason| {
        it.app["spec"]["image"] = json!(image);
        it.expect(reason);
        it.template()["spec"]["containers"][0]["image"].take()
    };
    it.secret("s", &[]);
    deploy(&mut it, "one", "AsSpecified");
    deploy(&mut it, "two", "AsSpecified");
    it.observed.budget = Some(ErrorBudget {
        remaining: None,
        is_burning: Some(true),
    });
    it.secret("s", &[("A", "rotated")]);
    it.expect("AsSpecified");
    it.app["spec"]["replicas"] = json!(7);
    assert_eq!(deploy(&mut it, "three", "BudgetBurns"), "two");
    assert_eq!(it.object("Deployment", "shop-web")["spec"]["replicas"], 7);
    let held = it.template();
    it.secret("s", &[("A", "rotated again")]);
    assert_eq!(deploy(&mut it, "three", "BudgetBurns"), "two");
    assert_ne!(it.template(), held);
    it.app["spec"]["replicas"] = json!(0);
    assert_eq!(deploy(&mut it, "one", "AsSpecified"), "one");
    it.app["metadata"]["annotations"][IGNORE_BLOCKERS] = json!("true");
    assert_eq!(deploy(&mut it, "three", "AsSpecified"), "three");
}

#[test]
fn zero_replicas_stop_an_autoscaled_application_until_it_is_scaled_up() {
    let mut it = Scenario::new(json!({ "autoscaling": { "minReplicas": 3 } }));
    for (replicas, expected) in [(1, 3), (0, 0), (4, 4)] {
        it.app["spec"]["replicas"] = json!(replicas);
        it.step();
        assert_eq!(
            it.object("Deployment", "shop-web")["spec"]["replicas"],
            expected
        );
        it.step();
        let autoscaler = it.object("HorizontalPodAutoscaler", "shop-web");
        assert_eq!(autoscaler.is_null(), replicas == 0);
        let ignored = it.app["status"]["ignoredFields"].to_string();
        assert_eq!(ignored.contains("spec.replicas"), replicas != expected);
    }
}

#[test]
fn the_autoscaler_keeps_its_replica_count() {
    let mut it = Scenario::new(json!({ "autoscaling": {} }));
    it.app["spec"]["replicas"] = json!(2);
    it.step();
    for (manager, expected) in [
        ("quorate/objects", json!(5)),
        ("kube-controller-manager", Value::Null),
    ] {
        let mut live = it.object("Deployment", "shop-web");
        live["spec"]["replicas"] = json!(5);
        live["metadata"]["managedFields"] =
            json!([{ "manager": manager, "fieldsV1": { "f:spec": { "f:replicas": {} } } }]);
        it.observed.objects = vec![Object::of(live).unwrap()];
        it.step();
        assert_eq!(
            it.object("Deployment", "shop-web")["spec"]["replicas"],
            expected
        );
    }
}

#[test]
fn what_the_cluster_lacks_is_refused_with_the_reason() {
    let mut it = Scenario::new(json!({ "monitoring": {}, "rollout": {} }));
    for (served, text) in [
        (0, "webApps.enabled"),
        (3, "needs Argo Rollouts"),
        (7, "needs a Prometheus"),
    ] {
        it.observed.application_types = APPLICATION_TYPES[..served].iter().collect();
        it.expect(text);
        assert_eq!(it.observed.objects, []);
    }
    it.observed.argo = Argo::of(true, Some("http://prometheus".into()), None);
    it.expect("AsSpecified");
    assert!(it.object("Rollout", "shop-web").is_object());
}

#[test]
fn a_variable_can_extend_the_one_that_it_overrides() {
    let mut it = using("Cache");
    it.store("caches", json!({}));
    it.app["spec"]["env"] = json!([{ "name": "REDIS_URL", "value": "$(REDIS_URL)/0" }]);
    it.settle();
    assert_eq!(
        it.variable("QUORATE_DEFAULT_REDIS_URL"),
        "redis://s-che-client.n.svc:6379"
    );
    assert!(
        it.template()
            .to_string()
            .contains("$(QUORATE_DEFAULT_REDIS_URL)/0")
    );
}

#[test]
fn the_host_is_the_wildcard_address_of_the_clusters_family() {
    for (is_ipv6, host) in [(false, "0.0.0.0"), (true, "::")] {
        let mut scenario = Scenario::new(json!({}));
        scenario.env.is_ipv6 = is_ipv6;
        scenario.settle();
        let variable = json!({ "name": "HOST", "value": host }).to_string();
        assert!(
            json!(scenario.observed.objects)
                .to_string()
                .contains(&variable)
        );
    }
}

#[test]
fn a_workload_without_progress_is_degraded_unless_it_is_paused() {
    for (paused, expected) in [(false, "ProgressDeadlineExceeded"), (true, "Healthy")] {
        let mut scenario = Scenario::new(json!({ "paused": paused }));
        scenario.app["spec"]["replicas"] = json!(2);
        scenario.settle();
        let desired = WebApps.validate(&scenario.app, &scenario.env).unwrap();
        let later = Timestamp::from_second(60).unwrap();
        let status = desired.decide(&scenario.observed, later).status.json();
        let mut conditions = status["conditions"].as_array().unwrap().iter();
        let degraded = conditions.find(|it| it["type"] == "Degraded").unwrap();
        assert_eq!(degraded["reason"], expected, "{status}");
    }
}
