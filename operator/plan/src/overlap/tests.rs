//! The steps of an overlap, with kubelets and clients that move only when the test says so.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Pod;
use quorate_api::{LoadedBinding, Status, UsedResource};
use quorate_wire::Overlap;
use serde_json::{Value, from_value, json};

use crate::kind::cache::Caches;
use crate::{
    AnyDesired, AnyKind, BoundClient, DependencyKey, Env, Erased, Login, Object, Observed,
    Platform, StatusResponse,
};

const OVERLAP: &str = "s-che-overlap";
const PODS: [&str; 2] = ["s-che-0", "s-che-1"];

struct Scenario {
    resource: Value,
    observed: Observed,
    now: Timestamp,
}

impl Scenario {
    /// Two members, and a client with the password `a`.
    fn new() -> Self {
        let mut it = Self {
            resource: json!({
                "metadata": { "name": "s", "namespace": "n", "uid": "s" },
                "spec": { "auth": { "secretName": "auth" } },
                "status": {},
            }),
            observed: Observed::default(),
            now: Timestamp::UNIX_EPOCH,
        };
        it.observed.clients.push(BoundClient {
            name: "WebApp shop".into(),
            has_members: false,
            used: UsedResource::default(),
        });
        let ca = json!({ "data": { "ca.crt": ByteString("CA".into()) } });
        it.put("s-che-tls", Some(ca));
        it.start_pods();
        it.set_password("a");
        it.deliver(&PODS);
        it.restart_client();
        it
    }

    fn desired(&self) -> Box<dyn AnyDesired> {
        let env = Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: Platform::Kubernetes,
        };
        Erased::<Caches>::new()
            .validate(&self.resource, &env)
            .unwrap()
    }

    fn start_pods(&mut self) {
        for object in self.desired().build(&Default::default()) {
            let Object::StatefulSet(set) = object else {
                continue;
            };
            let mut pod = json!(set.spec.as_ref().unwrap().template);
            pod["metadata"]["uid"] = json!("p");
            pod["status"] = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
            let pod: Pod = from_value(pod).unwrap();
            self.observed.pods = PODS.map(|name| (name.to_owned(), pod.clone())).into();
            self.observed.stateful_sets.insert("s-che".into(), set);
        }
    }

    fn put(&mut self, name: &str, secret: Option<Value>) {
        self.observed
            .dependencies
            .0
            .insert(DependencyKey::secret(name), secret);
    }

    fn set_password(&mut self, password: &str) {
        let data = json!({ "password": ByteString(password.into()) });
        self.put("auth", Some(json!({ "data": data })));
        self.reconcile();
    }

    fn reconcile(&mut self) {
        for _ in 0..3 {
            let mut reader = self.observed.dependencies.reader();
            let step = self
                .desired()
                .overlap(&self.observed, &mut reader, self.now)
                .unwrap();
            for secret in step.changes.wanted {
                self.put(OVERLAP, Some(json!(secret)));
            }
            for name in step.changes.unused {
                self.put(&name, None);
            }
            let mut status: Status = from_value(self.resource["status"].take()).unwrap();
            step.report.write_to(&mut status, self.now);
            self.resource["status"] = json!(status);
        }
    }

    fn file(&self) -> Overlap {
        let text = self
            .observed
            .dependencies
            .reader()
            .secret_text(OVERLAP, "overlap.json");
        text.map(|it| serde_json::from_str(&it).unwrap())
            .unwrap_or_default()
    }

    fn deliver(&mut self, pods: &[&str]) {
        self.report(pods, Some(self.file().revision));
    }

    fn report(&mut self, pods: &[&str], revision: Option<i64>) {
        for pod in pods {
            let status = json!({
                "schema": "", "kind": "", "name": pod, "version": "", "featureLevel": 1,
                "cluster": "s", "incarnation": "", "state": "Running", "ready": true,
                "insecure": true, "overlapRevision": revision,
            });
            let response = StatusResponse {
                pod_uid: "p".into(),
                at: self.now,
                status: Ok(from_value(status).unwrap()),
            };
            self.observed.members.insert((*pod).into(), response);
        }
        self.reconcile();
    }

    fn restart_client(&mut self) {
        self.observed.clients[0].used.loaded = Some(LoadedBinding {
            overlap_revision: self.file().revision,
            ..LoadedBinding::default()
        });
        self.reconcile();
    }

    #[track_caller]
    fn expect(&self, accepted: &str, in_binding: &str, reason: &str) {
        let mut reader = self.observed.dependencies.reader();
        let binding = self
            .desired()
            .binding(Login::default(), &mut reader)
            .unwrap();
        let passwords: String = self.file().passwords.into_values().flatten().collect();
        let found = self.resource["status"]["conditions"][0]["reason"].as_str();
        assert_eq!(
            [
                passwords.as_str(),
                binding.entries["password"].as_str(),
                found.unwrap_or_default()
            ],
            [accepted, in_binding, reason]
        );
    }
}

#[test]
fn each_step_waits_for_the_last_kubelet_and_the_last_client() {
    let mut it = Scenario::new();
    it.expect("a", "a", "");
    it.set_password("b");
    it.deliver(&PODS[..1]);
    it.restart_client();
    it.expect("ab", "a", "WaitingForMembers");
    it.deliver(&PODS[1..]);
    it.expect("ab", "b", "WaitingForClients");
    it.restart_client();
    it.expect("b", "b", "Ending");
    it.deliver(&PODS);
    it.expect("b", "b", "");
}

#[test]
fn a_missed_poll_delays_the_bindings_and_a_member_that_is_down_does_not() {
    let mut it = Scenario::new();
    it.set_password("b");
    it.observed.members.clear();
    it.deliver(&PODS[..1]);
    it.expect("ab", "a", "WaitingForMembers");
    it.observed.pods.get_mut(PODS[1]).unwrap().status = None;
    it.reconcile();
    it.expect("ab", "b", "WaitingForClients");
}

#[test]
fn each_password_that_was_handed_out_has_its_own_cap() {
    let mut it = Scenario::new();
    it.set_password("b");
    it.deliver(&PODS);
    it.now += SignedDuration::from_mins(40);
    it.set_password("c");
    it.set_password("d");
    it.expect("abd", "b", "WaitingForMembers");
    it.now += SignedDuration::from_mins(20);
    it.reconcile();
    it.expect("bd", "b", "WaitingForMembers");
    it.now += SignedDuration::from_mins(40);
    it.reconcile();
    it.expect("d", "d", "Ending");
}

#[test]
fn a_recreated_secret_overlaps_until_the_last_client_is_deleted() {
    let mut it = Scenario::new();
    it.put("auth", None);
    it.reconcile();
    it.set_password("");
    it.set_password("b");
    it.expect("ab", "a", "WaitingForMembers");
    it.observed.clients.clear();
    it.reconcile();
    it.expect("", "b", "Ending");
}

#[test]
fn only_a_resource_that_was_open_allows_anonymous_clients() {
    for (before, is_open) in [
        (json!({ "auth": { "anonymous": true } }), true),
        (json!({}), false),
        (
            json!({ "auth": { "anonymous": true }, "acl": { "secretName": "acl" } }),
            false,
        ),
    ] {
        let mut it = Scenario::new();
        let after = std::mem::replace(&mut it.resource["spec"], before);
        it.start_pods();
        it.resource["spec"] = after;
        it.reconcile();
        assert_eq!(it.file().allows_anonymous, is_open);
    }
}

#[test]
fn a_staging_pod_does_not_open_a_resource_to_anonymous_clients() {
    let mut it = Scenario::new();
    let container =
        json!({ "name": "member", "ports": [{ "name": "bus", "containerPort": 7074 }] });
    let spec = json!({ "selector": {}, "template": { "spec": { "containers": [container] } } });
    let staging = from_value(json!({ "spec": spec })).unwrap();
    it.observed.stateful_sets = [("s-che-staging".into(), staging)].into();
    it.observed.pods.clear();
    it.reconcile();
    assert!(!it.file().allows_anonymous);
    it.expect("a", "a", "");
}

#[test]
fn bindings_stay_anonymous_while_a_pod_may_return_without_a_password() {
    let mut it = Scenario::new();
    let with_auth = std::mem::replace(
        &mut it.resource["spec"],
        json!({ "auth": { "anonymous": true } }),
    );
    it.start_pods();
    it.resource["spec"] = with_auth;
    it.reconcile();
    it.start_pods();
    let set = it.observed.stateful_sets.get_mut("s-che").unwrap();
    let strategy = json!({ "rollingUpdate": { "partition": 1 } });
    set.spec.as_mut().unwrap().update_strategy = from_value(strategy).unwrap();
    it.observed.pods.remove(PODS[0]);
    it.deliver(&PODS[1..]);
    assert_eq!(it.resource["status"]["overlap"]["anonymousBindings"], true);
    it.start_pods();
    it.deliver(&PODS);
    assert_eq!(it.resource["status"]["overlap"]["anonymousBindings"], false);
}
